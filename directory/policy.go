package directory

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// Access is a set of ways to use an account. The numbers are stored.
type Access uint8

// The ways to use an account.
const (
	AccessIMAP    Access = 1 << iota // logging in with IMAP
	AccessPOP3                       // logging in with POP3
	AccessSMTP                       // SMTP AUTH, also on behalf of an external MTA
	AccessWebmail                    // logging in with a browser
	AccessSending                    // using any sender address, whatever the protocol
)

// Limits of a Policy, which keep it within the size of an authenticator.
const (
	MaxTOTPSecrets = 7
	MaxTOTPSecret  = 128 // bytes
)

// A Policy is what an external source, such as an SQL database, requires of logins to an account
// in addition to the password. The zero Policy requires nothing.
type Policy struct {
	Denied    Access
	TwoFactor bool     // the password alone is never enough
	TOTP      [][]byte // secrets whose codes (RFC 6238) count as the second factor
}

// Names of the authenticators of kind SourceState.
const (
	policyName = "policy" // an encoded Policy
	epochName  = "epoch"  // a counter, see Credentials.SessionEpoch
)

const policyVersion = 1

// encode returns a version byte, Denied, TwoFactor, the number of secrets and the secrets. The
// zero Policy is not stored, and encodes as nothing.
func (p Policy) encode() []byte {
	if p.Denied == 0 && !p.TwoFactor {
		return nil
	}
	b := wire.AppendUint(wire.AppendBool([]byte{policyVersion, byte(p.Denied)}, p.TwoFactor), uint64(len(p.TOTP)))
	for _, secret := range p.TOTP {
		b = wire.AppendBytes(b, secret)
	}
	return b
}

// Policy returns the account's login policy. One that cannot be decoded denies everything.
func (c *Credentials) Policy() Policy {
	value := c.SourceState(policyName)
	if value == nil {
		return Policy{}
	}
	r := wire.NewReader(value)
	if r.Byte() != policyVersion {
		r.Fail("unknown version of a login policy")
	}
	p := Policy{Denied: Access(r.Byte()), TwoFactor: r.Bool()}
	for range r.Count(1) {
		p.TOTP = append(p.TOTP, r.Bytes())
	}
	if r.End() != nil {
		return Policy{Denied: ^Access(0), TwoFactor: true}
	}
	return p
}

// SessionEpoch returns a value that changes whenever the external source ends the account's
// sessions, and never changes back. A stored session is valid only in the epoch in which it
// began. It is empty until the first change.
func (c *Credentials) SessionEpoch() []byte { return c.SourceState(epochName) }

// SourceState returns the value of the authenticator of that kind with the given name, or nil.
func (c *Credentials) SourceState(name string) []byte {
	i := slices.IndexFunc(c.Authenticators, func(a Authenticator) bool { return a.Kind == SourceState && a.Name == name })
	if i < 0 {
		return nil
	}
	return c.Authenticators[i].Value
}

// policyDiffers reports whether p has to be stored for the account, which may be nil. While the
// cluster has nodes that would not enforce a policy, none can be stored.
func (s *Service) policyDiffers(is *Credentials, p Policy) bool {
	var stored []byte
	if is != nil {
		stored = is.SourceState(policyName)
	}
	return s.Level() >= LevelPolicies && !bytes.Equal(stored, p.encode())
}

// storePolicy takes the next step towards an account that has x's policy. The policy is stored
// before the password, so that the password never works without it: a new account (is == nil)
// is first created with no password.
func (s *Service) storePolicy(ctx context.Context, is *Credentials, x External) error {
	switch {
	case is == nil:
		return s.proposeOutside(ctx, SyncAccount{NewAccount: NewAccount{Address: x.Address, Quota: x.Quota}, Disabled: x.Disabled, Time: s.now()})
	case is.Origin == FromCovey:
		return madeHere(x.Address)
	}
	return s.SetAuthenticator(ctx, SetAuthenticator{
		Account: is.ID, Authenticator: Authenticator{Kind: SourceState, Name: policyName, Value: x.Policy.encode()},
		Was: is.SourceState(policyName), End: true,
	})
}

// withoutBlockedSenders removes the accounts whose policy forbids sending.
func (s *Service) withoutBlockedSenders(list []Account) ([]Account, error) {
	allowed := list[:0]
	for _, a := range list {
		if a.Origin == FromOutside {
			c, err := s.state.credentials(a.Address)
			if err != nil {
				return nil, fmt.Errorf("look up %s: %w", a.Address, err)
			}
			if c == nil || c.Policy().Denied&AccessSending != 0 {
				continue
			}
		}
		allowed = append(allowed, a)
	}
	return allowed, nil
}

// OutsideInUse reports whether accounts may exist in an external source that the directory has
// not seen yet.
func (s *Service) OutsideInUse() bool {
	o, ok := s.outside.(interface{ InUse() bool })
	return ok && o.InUse()
}

// revoke removes what must not survive a change to an external account. It depends on the
// cluster's level because older nodes apply the same commands without it. mu is held.
func (s *State) revoke(was, now Credentials) error {
	if s.meta.level < LevelPolicies || was.Origin == FromCovey {
		return nil
	}
	// A disabled or deleted row may come back for another person. The test of was covers
	// accounts that an older version disabled.
	if was.Disabled || now.Disabled {
		if err := s.db.exec("DELETE FROM authenticator WHERE account = ?+0 AND kind = ?+0", int64(was.ID), int64(AppPassword)); err != nil {
			return err
		}
	}
	if now.Origin == FromCovey { // the source has no say any more
		err := s.db.exec("DELETE FROM authenticator WHERE account = ?+0 AND kind = ?+0 AND name <> ?||''", int64(was.ID), int64(SourceState), epochName)
		if err != nil {
			return err
		}
	}
	if was.Disabled == now.Disabled && was.Hash == now.Hash {
		return nil
	}
	return s.nextEpoch(was.ID)
}

// nextEpoch changes an account's SessionEpoch. mu is held, and the caller drops the cached secrets.
func (s *State) nextEpoch(id covey.AccountID) (err error) {
	var c Credentials
	if c.Authenticators, err = s.db.authenticators(id); err != nil {
		return err
	}
	epoch, _ := binary.Uvarint(c.SessionEpoch()) // 0 if there is none
	return s.db.exec("REPLACE INTO authenticator VALUES (?, ?, ?, ?)", int64(id), int64(SourceState), epochName, binary.AppendUvarint(nil, epoch+1))
}
