package admin

import "time"

// Operations that read the repository in the cluster's backup setting. The node that receives the
// request must be able to reach the repository.
const (
	BackupRuns    = "backup.runs"    // Empty → []BackupRun, newest first; empty if there is no setting
	BackupRestore = "backup.restore" // BackupRestoreRequest → BackupRestored
)

// A BackupRun is a complete backup in the repository.
type BackupRun struct {
	ID       string    `json:"id"`
	Started  time.Time `json:"started"`
	Accounts int64     `json:"accounts"`
	Messages int64     `json:"messages"`
	Bytes    int64     `json:"bytes"`             // total size of the messages
	Written  int64     `json:"written"`           // bytes that the run added to the repository
	Corrupt  bool      `json:"corrupt,omitempty"` // only ID and Started are known
	Damaged  bool      `json:"damaged,omitempty"` // some of its mail cannot be restored
	TooNew   bool      `json:"too_new,omitempty"` // it needs a newer version; only ID and Started are known
}

// A BackupRestoreRequest adds to an existing account the mail that it had in a backup and no longer
// has. It is safe to repeat.
type BackupRestoreRequest struct {
	Address string `json:"address"`
	Run     string `json:"run"`              // BackupRun.ID
	Folder  string `json:"folder,omitempty"` // only this folder and its subfolders
	DryRun  bool   `json:"dry_run,omitempty"`
}

// BackupRestored describes what a BackupRestoreRequest restored, or would restore in a dry run.
type BackupRestored struct {
	Restored int64 `json:"restored"` // messages
	Bytes    int64 `json:"bytes"`    // their size
	Present  int64 `json:"present"`  // messages that the account already had
	Failed   int64 `json:"failed"`
	Outbound int   `json:"outbound,omitempty"` // outbound messages that were queued again, on hold
	Complete bool  `json:"complete"`           // everything that was missing has been restored

	Objects          int64 `json:"objects,omitempty"`           // calendars, address books and their items
	DifferentObjects int64 `json:"different_objects,omitempty"` // changed since the backup, and left as they are
}
