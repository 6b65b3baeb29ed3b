package directory

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"time"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// invitationKind marks the row of the authenticator table that holds an account's Invitation: a version
// byte followed by appendInvitation. The row is no Authenticator, and no dump or retained account has it.
// Otherwise a restore would bring back a link that has been used or canceled since the backup.
const (
	invitationKind    = 64
	invitationVersion = 1
)

// An Invitation lets the holder of a secret choose an account's password, once. An account has at most
// one. The command that changes the account's password, renames, disables, blocks or removes it, or gives
// it a role or a share also deletes the invitation, so undoing that change does not bring it back.
type Invitation struct {
	Account covey.AccountID
	Hash    [sha256.Size]byte // of the secret
	Expires time.Time
	Issuer  Issuer
}

// An Issuer is the administrator who created an Invitation. Package control interprets it.
type Issuer struct {
	Via     string
	Name    string
	Account covey.AccountID // 0 unless the issuer is an account
	Stamp   string          // tells the issuer from a later one with the same name or ID
}

// Errors of invitations.
var (
	// ErrNoInvitation does not say why, because anybody can present a link.
	ErrNoInvitation = covey.Errorf(covey.Denied, "the invitation has been used, canceled or replaced, or has expired")

	ErrUpgradeForInvitations = feature.Invitations.Err()
)

// Matches reports whether the invitation has the given hash, and has not expired.
func (i Invitation) Matches(hash [sha256.Size]byte, now time.Time) bool {
	return subtle.ConstantTimeCompare(i.Hash[:], hash[:]) == 1 && now.Before(i.Expires)
}

func appendInvitation(b []byte, i Invitation) []byte {
	b = appendTime(append(wire.AppendUint(b, uint64(i.Account)), i.Hash[:]...), i.Expires)
	b = wire.AppendBytes(wire.AppendBytes(b, i.Issuer.Via), i.Issuer.Name)
	return wire.AppendBytes(wire.AppendUint(b, uint64(i.Issuer.Account)), i.Issuer.Stamp)
}

func readInvitation(r *wire.Reader) Invitation {
	return Invitation{covey.AccountID(r.Uint()), readSessionKey(r), readTime(r),
		Issuer{readText(r, MaxAuditField), readText(r, MaxAuditField), covey.AccountID(r.Uint()), readText(r, MaxAuditField)}}
}

// CheckInvitable returns the reason why the account cannot have an Invitation, or nil.
func (c *Credentials) CheckInvitable() error {
	switch {
	case c.Origin != FromCovey:
		return covey.Errorf(covey.Denied, "account %s comes from SQL or LDAP, so its password must be set there", c.Address)
	case c.Disabled:
		return covey.Errorf(covey.Conflict, "account %s is disabled; enable it first", c.Address)
	case c.Blocked():
		return covey.Errorf(covey.Conflict, "the logins of %s are blocked; finish securing the account first", c.Address)
	}
	return nil
}

// addInvitations stores invitations in place of the accounts' earlier ones. The result is an []error
// with one element per invitation.
type addInvitations struct{ Invitations []Invitation }

func (addInvitations) format() commandFormat { return commandFormat{version17, typeAddInvitations} }

func (addInvitations) changes() dumpChange { return dumpChange{headOnly: true} }

func (c addInvitations) encode(b []byte) []byte {
	return wire.AppendList(b, c.Invitations, appendInvitation)
}

func readAddInvitations(r *wire.Reader) addInvitations {
	return addInvitations{readList(r, sha256.Size, MaxBatch, readInvitation)}
}

func (c addInvitations) apply(s *State) (any, error) {
	rejections := make([]error, len(c.Invitations))
	for n, i := range c.Invitations {
		a, err := s.readID(i.Account)
		if err != nil {
			return nil, err
		} else if a == nil {
			rejections[n] = covey.Errorf(covey.NotFound, "unknown account ID %d", i.Account)
			continue
		}
		if a.Authenticators, err = s.db.authenticators(a.ID); err != nil {
			return nil, err
		}
		if rejections[n] = a.CheckInvitable(); rejections[n] != nil {
			continue
		}
		value := appendInvitation([]byte{invitationVersion}, i)
		if err := s.db.exec("REPLACE INTO authenticator VALUES (?, ?, '', ?)", int64(a.ID), int64(invitationKind), value); err != nil {
			return nil, err
		}
	}
	return rejections, nil
}

// acceptInvitation sets a password and deletes the invitation in one step, so that only one of two
// concurrent requests succeeds. The other fails with ErrNoInvitation.
type acceptInvitation struct {
	Account        covey.AccountID
	Invitation     [sha256.Size]byte // its Hash
	Hash, Verifier string
	Time           time.Time
}

func (acceptInvitation) format() commandFormat { return commandFormat{version17, typeAcceptInvitation} }

func (c acceptInvitation) changes() dumpChange {
	return dumpChange{accounts: []covey.AccountID{c.Account}}
}

func (c acceptInvitation) encode(b []byte) []byte {
	b = append(wire.AppendUint(b, uint64(c.Account)), c.Invitation[:]...)
	return appendTime(wire.AppendBytes(wire.AppendBytes(b, c.Hash), c.Verifier), c.Time)
}

func readAcceptInvitation(r *wire.Reader) acceptInvitation {
	return acceptInvitation{covey.AccountID(r.Uint()), readSessionKey(r), readHash(r), readHash(r), readTime(r)}
}

func (c acceptInvitation) apply(s *State) (any, error) {
	i, err := s.db.invitation(c.Account)
	if err != nil {
		return nil, err
	}
	a, err := s.readID(c.Account)
	if err != nil {
		return nil, err
	}
	if a == nil || !i.Matches(c.Invitation, c.Time) {
		return ErrNoInvitation, nil
	}
	return nil, s.replacePassword(*a, c.Hash, c.Verifier) // the hash has a new salt, so this deletes the invitation
}

// cancelInvitation deletes an account's invitation if it has one.
type cancelInvitation struct{ Account covey.AccountID }

func (cancelInvitation) format() commandFormat { return commandFormat{version17, typeCancelInvitation} }

func (cancelInvitation) changes() dumpChange { return dumpChange{headOnly: true} }

func (c cancelInvitation) encode(b []byte) []byte { return wire.AppendUint(b, uint64(c.Account)) }

func readCancelInvitation(r *wire.Reader) cancelInvitation {
	return cancelInvitation{covey.AccountID(r.Uint())}
}

func (c cancelInvitation) apply(s *State) (any, error) { return nil, s.db.deleteInvitation(c.Account) }

// AddInvitations stores up to MaxBatch invitations, each in place of its account's earlier one. It
// returns one result for each, which is nil or the reason why the account cannot have one.
func (s *Service) AddInvitations(ctx context.Context, list []Invitation) ([]error, error) {
	c := addInvitations{list}
	if _, err := Decode(Encode(c)); err != nil { // it would stop every replica
		return nil, covey.Errorf(covey.Invalid, "invitations exceed a limit: %v", err)
	}
	return resultOf[[]error](ctx, s, c)
}

// AcceptInvitation sets the password of the invitation's account and deletes the invitation. It returns
// ErrNoInvitation if that is no longer valid. The caller must check the issuer and the password policy.
func (s *Service) AcceptInvitation(ctx context.Context, i Invitation, password string) error {
	a, err := s.state.cachedCredentials(i.Account)
	if covey.KindOf(err) == covey.NotFound {
		return ErrNoInvitation
	} else if err != nil {
		return err
	}
	hash, verifier, err := s.hashSecret(ctx, "{PLAIN}"+password, a.Verifier)
	if err != nil {
		return err
	}
	return s.submit(ctx, acceptInvitation{i.Account, i.Hash, hash, verifier, s.now()})
}

// CancelInvitation deletes an account's invitation if it has one.
func (s *Service) CancelInvitation(ctx context.Context, id covey.AccountID) error {
	return s.submit(ctx, cancelInvitation{id})
}

// Invitation returns an account's invitation in the local replica, or the zero value if it has none or
// that has expired.
func (s *Service) Invitation(id covey.AccountID) (Invitation, error) {
	i, expired, err := s.UnusedInvitation(id)
	if err != nil || expired {
		return Invitation{}, err
	}
	return i, nil
}

// UnusedInvitation is like Invitation, but also returns one that has expired.
func (s *Service) UnusedInvitation(id covey.AccountID) (i Invitation, expired bool, err error) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	if err := s.state.checkOpen(); err != nil {
		return Invitation{}, false, err
	}
	i, err = s.state.db.invitation(id)
	return i, i.Account != 0 && !s.now().Before(i.Expires), err
}

// invitation returns the zero value if the account has no invitation that can be decoded.
func (db *database) invitation(id covey.AccountID) (i Invitation, err error) {
	err = db.query("SELECT value FROM authenticator WHERE account = ?+0 AND kind = ?+0", []any{int64(id), int64(invitationKind)}, func(q *sqlite.Stmt) error {
		r := wire.NewReader(columnBytes(q, 0))
		if version, stored := r.Byte(), readInvitation(r); version == invitationVersion && r.End() == nil {
			i = stored
		}
		return nil
	})
	return i, err
}

func (db *database) deleteInvitation(id covey.AccountID) error {
	return db.exec("DELETE FROM authenticator WHERE account = ?+0 AND kind = ?+0", int64(id), int64(invitationKind))
}
