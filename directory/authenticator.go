package directory

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
)

// Limits of authenticators.
const (
	MaxAuthenticators    = 50   // of one account
	MaxAuthenticatorName = 64   // octets
	maxAuthenticator     = 1024 // octets of a value
)

// An Authenticator is something by which somebody logs in to an account, instead of the password
// or after it. Package logon knows what its value says.
type Authenticator struct {
	Kind  AuthenticatorKind
	Name  string // printable; unique among those of the kind that an account has
	Value []byte // not to be changed
}

// An AuthenticatorKind says what an Authenticator is. The numbers are stored.
type AuthenticatorKind uint8

// The kinds.
const (
	AppPassword  AuthenticatorKind = iota + 1 // a password for one program
	SecondFactor                              // what makes codes, and what stands in for it
	SourceState                               // the Policy of an external account, and the state needed to enforce it
	lastAuthenticatorKind
)

// SetAuthenticator changes an authenticator: see the command. Unavailable also while nodes have an
// older program.
func (s *Service) SetAuthenticator(ctx context.Context, c SetAuthenticator) error {
	switch {
	case len(c.Name) > MaxAuthenticatorName || !printable(c.Name):
		return covey.Errorf(covey.Invalid, "name of an authenticator: want at most %d octets of printable text", MaxAuthenticatorName)
	case c.Kind == 0 || c.Kind >= lastAuthenticatorKind || len(c.Value) > maxAuthenticator:
		return covey.Errorf(covey.Invalid, "authenticator of kind %d, with %d octets", c.Kind, len(c.Value))
	case s.Level() < LevelSettings, c.Kind == SourceState && s.Level() < LevelPolicies:
		return olderPrograms()
	}
	_, err := s.propose(ctx, c)
	return err
}

// authenticators returns those of an account, in the order of kinds and names.
func (db *database) authenticators(id covey.AccountID) (list []Authenticator, err error) {
	err = db.query("SELECT kind, name, value FROM authenticator WHERE account = ?+0", []any{int64(id)}, func(q *sqlite.Stmt) error {
		a := Authenticator{Kind: AuthenticatorKind(q.ColumnInt64(0)), Name: q.ColumnText(1), Value: make([]byte, q.ColumnLen(2))}
		q.ColumnBytes(2, a.Value)
		list = append(list, a)
		return nil
	})
	slices.SortFunc(list, func(a, b Authenticator) int { return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name)) })
	return list, err
}

func (s *State) setAuthenticator(c SetAuthenticator) (any, error) {
	a, err := s.readID(c.Account)
	if err != nil {
		return nil, err
	}
	if a == nil {
		return covey.Errorf(covey.NotFound, "there is no account with id %d", c.Account), nil
	}
	list, err := s.db.authenticators(c.Account)
	if err != nil {
		return nil, err
	}
	var is []byte
	if i := slices.IndexFunc(list, func(a Authenticator) bool { return a.Kind == c.Kind && a.Name == c.Name }); i >= 0 {
		is = list[i].Value
	}
	// SourceState does not count towards the limit, or a user could keep a policy from being stored.
	list = slices.DeleteFunc(list, func(a Authenticator) bool { return a.Kind == SourceState })
	switch {
	case c.Kind == SourceState && a.Origin == FromCovey:
		return madeHere(a.Address), nil
	case !bytes.Equal(is, c.Was):
		return covey.Errorf(covey.Conflict, "what else account %s is logged in to by was changed meanwhile", a.Address), nil
	case len(is) == 0 && c.Kind != SourceState && len(list) >= MaxAuthenticators:
		return covey.Errorf(covey.Limit, "account %s has %d authenticators, and cannot have more", a.Address, MaxAuthenticators), nil
	}
	s.viewMu.Lock()
	s.secrets.Delete(c.Account)
	s.viewMu.Unlock()
	if c.End {
		s.end(c.Account)
	}
	if c.End && c.Kind == SourceState {
		if err := s.nextEpoch(c.Account); err != nil {
			return nil, err
		}
	}
	if len(c.Value) == 0 {
		return nil, s.db.exec("DELETE FROM authenticator WHERE account = ?+0 AND kind = ?+0 AND name = ?||''", int64(c.Account), int64(c.Kind), c.Name)
	}
	return nil, s.db.exec("REPLACE INTO authenticator VALUES (?, ?, ?, ?)", int64(c.Account), int64(c.Kind), c.Name, c.Value)
}
