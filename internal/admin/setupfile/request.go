package setupfile

import (
	"fmt"

	"github.com/covey-mail/covey/internal/admin/ops"
)

// Apply applies a Document. It exists only on the admin socket, and makes its changes by running other
// operations as the same caller.
const Apply ops.Op[Request, Result] = "setup.apply"

// A Request asks a node to apply a Document.
type Request struct {
	Document   Document
	DryRun     bool
	GrantRoles bool // existing accounts may get a new role too
}

// A Result is the outcome of a valid Request, and the JSON output of covey apply.
type Result struct {
	Changed bool     `json:"changed"` // in a dry run: something would change
	DryRun  bool     `json:"dry_run"`
	Changes []Change `json:"changes"`
	Skipped []Skip   `json:"skipped"`
	Error   string   `json:"error,omitempty"` // why the remaining changes were not made
}

// An Action is what a Change does.
type Action string

// The actions.
const (
	Create Action = "create"
	Set    Action = "set"
	Invite Action = "invite"
)

// A Kind is the table of the file that a Change comes from.
type Kind string

// The kinds.
const (
	KindSetting Kind = "setting"
	KindDomain  Kind = "domain"
	KindAccount Kind = "account"
	KindAlias   Kind = "alias"
	KindRoute   Kind = "route"
	KindRule    Kind = "rule"
	KindBackup  Kind = "backup"
)

// A Change is one difference between the file and the cluster.
type Change struct {
	Line   int    `json:"line"`
	Action Action `json:"action"`
	Kind   Kind   `json:"kind"`
	Name   string `json:"name,omitempty"`
	Detail string `json:"detail,omitempty"`
	Link   string `json:"link,omitempty"` // of an invitation that was not mailed; it is a secret
}

// String describes the change in one line, without the link.
func (c Change) String() string {
	text := fmt.Sprintf("%s %s", c.Action, c.Kind)
	if c.Name != "" {
		text += " " + c.Name
	}
	if c.Detail != "" {
		text += ": " + c.Detail
	}
	return text
}

// A Skip is a difference that is deliberately left as it is.
type Skip struct {
	Line   int    `json:"line"`
	Reason string `json:"reason"`
}

// String returns the reason with its line.
func (s Skip) String() string { return fmt.Sprintf("line %d: %s", s.Line, s.Reason) }
