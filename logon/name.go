package logon

import (
	"context"
	"errors"
	"strconv"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

const (
	maxName   = covey.MaxLocalPart + covey.MaxDomain + 3 // maximum length of a user name, in bytes
	maxQuoted = 64                                       // bytes of a user name that are logged
)

// A loginName is a parsed user name from a login attempt.
type loginName struct {
	addr   covey.Address // lower case, with a domain; zero if the name is not a valid address
	key    string        // identifies the name, even if it is not a valid address
	quoted string        // truncated and quoted for logging
	scram  bool          // the name is from a SCRAM exchange

	mailbox *loginName // the shared mailbox that the user asks for, or nil
}

// parseName folds a user name to lower case. If the name has no domain, parseName appends
// the login domain, if there is one. An invalid name matches no account.
func (s *Service) parseName(user string) loginName {
	n := loginName{quoted: strconv.QuoteToASCII(user[:min(len(user), maxQuoted)])}
	user = strings.TrimSpace(user) // phone keyboards append a space when they autocomplete
	if len(user) > maxName {
		n.key = n.quoted
		return n
	}
	full := user
	if !strings.Contains(user, "@") {
		if domain := (directory.LoginDomain{Directory: s.dir}).Effective(); domain != "" {
			full += "@" + domain
		}
	}
	addr, err := covey.ParseAddress(full)
	if err != nil {
		n.key = strings.ToLower(user)
		return n
	}
	n.addr = addr.Key()
	n.key = n.addr.String()
	return n
}

// limitKey returns a key that is the same for all Unicode spellings of the name, so that another spelling
// gains no attempts and reveals nothing about the account.
func (n loginName) limitKey() string { return norm.NFC.String(n.key) }

// A userRecord is the result of looking up a user, who may not exist.
type userRecord struct {
	directory.Credentials
	exists bool
}

// loginBlocker returns the reason why the account cannot log in, or "" if it can.
func (f userRecord) loginBlocker() string {
	switch {
	case !f.exists:
		return "no such account"
	case f.Disabled:
		return "account is disabled"
	case f.Blocked():
		return "account is blocked because it may have been stolen"
	case !f.HasLogin():
		return "account has no password"
	}
	return ""
}

// checkSuspended returns directory.ErrSuspended if an account's domain is suspended. Unlike a loginBlocker,
// that is reported to the user, so call it only once they have authenticated.
func checkSuspended(dir *directory.Service, a directory.Account) error {
	return directory.Hosting{Directory: dir}.CheckLogin(a.Address.Domain)
}

// find looks up a user. It is not an error if the user does not exist.
func (s *Service) find(ctx context.Context, n loginName) (userRecord, error) {
	if n.addr.IsZero() {
		return userRecord{}, nil
	}
	c, err := s.dir.Credentials(ctx, n.addr)
	switch {
	case errors.Is(err, covey.NotFound):
		return userRecord{}, nil
	case err != nil:
		return userRecord{}, err
	}
	return userRecord{c, true}, nil
}
