package logon

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// overlap is how long Active Directory accepts the old password after a change, by default. If every
// switch between the two counted as another change, two devices would keep ending each other's sessions.
// So for that long, a login with the previous password ends no session. The server must still accept it,
// and its sessions end with the overlap.
const overlap = time.Hour

// previousInterval is how often an open session that used the previous password is checked.
const previousInterval = 15 * time.Second

// usedPrevious is a bit in directory.Account.Session that marks a login with the previous password.
// Session numbers start below 1<<48.
const usedPrevious = 1 << 52

// previousName names the directory.SourceState authenticator that holds a previousPassword.
const previousName = "previous password"

// A previousPassword is the password that an account's last password has replaced. The zero value means
// that there is none.
type previousPassword struct {
	owner string // the account's Hash, which identifies its LDAP entry
	hash  string
	until time.Time // the end of the overlap

	// onWeb is set if it was used for a web login. A stored web session does not record its password, so
	// it can only be ended together with the account's others.
	onWeb bool
}

// encode returns the stored form: owner, hash, until in Unix seconds, and onWeb.
func (p previousPassword) encode() []byte {
	if p.hash == "" {
		return nil
	}
	return wire.AppendBool(wire.AppendUint(wire.AppendBytes(wire.AppendBytes(nil, p.owner), p.hash), uint64(p.until.Unix())), p.onWeb)
}

func previousOf(c directory.Credentials) previousPassword {
	r := wire.NewReader(c.SourceState(previousName))
	p := previousPassword{owner: r.String(), hash: r.String(), until: time.Unix(int64(r.Uint()), 0), onWeb: r.Bool()}
	if r.End() != nil || p.owner != c.Hash {
		return previousPassword{}
	}
	return p
}

// previousHash returns the hash of the previous password during the overlap, and otherwise "".
func (s *Service) previousHash(c directory.Credentials) string {
	if p := previousOf(c); c.LastPassword() != "" && s.cfg.Now().Before(p.until) {
		return p.hash
	}
	return ""
}

// setPrevious replaces the previous password. Removing one that was used on the web ends all sessions.
func (s *Service) setPrevious(ctx context.Context, c directory.Credentials, p previousPassword) error {
	return s.dir.SetAuthenticator(ctx, directory.SetAuthenticator{
		Account: c.ID, Authenticator: directory.Authenticator{Kind: directory.SourceState, Name: previousName, Value: p.encode()},
		Was: c.SourceState(previousName), End: previousOf(c).onWeb && p.hash == "",
	})
}

// acceptOther handles a password that the server has accepted, but that is not the last one. Unless it is
// the previous one, it becomes the last one, and acceptOther returns errPasswordStored.
func (s *Service) acceptOther(ctx context.Context, user userRecord, pass string, expires time.Time) (directory.Account, error) {
	isPrevious, err := s.matchesHash(ctx, user, s.previousHash(user.Credentials), pass)
	if err != nil {
		return directory.Account{}, err
	}
	if isPrevious {
		user.Session = usedPrevious
		return user.Account, nil
	}
	// This comes first, because the clients reconnect as soon as the new password ends their sessions.
	if last := user.LastPassword(); last != "" && last != s.previousHash(user.Credentials) && feature.PreviousPassword.On(s.dir.Level()) {
		if err := s.setPrevious(ctx, user.Credentials, previousPassword{owner: user.Hash, hash: last, until: s.cfg.Now().Add(overlap)}); err != nil {
			return directory.Account{}, err
		}
	}
	return directory.Account{}, s.storeLastPassword(ctx, user, pass, expires)
}

// rejectOther ends the overlap early if the password that the server has rejected is the previous one.
func (s *Service) rejectOther(ctx context.Context, user userRecord, pass string) error {
	isPrevious, err := s.matchesHash(ctx, user, s.previousHash(user.Credentials), pass)
	if err != nil || !isPrevious {
		return err
	}
	return s.setPrevious(ctx, user.Credentials, previousPassword{})
}

// expirePrevious removes the previous password after the overlap. It returns errPasswordStored if it did.
func (s *Service) expirePrevious(ctx context.Context, user userRecord) error {
	if user.SourceState(previousName) == nil || s.previousHash(user.Credentials) != "" {
		return nil
	}
	err := s.setPrevious(ctx, user.Credentials, previousPassword{})
	switch {
	case err == nil:
		return errPasswordStored
	case errors.Is(err, covey.Conflict):
		return err
	}
	// The password is correct, so a full disk must not fail the login. The next one retries.
	s.log.Info("cannot remove the previous password", "account", user.Address, "error", err)
	return nil
}

// notePreviousOnWeb records that a has logged in to a web page with the previous password.
func (s *Service) notePreviousOnWeb(ctx context.Context, a directory.Account) error {
	c, err := s.dir.StoredCredentials(a.Address)
	p := previousOf(c)
	if err != nil || p.onWeb {
		return err
	}
	if p.hash != "" {
		p.onWeb = true
		if err := s.setPrevious(ctx, c, p); !errors.Is(err, covey.Conflict) {
			return err
		}
	}
	return covey.Errorf(covey.Unavailable, "the credentials of %s changed during the login", a.Address)
}

// WebSessionExpired reports whether a stored web session of the account may have been started with an LDAP
// password that has since been replaced, and is no longer tolerated. Unlike other changes of the password,
// this one happens with time alone, and so does not change c.
func (s *Service) WebSessionExpired(c directory.Credentials, started time.Time) bool {
	if c.SourceState(previousName) == nil {
		return false
	}
	p := previousOf(c)
	return p.onWeb && started.Before(p.until) && !s.cfg.Now().Before(p.until)
}

// previousAllowed is the part of Allowed for a login with the previous password.
func (s *Service) previousAllowed(a directory.Account) error {
	if a.Session&usedPrevious == 0 {
		return nil
	}
	c, err := s.dir.StoredCredentials(a.Address)
	if errors.Is(err, covey.NotFound) || err == nil && s.previousHash(c) == "" {
		return covey.Errorf(covey.Denied, "the password of account %s has changed", a.Address)
	}
	return err
}

// watchPrevious calls Config.Ended once a session that used the previous password is no longer allowed.
// The directory does not announce that, and an idle or proxied session is only checked on request. Call
// stop when the session ends.
func (s *Service) watchPrevious(a directory.Account) (stop func()) {
	a = a.Actor()
	if a.Session&usedPrevious == 0 || s.cfg.Ended == nil {
		return func() {}
	}
	var watching sync.WaitGroup
	done := make(chan struct{})
	watching.Go(func() {
		tick := time.NewTicker(s.previousInterval)
		defer tick.Stop()
		for !errors.Is(s.previousAllowed(a), covey.Denied) {
			select {
			case <-tick.C:
			case <-done:
				return
			}
		}
		s.cfg.Ended()
	})
	return func() {
		close(done)
		watching.Wait()
	}
}
