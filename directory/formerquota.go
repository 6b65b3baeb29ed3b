package directory

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// formerQuotaControl is the control that holds a formerQuota.
const formerQuotaControl = "former-quota"

// A formerQuota is the quota that an account had before it was lowered. It keeps limiting the account's
// deleted mail until all that was deleted before has expired, so that a mistake, such as 50 bytes for
// 50 GiB, destroys nothing.
type formerQuota struct {
	quota   int64
	lowered time.Time
}

func (f formerQuota) encode() []byte { return appendTime(wire.AppendInt(nil, f.quota), f.lowered) }

// retentionLimit returns the limit on deleted mail, given a quota and the value of formerQuotaControl.
func retentionLimit(quota int64, control []byte, now time.Time, keep time.Duration) int64 {
	r := wire.NewReader(control)
	former := formerQuota{r.Int(), readTime(r)}
	switch {
	case r.End() != nil || now.Sub(former.lowered) > keep:
		return quota
	case quota == 0 || former.quota == 0:
		return 0
	}
	return max(quota, former.quota)
}

// DeletedMail has the rules for mail that is deleted but can still be recovered.
type DeletedMail struct{ Directory *Service }

// Limit returns how many bytes of deleted mail an account with the given quota may keep, or 0 for no
// limit. That is its quota, or the previous one for Settings.KeepDeleted after it was lowered.
func (d DeletedMail) Limit(id covey.AccountID, quota int64) int64 {
	s := d.Directory
	if quota == 0 {
		return 0
	}
	control, err := s.state.control(id, formerQuotaControl)
	if err != nil {
		return 0 // a purge cannot be undone
	} else if control == nil {
		return quota
	}
	return retentionLimit(quota, control, s.now(), s.Settings().KeepDeleted)
}

// A formerQuotaStore stores the formerQuota of accounts. The caller must hold State.mu.
type formerQuotaStore struct{ s *State }

// record stores a formerQuota if an account's new quota is lower, and the command has a time. It must be
// called before readers can see the new quota.
func (st formerQuotaStore) record(a Account, quota int64, now time.Time) error {
	s := st.s
	lowered := quota != 0 && (a.Quota == 0 || quota < a.Quota)
	if !lowered || now.IsZero() || s.meta.keepDeleted == 0 || !feature.Plans.On(s.meta.level) {
		return nil
	}
	list, err := s.db.authenticators(a.ID)
	if err != nil {
		return err
	}
	was := (&Credentials{Authenticators: list}).controlValue(formerQuotaControl)
	former := formerQuota{retentionLimit(a.Quota, was, now, s.meta.keepDeleted), now}
	_, err = SetAuthenticator{Account: a.ID, Authenticator: Authenticator{accountControl, formerQuotaControl, former.encode()}, Was: was}.apply(s)
	return err
}

// setAccountAt is a SetAccount with the time that a formerQuota needs.
type setAccountAt struct {
	SetAccount
	Time time.Time
}

// at returns the command to propose for c at a cluster level.
func (c SetAccount) at(now time.Time, level uint32) Command {
	if c.Quota == nil || !feature.Plans.On(level) {
		return c
	}
	return setAccountAt{c, now}
}

func (setAccountAt) format() commandFormat { return commandFormat{version23, typeSetAccount} }

func (c setAccountAt) encode(b []byte) []byte { return appendTime(c.SetAccount.encode(b), c.Time) }

func readSetAccountAt(r *wire.Reader) setAccountAt {
	return setAccountAt{readSetAccount(r), readTime(r)}
}
