package ops

import "github.com/covey-mail/covey"

// UserExport records in the audit log that an account is being exported. The mail itself is read with
// transfer requests, which do not say what they are for.
const UserExport Op[ExportRequest, ExportedAccount] = "user.export"

// An ExportRequest names an account that is about to be exported.
type ExportRequest struct {
	Address  string          `json:"address"`
	ID       covey.AccountID `json:"id"`
	Run      string          `json:"run,omitempty"`       // the backup that it is read from, if any
	WithHash bool            `json:"with_hash,omitempty"` // the export includes the password hash of a current account
}

// An ExportedAccount has what no other operation returns.
type ExportedAccount struct {
	Hash string `json:"hash,omitempty"` // empty if it has no password in Covey
}
