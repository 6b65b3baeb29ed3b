package admin

import "time"

// The operations that find and remove messages across accounts.
const (
	MailSearch = "mail.search" // MailSearchRequest → MailMatches
	MailRemove = "mail.remove" // MailRemoveRequest → MailRemoval
	MailUndo   = "mail.undo"   // MailUndoRequest → MailRestored
)

// MaxMailRefs limits the matches in a page of a search, and the messages in one MailRemoveRequest.
const MaxMailRefs = 1000

// A MailQuery selects messages. Exactly one of Account, Domain and All must be set.
type MailQuery struct {
	Query   string `json:"query"`
	Account string `json:"account,omitempty"`
	Domain  string `json:"domain,omitempty"`
	All     bool   `json:"all,omitempty"` // all accounts that the caller administers
}

// A MailSearchRequest asks for one page of a search.
type MailSearchRequest struct {
	MailQuery
	After string `json:"after,omitempty"` // Next of the previous page
}

// MailMatches is one page of a search. Even an empty page can have a next one.
type MailMatches struct {
	Matches  []MailMatch `json:"matches"`
	Next     string      `json:"next,omitempty"`
	Accounts int         `json:"accounts"`           // searched for this page
	Skipped  int         `json:"skipped,omitempty"`  // accounts whose mail the caller may not search, and archives
	Archives int         `json:"archives,omitempty"` // of those, the archives of journals, which must be named as the account

	// Problems say what could not be searched, such as an unreachable shard. Any makes the result incomplete.
	Problems []string `json:"problems,omitempty"`
}

// A MailMatch is one copy of a message. Its text comes from the sender.
type MailMatch struct {
	Ref       string    `json:"ref"` // identifies the copy in a MailRemoveRequest
	Account   string    `json:"account"`
	Folder    string    `json:"folder"`
	Date      time.Time `json:"date"` // of arrival
	From      string    `json:"from"`
	Subject   string    `json:"subject"`
	MessageID string    `json:"message_id,omitempty"`
	Size      int64     `json:"size"`
	Read      bool      `json:"read"`
	Deleted   bool      `json:"deleted,omitempty"`    // its user has deleted it, and could recover it
	Meeting   bool      `json:"invitation,omitempty"` // it has a calendar part, whose event a removal leaves
}

// A MailRemoveRequest removes copies that a search has shown, if they still match the query.
type MailRemoveRequest struct {
	MailQuery
	Refs      []string `json:"refs"`
	ID        string   `json:"id,omitempty"` // continues that removal; if empty, a new one starts
	Permanent bool     `json:"permanent,omitempty"`
}

// A MailRemoval is the result of a MailRemoveRequest.
type MailRemoval struct {
	ID      string    `json:"id,omitempty"` // for MailUndo; empty if the removal is permanent
	Removed int       `json:"removed"`
	Until   time.Time `json:"until,omitzero"`  // when it can no longer be undone
	Notes   []string  `json:"notes,omitempty"` // what is out of reach, such as queued copies

	// Problems say why copies remain. Any makes the result incomplete.
	Problems []string `json:"problems,omitempty"`
}

// A MailUndoRequest undoes a removal in one page of accounts.
type MailUndoRequest struct {
	ID    string `json:"id"`
	After string `json:"after,omitempty"` // Next of the previous page
}

// MailRestored is the result of a MailUndoRequest.
type MailRestored struct {
	Restored int      `json:"restored"`
	Next     string   `json:"next,omitempty"`
	Problems []string `json:"problems,omitempty"` // any makes the result incomplete
}
