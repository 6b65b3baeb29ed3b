package sqluser

import (
	"context"
	"encoding/base32"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// An accessColumn is a column of the account query that allows or denies one kind of access, such
// as IMAP. If the column is missing or NULL, access is allowed.
type accessColumn struct {
	name   string
	access directory.Access
	label  string
}

func accessColumns() []accessColumn {
	return []accessColumn{
		{"imap_access", directory.AccessIMAP, "IMAP"},
		{"pop3_access", directory.AccessPOP3, "POP3"},
		{"smtp_access", directory.AccessSMTP, "SMTP submission"},
		{"webmail_access", directory.AccessWebmail, "webmail"},
		{"smtp_active", directory.AccessSending, "sending mail"},
	}
}

// readPolicy sets f.Policy from the account's row and its second factors. An unparsable value
// restricts the account and adds a warning.
func (d *database) readPolicy(ctx context.Context, account row, f *record) error {
	for _, c := range accessColumns() {
		allowed, err := account.boolean(c.name, true)
		if err != nil {
			f.notes = append(f.notes, c.label+" is switched off: "+err.Error())
		}
		if !allowed {
			f.Policy.Denied |= c.access
		}
	}
	factors, err := d.secondFactors(ctx, f.Address)
	if err != nil {
		return err
	}
	p := &f.Policy
	for _, r := range append(factors, account) {
		required, err := r.boolean("two_factor", false)
		p.TwoFactor = p.TwoFactor || required || err != nil || r["totp_secret"] != ""
		if secret, ok := parseTOTPSecret(r["totp_secret"]); ok && len(p.TOTP) < directory.MaxTOTPSecrets {
			p.TOTP = append(p.TOTP, secret)
		}
	}
	if p.TwoFactor && len(p.TOTP) == 0 {
		f.notes = append(f.notes, "the account has a second factor but no readable TOTP secret, and only TOTP can be verified here: the user must add one in the database to log in")
	}
	return nil
}

// secondFactors returns the rows of the schema's two-factor query. A missing table yields no rows.
// Any other error, including a missing privilege, is returned: ignoring it could let a user log in
// without a required second factor.
func (d *database) secondFactors(ctx context.Context, addr covey.Address) ([]row, error) {
	a, err := d.query(ctx, "two_factor", addr, maxRows)
	if isMissingTable(err) {
		return nil, nil
	}
	return a.rows, err
}

// parseTOTPSecret reads a secret in base32, in either case, with or without padding and spaces.
func parseTOTPSecret(text string) ([]byte, bool) {
	const minSecret = 10 // bytes: the 80 bits that many libraries generate
	text = strings.ToUpper(strings.TrimRight(strings.ReplaceAll(text, " ", ""), "="))
	secret, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(text)
	return secret, err == nil && len(secret) >= minSecret && len(secret) <= directory.MaxTOTPSecret
}

// describePolicy returns a note for the operator about each restriction.
func describePolicy(p directory.Policy) (notes []string) {
	if p.TwoFactor {
		notes = append(notes, "two-factor authentication is on: webmail asks for a code, and mail clients need an app password created in Covey's webmail")
	}
	for _, c := range accessColumns() {
		if p.Denied&c.access != 0 {
			notes = append(notes, c.label+" is switched off for this account")
		}
	}
	return notes
}
