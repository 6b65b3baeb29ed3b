package directory

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// MaxForwards is the number of addresses that one account can forward to.
const MaxForwards = 10

// A Forwarding says where an account's mail is forwarded. The zero value means nowhere.
type Forwarding struct {
	To       []covey.Address // local or external
	KeepCopy bool            // the account also gets the message
	SetBy    ForwardSource
}

// A ForwardSource is the origin of a Forwarding. The values are persisted.
type ForwardSource uint8

const (
	SetByOperator ForwardSource = iota
	SetByUser                   // ignored while UserForwarding is false, or the account is on hold
	SetBySource                 // from the external source; takes precedence over the others
)

// A Forwarding is stored with the account's authenticators, so that it follows the account through
// renaming, removal and backup. One from the external source has the kind SourceState.
const (
	forwardName    = "forward"
	forwardVersion = 1
)

// noUserForwardingText is the text that is set while users may not forward their own mail.
const noUserForwardingText = "no-user-forwarding"

// chosenBy returns the value of Forward.ChosenBy for the forwarding of an account.
func (f Forwarding) chosenBy(id covey.AccountID) covey.AccountID {
	if f.SetBy != SetByUser {
		return 0
	}
	return id
}

func (f Forwarding) encode() []byte {
	if len(f.To) == 0 {
		return nil
	}
	return appendTargets(wire.AppendBool([]byte{forwardVersion, byte(f.SetBy)}, f.KeepCopy), f.To)
}

// decodeForwarding returns the zero Forwarding if b is empty or malformed, so mail stays in the account.
func decodeForwarding(b []byte) Forwarding {
	r := wire.NewReader(b)
	if r.Byte() != forwardVersion {
		return Forwarding{}
	}
	f := Forwarding{SetBy: ForwardSource(r.Byte()), KeepCopy: r.Bool(), To: readTargets(r)}
	if r.End() != nil {
		return Forwarding{}
	}
	return f
}

// Forwarding returns the account's forwarding setting, whether or not it is in effect. Its addresses
// are as they were written; see Service.ForwardTargets.
func (c *Credentials) Forwarding() Forwarding {
	if b := c.SourceState(forwardName); b != nil {
		return decodeForwarding(b)
	}
	return decodeForwarding(c.forwardValue(forwardName))
}

func (c *Credentials) forwardValue(name string) []byte {
	for _, a := range c.Authenticators {
		if a.Kind == ForwardSetting && a.Name == name {
			return a.Value
		}
	}
	return nil
}

// UserForwarding reports whether users may forward their own mail.
func (s *Service) UserForwarding() bool { return s.Text(noUserForwardingText) == "" }

// AllowUserForwarding lets users forward their own mail, which is the default.
func (s *Service) AllowUserForwarding(ctx context.Context) error {
	return s.SetText(ctx, noUserForwardingText, "")
}

// ForbidUserForwarding stops users from forwarding their own mail, and suspends the forwarding that
// they have set up.
func (s *Service) ForbidUserForwarding(ctx context.Context) error {
	if err := feature.Forwarding.Require(s.Level()); err != nil {
		return err
	}
	return s.SetText(ctx, noUserForwardingText, "1")
}

// SetForwarding replaces an account's forwarding. With no addresses, it turns forwarding off. An
// error that the user can correct wraps a covey.Bound.
func (s *Service) SetForwarding(ctx context.Context, addr covey.Address, f Forwarding) error {
	return ForwardingEditor{s}.Update(ctx, addr, func(*Credentials) (Forwarding, error) { return f, nil })
}

// A ForwardingEditor changes part of an account's forwarding.
type ForwardingEditor struct{ Directory *Service }

// Update is like Service.SetForwarding, but edit derives the forwarding from the account's current
// state. After a concurrent change, Update calls edit again.
func (e ForwardingEditor) Update(ctx context.Context, addr covey.Address, edit func(*Credentials) (Forwarding, error)) error {
	s := e.Directory
	if err := feature.Forwarding.Require(s.Level()); err != nil {
		return err
	}
	if err := s.CatchUp(ctx); err != nil {
		return err
	}
	for {
		c, err := s.Credentials(ctx, addr)
		if err != nil {
			return err
		}
		f, err := edit(&c)
		if err != nil {
			return err
		}
		value, err := e.encode(ctx, &c, f)
		if err != nil {
			return err
		}
		err = s.submit(ctx, SetAuthenticator{Account: c.ID, Authenticator: Authenticator{ForwardSetting, forwardName, value}, Was: c.forwardValue(forwardName)})
		if !isOutdated(err) {
			return err
		}
	}
}

// Check returns the error with which Update would reject f. Unlike a dry run, it can look up
// targets in SQL or LDAP.
func (e ForwardingEditor) Check(ctx context.Context, c *Credentials, f Forwarding) error {
	if err := feature.Forwarding.Require(e.Directory.Level()); err != nil {
		return err
	}
	_, err := e.encode(ctx, c, f)
	return err
}

// encode validates an account's new forwarding and returns its stored form.
func (e ForwardingEditor) encode(ctx context.Context, c *Credentials, f Forwarding) ([]byte, error) {
	s := e.Directory
	if err := s.checkForwardPolicy(c, f); err != nil {
		return nil, err
	}
	old, err := s.ForwardTargets(c)
	if err != nil {
		return nil, err
	}
	f.To = uniqueTargets(f.To)
	for i, to := range f.To {
		f.To[i] = s.state.canonicalTarget(to)
		if feature.AccountReferences.On(s.Level()) && slices.ContainsFunc(old, func(t Target) bool { return t.Address == f.To[i] && t.Missing && !t.Reassigned }) {
			continue // keeps its binding
		}
		if err := s.checkForward(ctx, c.Account, f.To[i]); err != nil {
			return nil, err
		}
	}
	value := f.encode()
	if len(f.To) > MaxForwards || len(value) > maxAuthenticator {
		return nil, forwardError(covey.Limit, "too many forwarding addresses: the limit is %d, with about 1,000 bytes in total", MaxForwards)
	}
	return value, nil
}

// CheckFilterForward returns an error if a filter of the account may not forward mail to an address.
// An error that the user can correct wraps a covey.Bound.
func (s *Service) CheckFilterForward(ctx context.Context, addr, to covey.Address) error {
	c, err := s.Credentials(ctx, addr)
	if err != nil {
		return err
	}
	if err := s.checkForwardPolicy(&c, Forwarding{To: []covey.Address{to}, SetBy: SetByUser}); err != nil {
		return err
	}
	return s.checkForward(ctx, c.Account, s.state.canonicalTarget(to))
}

func (s *Service) checkForwardPolicy(c *Credentials, f Forwarding) error {
	switch {
	case c.Forwarding().SetBy == SetBySource || f.SetBy == SetBySource:
		return forwardError(covey.Denied, "forwarding for %s is set in the SQL database or LDAP directory and must be changed there", c.Address)
	case f.SetBy == SetByUser && !s.UserForwarding():
		return forwardError(covey.Denied, "your administrator has turned off forwarding")
	case f.SetBy == SetByUser && len(f.To) > 0 && c.Policy().Denied&AccessSending != 0:
		return forwardError(covey.Denied, "sending is disabled for your account")
	}
	return nil
}

func forwardError(kind covey.Kind, format string, args ...any) error {
	return covey.Errorf(kind, "%w", covey.Bound(fmt.Sprintf(format, args...)))
}

// checkForward returns an error if an account cannot forward to an address.
func (s *Service) checkForward(ctx context.Context, a Account, to covey.Address) error {
	if err := checkAddress(to, false); err != nil {
		return err
	}
	if !s.Local(to.Domain) || (pendingRule{s.state}).followsMX(a.Address.Domain, to) {
		if err := checkExternal(to); err != nil {
			return forwardError(covey.Invalid, "%v", err)
		}
		return nil
	}
	x, err := s.expand(resolver{refresh: s.refresher(ctx), mode: findMembers}, to)
	switch {
	case covey.KindOf(err) == covey.NotFound:
		return forwardError(covey.NotFound, "cannot forward to %s: there is no such address", to)
	case err != nil:
		return err
	case len(x.Restricted) > 0:
		return forwardError(covey.Denied, "cannot forward to %s: it accepts mail only from its members or named senders", to)
	case len(x.Accounts) == 1 && len(x.External) == 0 && x.Accounts[0].ID == a.ID:
		return forwardError(covey.Invalid, "cannot forward to %s: it is an address of the same account; keep a copy instead", to)
	}
	return nil
}

// syncForwarding stores the forwarding that the external source has for an account.
func (s *Service) syncForwarding(ctx context.Context, addr covey.Address, f Forwarding) error {
	c, err := s.state.credentials(addr)
	if err != nil || c == nil || !feature.Forwarding.On(s.Level()) {
		return err
	}
	f.SetBy, f.To = SetBySource, uniqueTargets(f.To)
	value, was := f.encode(), c.SourceState(forwardName)
	if !f.Fits() {
		value = nil // the source reports this
	}
	if bytes.Equal(value, was) {
		return nil
	}
	err = s.SetAuthenticator(ctx, SetAuthenticator{Account: c.ID, Authenticator: Authenticator{SourceState, forwardName, value}, Was: was})
	if covey.KindOf(err) == covey.Conflict { // another node has just stored it
		return nil
	}
	return err
}

// Fits reports whether f is small enough to be stored for an account from an external source.
func (f Forwarding) Fits() bool {
	return len(f.To) <= MaxTargets && len(f.encode()) <= maxAuthenticator
}

// forwarding returns the forwarding that is in effect for an account, with the current addresses of
// its targets that are not gone. For most accounts it needs only one map lookup.
func (s *State) forwarding(a Account) (Forwarding, error) {
	if a.OnOldServer { // that server still forwards its mail
		return Forwarding{}, nil
	}
	s.viewMu.Lock()
	_, possible := s.forwarders[a.ID]
	forbidden := possible && s.texts[noUserForwardingText] != ""
	s.viewMu.Unlock()
	if !possible || (pendingRule{s}).isPending(a.Address.Domain) {
		return Forwarding{}, nil
	}
	c, err := s.credentials(a.Address)
	if err != nil || c == nil || c.ID != a.ID {
		return Forwarding{}, err
	}
	f := c.Forwarding()
	// An account is often disabled because it was compromised, and the intruder may have set this.
	if f.SetBy == SetByUser && (forbidden || !c.maySend() || c.onHold()) {
		return Forwarding{}, nil
	}
	f.To = nil
	for _, r := range c.forwardReferences() {
		to, ok, err := s.destination(r)
		if err != nil {
			return Forwarding{}, err
		}
		if ok {
			f.To = append(f.To, to)
		}
	}
	return f, nil
}

// noteForwarder records that an account may forward if the authenticator is a Forwarding.
func (s *State) noteForwarder(id covey.AccountID, kind AuthenticatorKind, name string) {
	if name == forwardName && (kind == ForwardSetting || kind == SourceState) {
		s.viewMu.Lock()
		defer s.viewMu.Unlock()
		s.forwarders[id] = struct{}{}
	}
}

func (db *database) loadForwarders(ids map[covey.AccountID]struct{}) error {
	return db.query("SELECT account FROM authenticator WHERE name = ?||'' AND kind IN (?, ?)",
		[]any{forwardName, int64(ForwardSetting), int64(SourceState)}, func(q *sqlite.Stmt) error {
			ids[covey.AccountID(q.ColumnInt64(0))] = struct{}{}
			return nil
		})
}
