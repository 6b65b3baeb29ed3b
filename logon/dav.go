package logon

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/logon/history"
)

// ProtocolDAV is the Conn.Protocol of CalDAV and CardDAV, whose clients log in with every request.
// The history records a device's first request, and then one every ten minutes. These clients discard
// a password that was rejected, so Password returns Unavailable instead of Denied if it may be new.
const ProtocolDAV = "dav"

const deviceRecordInterval = 10 * time.Minute

// errMaybeChanged is the error for a password that is wrong according to data that may be out of date.
// Like errUnconfirmed, it counts as a guess.
var errMaybeChanged = covey.Errorf(covey.Unavailable, "the password does not match, and the account's current state is unavailable")

// confirmRejection checks that the record which rejected a password is current. If it returns errStale,
// the password must be verified again.
func (s *Service) confirmRejection(ctx context.Context, n loginName, old userRecord, pass string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), catchUpTimeout) // a client that leaves is no outage
	defer cancel()
	if old.exists && old.Origin != directory.FromCovey && s.cfg.Reload != nil {
		if err := s.cfg.Reload(ctx, old.Address); err != nil {
			return fmt.Errorf("%w: %v", errMaybeChanged, err)
		}
	}
	if err := s.dir.CatchUp(ctx); err != nil {
		return fmt.Errorf("%w: %v", errMaybeChanged, err)
	}
	current, err := s.find(ctx, n)
	if err != nil {
		return fmt.Errorf("%w: %v", errMaybeChanged, err)
	}
	if current.basisFor(pass) != old.basisFor(pass) {
		return errStale
	}
	return nil
}

// A loginBasis is the part of an account that decides a DAV login. Other changes must not cause a second
// check, which would count twice toward an LDAP server's lockout.
type loginBasis struct {
	hash, blocker                           string
	isAppPassword, needsAppPassword, denied bool
}

func (f userRecord) basisFor(pass string) loginBasis {
	_, isAppPassword := f.matchAppPassword(pass)
	return loginBasis{
		hash: f.Hash, blocker: f.loginBlocker(),
		isAppPassword: isAppPassword, needsAppPassword: f.needsAppPassword(), denied: f.denies(ProtocolDAV),
	}
}

// A device is a client of one account, as far as the login history can tell clients apart.
type device struct {
	account covey.AccountID
	client  history.Client
}

// recordedDevices remembers when each device was last added to the login history.
type recordedDevices struct {
	mu sync.Mutex // guards at
	at *recent.Map[device, time.Time]
}

// claim reports whether a login should be recorded, and if so starts a new interval.
func (r *recordedDevices) claim(d device, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if last, ok := r.at.Load(d); ok && now.Sub(last) < deviceRecordInterval {
		return false
	}
	r.at.Store(d, now)
	return true
}
