package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// A RejoinReport is the result of covey cluster rejoin. Its counts cover one run of the command.
type RejoinReport struct {
	OldData  string    `json:"old_data"` // where the old data directory is now
	Takeover time.Time `json:"takeover,omitzero"`

	SameCluster bool      `json:"same_cluster,omitempty"` // the histories parted without a takeover
	Renewed     bool      `json:"renewed,omitempty"`      // this run or an earlier one has renewed every UIDVALIDITY
	Replace     string    `json:"replace,omitempty"`      // the old node, if it is still a member
	Erased      time.Time `json:"erased,omitzero"`        // the cluster's last erasure, if the old node missed it

	// Absent is a member that is down, and may have run on this machine before its disk was rolled back.
	Absent        string `json:"absent,omitempty"`
	AbsentStandby bool   `json:"absent_standby,omitempty"`

	Merged   int `json:"merged"`   // messages that were added to accounts
	Present  int `json:"present"`  // new messages that the cluster has, has deleted, or got from an earlier run
	Outbound int `json:"outbound"` // outbound messages that were queued, on hold

	// AlreadyHeld counts those of Outbound that were on hold, or whose account is. Releasing all mail skips them.
	AlreadyHeld int `json:"already_held"`

	Removed  []RemovedOwner   `json:"removed,omitempty"`
	Unowned  []UnownedAccount `json:"unowned,omitempty"`
	Problems []string         `json:"problems,omitempty"` // why other mail was not merged; another run tries again

	Uncertain []SavedMail      `json:"uncertain,omitempty"` // either new, or purged or sent by the cluster; also noted in Problems
	Deleted   []SavedMail      `json:"deleted,omitempty"`   // stored and deleted on the old node, which could still undelete it
	Changes   []UnmergedChange `json:"changes,omitempty"`   // the first 1,000 of those that can be detected

	Objects      int64          `json:"objects,omitempty"` // calendars, address books and their items that were added or updated
	SavedObjects []SavedObjects `json:"saved_objects,omitempty"`
}

// SavedObjects are events and contacts that were written to files instead of being merged.
type SavedObjects struct {
	Address string         `json:"address"`
	Reason  UnmergedReason `json:"reason"`
	Objects int64          `json:"objects"`
	Dir     string         `json:"dir"`
}

// An UnmergedReason says why objects were not merged.
type UnmergedReason string

// The reasons.
const (
	ObjectsConflicting UnmergedReason = "conflicting" // the cluster has changed or deleted them too
	ObjectsUncertain   UnmergedReason = "uncertain"   // either new, or changed or purged by the cluster
	ObjectsDeleted     UnmergedReason = "deleted"     // stored and deleted on the old node
)

// SavedMail is mail that was written to files instead of being merged.
type SavedMail struct {
	Address  string `json:"address,omitempty"` // of its account; empty for outbound mail
	Messages int    `json:"messages"`
	Dir      string `json:"dir"`
}

// An UnmergedChange names something that was changed only on the old node.
type UnmergedChange struct {
	Address string `json:"address,omitempty"` // of the account; empty for a change in the directory
	Subject string `json:"subject"`           // such as "contacts" or "aliases"
}

// A RemovedOwner is a removed account that received merged mail. That mail expires with the account.
type RemovedOwner struct {
	ID      covey.AccountID `json:"id"`
	Address string          `json:"address"`
}

// An UnownedAccount is an account of the old node that the cluster does not have.
type UnownedAccount struct {
	ID       covey.AccountID `json:"id"` // on the old node; the cluster may have given it to someone else
	Address  string          `json:"address"`
	Purged   bool            `json:"purged"`            // by the cluster; otherwise it was created only on the old node
	Reused   bool            `json:"reused,omitempty"`  // the cluster has an account with this ID, which may be someone else's
	Messages int             `json:"messages"`          // new messages in its folders
	Objects  int             `json:"objects,omitempty"` // new or edited calendars, address books and their items
	Files    []string        `json:"files,omitempty"`   // queued messages, which covey export cannot read
}
