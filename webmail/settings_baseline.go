package webmail

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
)

// A baseline has a hash of each value that a settings form showed when it was opened. A browser posts
// every field, so without it a form would undo what another session has saved since.
//
// The form of an earlier version has an empty baseline, and all of its fields count as edited.
type baseline string

func newBaseline(shown map[string]any) (b baseline) {
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		b += baseline(hashSetting(name, shown[name]) + ".")
	}
	return b
}

func postedBaseline(form url.Values) baseline { return baseline(form.Get("baseline")) }

func hashSetting(name string, value any) string {
	return shortHash(fmt.Appendf(nil, "%q%v", name, value))
}

// edited reports whether a value differs from the one that the form showed.
func (b baseline) edited(name string, value any) bool {
	return !strings.Contains(string(b), hashSetting(name, value))
}

// applyEdit replaces a stored value with the posted one, if the user edited it.
func applyEdit[T any](b baseline, name string, stored *T, posted T) {
	if b.edited(name, posted) {
		*stored = posted
	}
}

// requireCurrent returns covey.Conflict if the setting has changed since the form was opened, unless it
// already is as posted. It is for forms that grant access, where merging two changes could grant what
// nobody confirmed.
func (b baseline) requireCurrent(stored, posted baseline) error {
	if b == "" || b == stored || posted == stored {
		return nil
	}
	return covey.Errorf(covey.Conflict, "the setting has changed since the form was opened")
}

// serialized wraps the handler of a form that reads and writes a setting in separate steps. A lock on
// this node suffices while it is the leader, because the leader serves all of an account's sessions.
func serialized(handle func(*request) error) func(*request) error {
	return func(v *request) error {
		if err := v.parseForm(); err != nil { // first, so that a slow upload does not hold the lock
			return err
		}
		release, ok := v.s.settingsLimiter.Acquire(v.r.Context(), v.account.ID)
		if !ok {
			return covey.Errorf(covey.Unavailable, "another change to the settings is in progress")
		}
		defer release()
		v.userCache = nil // its preferences were read before the lock was acquired
		return handle(v)
	}
}
