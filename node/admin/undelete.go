package admin

import (
	"time"

	"github.com/covey-mail/covey"
)

// Operations on deleted mail that can still be recovered.
const (
	Undelete        = "undelete"         // UndeleteRequest → Undeleted
	DeletedList     = "deleted.list"     // DeletedRequest → DeletedPage
	DeletedAccounts = "deleted.accounts" // DeletedAccountsRequest → []DeletedAccount
	DeletedPurge    = "deleted.purge"    // DeletedRequest → DeletedTotal
)

// A DeletedRequest selects deleted messages and folders of one account.
type DeletedRequest struct {
	Name   string    `json:"name"`             // an address or id:N
	Since  time.Time `json:"since,omitzero"`   // deleted at this time or later
	Folder string    `json:"folder,omitempty"` // this folder and its subfolders
	After  uint64    `json:"after,omitempty"`  // for DeletedList: DeletedPage.Next of the previous page
}

// A DeletedTotal sums up deleted messages and folders.
type DeletedTotal struct {
	Messages int64 `json:"messages"`
	Folders  int64 `json:"folders"`
	Bytes    int64 `json:"bytes"`

	Objects int64 `json:"objects,omitempty"` // calendars, address books and their items; not included in Bytes
}

// A DeletedItem is a deleted message or folder.
type DeletedItem struct {
	ID uint64 `json:"-"` // a value for DeletedRequest.After; not sent over the socket

	Kind     string    `json:"kind"` // "message", "folder", or a kind without a Folder, such as "event" or "address book"
	Deleted  time.Time `json:"deleted"`
	Folder   string    `json:"folder"` // where it would be recovered to
	Received time.Time `json:"received,omitzero"`
	Bytes    int64     `json:"bytes"`
}

// A DeletedPage is part of an account's deleted mail, in order of deletion.
type DeletedPage struct {
	Items []DeletedItem `json:"items"`
	Next  uint64        `json:"next,omitempty"` // 0 on the last page
}

// A DeletedAccountsRequest requests part of the accounts that have deleted mail. An empty response
// marks the end.
type DeletedAccountsRequest struct {
	Shard covey.ShardID   `json:"shard,omitempty"` // of the last account of the previous page
	After covey.AccountID `json:"after,omitempty"`
}

// A DeletedAccount is an account that has deleted mail.
type DeletedAccount struct {
	Account
	DeletedTotal

	ObjectBytes int64 `json:"object_bytes,omitempty"` // the size of the Objects
}

// An UndeleteRequest recovers deleted mail or a removed account.
type UndeleteRequest struct {
	DeletedRequest
	Into   string `json:"into,omitempty"` // copy the mail to this account instead
	DryRun bool   `json:"dry_run,omitempty"`

	ToInbox bool `json:"to_inbox,omitempty"` // put the messages in the Inbox, and recover no folders; not with Into

	Notify     bool `json:"notify,omitempty"`      // notify the participants of recovered meetings; not with Into
	NotifyOnly bool `json:"notify_only,omitempty"` // like Notify, but recover nothing more

	Confirm bool `json:"confirm,omitempty"` // bring back an account that predates its domain, although that has a plan

	// RoomsOnly recovers nothing, and only books the rooms of the meetings that were imported or restored.
	RoomsOnly bool `json:"rooms_only,omitempty"`
}

// Undeleted describes what an UndeleteRequest recovered, or would recover in a dry run.
type Undeleted struct {
	Account Account  `json:"account"`        // whose mail it is
	Into    *Account `json:"into,omitempty"` // where it was copied to
	Revived bool     `json:"revived"`        // the removed account is back
	DryRun  bool     `json:"dry_run"`

	DeletedTotal
	Skipped  int64             `json:"skipped"`         // messages that were already there
	Failed   int64             `json:"failed"`          // messages and folders that could not be recovered
	Error    string            `json:"error,omitempty"` // why the first of them failed
	ByFolder []UndeletedFolder `json:"by_folder"`

	SkippedObjects int64 `json:"skipped_objects,omitempty"` // events and contacts whose UID is in use again

	// The upcoming meetings from this or an earlier recovery whose participants had not been notified.
	Meetings     []string `json:"meetings,omitempty"` // the first 100, in words
	MeetingCount int64    `json:"meeting_count,omitempty"`
	Notified     bool     `json:"notified,omitempty"` // the messages to them are now queued

	// The upcoming meetings whose rooms were requested again. A room that is no longer free declines to the organizer.
	Bookings     []string `json:"bookings,omitempty"` // the first 100, in words
	BookingCount int64    `json:"booking_count,omitempty"`

	OverQuota bool      `json:"over_quota"`                // the account that has the mail now is over its quota
	Previous  []Account `json:"previous_owners,omitempty"` // of the same address; their mail was left alone
}

// An UndeletedFolder is the part of an Undeleted that concerns one folder.
type UndeletedFolder struct {
	Name     string `json:"name"`
	Messages int64  `json:"messages"`
	Bytes    int64  `json:"bytes"`
}
