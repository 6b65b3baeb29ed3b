package admin

import (
	"fmt"
	"time"
)

// Backup operations, each with its request and response type.
const (
	BackupShow     = "backup.show"     // Empty → BackupStatus
	BackupClusters = "backup.clusters" // Empty → []string: the IDs of the cluster and its ancestors, latest first
	BackupSet      = "backup.set"      // BackupRequest → BackupStatus
	BackupStart    = "backup.start"    // Empty → BackupStatus
	BackupKeys     = "backup.keys"     // Empty → BackupSecrets
	BackupBegin    = "backup.begin"    // Empty → Done, if the cluster can be backed up
	BackupReport   = "backup.report"   // BackupOutcome → Done
)

// States of the backup schedule.
const (
	BackupOff    = "off"    // there is no setting
	BackupOn     = "on"     // backups run on schedule
	BackupPaused = "paused" // nothing runs until the operator resumes
)

// A BackupTarget identifies a repository.
type BackupTarget struct {
	Destination string `json:"destination"` // absolute path or s3://bucket/prefix
	Endpoint    string `json:"s3_endpoint,omitempty"`
	Region      string `json:"s3_region,omitempty"`
	Repository  string `json:"repository"` // the repository's random ID
}

// BackupSecrets open a repository.
type BackupSecrets struct {
	Key          []byte `json:"key"` // contents of the key file
	AccessKey    string `json:"access_key,omitempty"`
	SecretKey    string `json:"secret_key,omitempty"`
	SessionToken string `json:"session_token,omitempty"`
}

// A BackupSetting is the cluster's backup setting without its secrets.
type BackupSetting struct {
	BackupTarget
	KeyID   string `json:"key_id"`
	Every   int64  `json:"every"` // seconds between runs
	At      int64  `json:"at"`    // seconds after midnight UTC to which runs are aligned
	Keep    string `json:"keep"`  // backup.Retention
	Cluster string `json:"cluster"`
}

// A BackupRequest changes the fields of the setting that are set in it.
type BackupRequest struct {
	Target  *BackupTarget  `json:"target"`  // the repository must exist
	Secrets *BackupSecrets `json:"secrets"` // required with Target
	Every   *int64         `json:"every"`
	At      *int64         `json:"at"`
	Keep    *string        `json:"keep"`
	State   string         `json:"state"` // BackupOn, BackupPaused, BackupOff, or empty for no change
}

// A BackupOutcome describes a run that has ended.
type BackupOutcome struct {
	Run         string    `json:"run,omitempty"` // empty if the run did not complete
	Destination string    `json:"destination"`
	Node        string    `json:"node"` // host name
	Scheduled   bool      `json:"scheduled"`
	Started     time.Time `json:"started"`
	Finished    time.Time `json:"finished"`
	Messages    int64     `json:"messages"`
	Error       string    `json:"error,omitempty"` // also set if a completed run had a problem

	// Repository is the ID of the repository that has the run. Earlier versions do not record it.
	Repository string `json:"repository,omitempty"`

	// Versioning is a warning that the S3 bucket keeps what is deleted from it.
	Versioning string `json:"versioning,omitempty"`

	// Split is set if the repository had a recent run from the other side of a takeover or recovery.
	Split *BackupSplit `json:"split,omitempty"`

	// Verification is set only in a BackupReport request, which then reports it instead of a run.
	Verification *BackupVerification `json:"verification,omitempty"`
}

// A BackupSplit describes a run of a cluster that this one has replaced, or was replaced by.
type BackupSplit struct {
	Cluster   string    `json:"cluster"`
	Started   time.Time `json:"started"`
	Successor bool      `json:"successor,omitempty"` // that cluster has replaced this one
}

// Advice describes the split and how to end it, in one line.
func (s *BackupSplit) Advice() string {
	started := s.Started.UTC().Format(time.RFC3339)
	if s.Successor {
		return fmt.Sprintf("cluster %.8s has replaced this one in a takeover or recovery, and made a backup at %s: "+
			"if that cluster is in use, stop this node and run `covey cluster rejoin` here", s.Cluster, started)
	}
	// With backquotes, covey status would add this node's --data to a command for the other node.
	return fmt.Sprintf("cluster %.8s, which this one replaced in a takeover or recovery, was still making backups at %s: "+
		"unless its node has rejoined since, stop it and run covey cluster rejoin there", s.Cluster, started)
}

// A BackupVerification is the result of checking a repository.
type BackupVerification struct {
	Destination string    `json:"destination"`
	Repository  string    `json:"repository"`
	Node        string    `json:"node"` // host name
	Started     time.Time `json:"started"`
	Finished    time.Time `json:"finished"`
	Partial     bool      `json:"partial"` // not all data was read

	Damaged   int    `json:"damaged"`             // corrupt or missing objects; 0 if the check passed
	Example   string `json:"example,omitempty"`   // what is wrong with one of them
	Redundant bool   `json:"redundant,omitempty"` // no mail is affected
	Unmarked  bool   `json:"unmarked,omitempty"`  // the damage is not noted in the repository, so only a full check can pass
}

// Warning describes a verification that failed.
func (v *BackupVerification) Warning() Finding {
	text := fmt.Sprintf("the backup in %s is damaged: verification found corrupt or missing files (%d) at %s", v.Destination, v.Damaged, v.Finished.UTC().Format(time.RFC3339))
	if v.Example != "" {
		text += ", for example: " + v.Example
	}
	if v.Redundant {
		text += "; no mail is affected"
	}
	return Finding{Check: "backup", Code: CodeBackupDamaged, Status: FindingWarning, Message: text,
		Fix: "put the files back, or after the next backup remove the affected runs with `covey backup prune --damaged`; then run `covey backup verify`"}
}

// A BackupStatus describes the backups of the cluster.
type BackupStatus struct {
	State   string         `json:"state"`
	Setting *BackupSetting `json:"setting,omitempty"`

	// Inherited means that the setting was made in the cluster from which this one was restored or
	// recovered. The state is then BackupPaused.
	Inherited bool `json:"inherited,omitempty"`

	LastGood    *BackupOutcome `json:"last_good,omitempty"`
	Age         *int64         `json:"age_seconds,omitempty"` // since LastGood finished
	LastFailure *BackupOutcome `json:"last_failure,omitempty"`

	Failing      bool                `json:"failing,omitempty"`           // the last scheduled attempt failed
	Verification *BackupVerification `json:"last_verification,omitempty"` // of the repository in use

	RunningOn string     `json:"running_on,omitempty"` // host name of the node with a scheduled run in progress
	Next      *time.Time `json:"next,omitempty"`       // in the past if a run is due
	Requested *time.Time `json:"requested,omitempty"`  // when BackupStart asked for a run that has not completed yet
	Missed    int64      `json:"missed_runs"`          // since the last scheduled run that completed
	Problems  []string   `json:"problems,omitempty"`
}
