package quotawarn

import (
	"encoding/json"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/storage"
)

// Percentages of the quota.
const (
	firstThreshold  = 80
	secondThreshold = 95
	hysteresis      = 10 // how far usage must fall below a threshold before reaching it counts again
)

// minQuota is the smallest quota, in bytes, with warnings. The warning alone would fill a smaller one.
const minQuota = 1024

// A state is what a user has been told. It is stored as JSON in a storage.PreferencesRecord, because
// a restore brings those back together with the warnings themselves.
type state struct {
	Threshold int   `json:"threshold"` // of the warning that is in effect, or 0
	Quota     int64 `json:"quota"`     // that Threshold refers to
	Warnings  int   `json:"warnings"`  // how many the account has ever had
}

// percent rounds down, and returns 0 for an unlimited account.
func percent(used, quota int64) int {
	if quota <= 0 {
		return 0
	}
	return int(100 * float64(used) / float64(quota))
}

// reached returns the highest threshold that a percentage reaches, or 0.
func reached(percent int) int {
	switch {
	case percent >= secondThreshold:
		return secondThreshold
	case percent >= firstThreshold:
		return firstThreshold
	}
	return 0
}

// next returns the state for the given usage. A warning is due if Warnings has increased.
func (s state) next(used, quota int64) state {
	p := percent(used, quota)
	switch {
	case reached(p) > s.Threshold && quota >= minQuota:
		return state{Threshold: reached(p), Quota: quota, Warnings: s.Warnings + 1}
	case s.Threshold == 0:
	case quota != s.Quota: // usage has not hovered at the thresholds of a new quota
		s.Threshold = min(s.Threshold, reached(p))
		s.Quota = quota
	default:
		s.Threshold = min(s.Threshold, reached(p+hysteresis))
	}
	return s
}

// readState also returns the version of the record, which is 0 if there is none.
func readState(r storage.Reader, id covey.AccountID) (s state, version uint64, err error) {
	record, err := r.Record(id, storage.PreferencesRecord, fixedtext.QuotaWarningKey)
	if errors.Is(err, covey.NotFound) {
		return state{}, 0, nil
	}
	if err != nil {
		return state{}, 0, err
	}
	_ = json.Unmarshal(record.Value, &s) // the next warning replaces an unreadable record
	return s, record.Version, nil
}

// replacing returns the change that stores s in place of a version of the record.
func (s state) replacing(version uint64) storage.RecordChange {
	value, _ := json.Marshal(s) // numbers cannot fail
	return storage.RecordChange{Kind: storage.PreferencesRecord, Key: fixedtext.QuotaWarningKey, Value: value, Conditional: true, Version: version}
}
