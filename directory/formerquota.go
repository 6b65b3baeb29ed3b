package directory

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// formerQuotaControl is the control that holds up to two formerQuota values, the older one first.
const formerQuotaControl = "former-quota"

// A formerQuota is the quota that an account had before it was lowered. It keeps limiting the account's
// deleted mail until all that was deleted before has expired, so that a mistake, such as 50 bytes for
// 50 GiB, destroys nothing.
type formerQuota struct {
	quota   int64 // math.MaxInt64 for unlimited
	lowered time.Time
}

func appendFormerQuota(b []byte, f formerQuota) []byte {
	return appendTime(wire.AppendInt(b, f.quota), f.lowered)
}

// formerQuotas returns the values in formerQuotaControl that were lowered since a time.
func formerQuotas(control []byte, since time.Time) []formerQuota {
	list := readList(wire.NewReader(control), 2, 2, func(r *wire.Reader) formerQuota { return formerQuota{r.Int(), readTime(r)} })
	return slices.DeleteFunc(list, func(f formerQuota) bool { return f.lowered.Before(since) })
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
	for _, f := range formerQuotas(control, s.now().Add(-s.Settings().KeepDeleted)) {
		if f.quota == math.MaxInt64 {
			return 0
		}
		quota = max(quota, f.quota)
	}
	return quota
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
	former := formerQuotas(was, now.Add(-s.meta.keepDeleted))
	latest := formerQuota{cmp.Or(a.Quota, math.MaxInt64), now}
	if len(former) == 2 { // the older one is never extended, so repeated lowering cannot keep a quota alive
		latest.quota = max(latest.quota, former[1].quota)
		former = former[:1]
	}
	value := wire.AppendList(nil, append(former, latest), appendFormerQuota)
	_, err = SetAuthenticator{Account: a.ID, Authenticator: Authenticator{accountControl, formerQuotaControl, value}, Was: was}.apply(s)
	return err
}

// SetAccountAt is a SetAccount with a time, from which a lowered quota keeps limiting deleted mail.
type SetAccountAt struct {
	SetAccount
	Time time.Time
}

func (SetAccountAt) format() commandFormat { return commandFormat{version23, typeSetAccount} }

func (c SetAccountAt) encode(b []byte) []byte { return appendTime(c.SetAccount.encode(b), c.Time) }

func readSetAccountAt(r *wire.Reader) SetAccountAt {
	return SetAccountAt{readSetAccount(r), readTime(r)}
}
