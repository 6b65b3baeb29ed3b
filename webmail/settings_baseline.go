package webmail

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
)

// A baseline has a hash of each value that a settings form showed when it was opened. A browser posts
// every field, so without it a form would undo what another session has saved since.
//
// The form of an earlier version has an empty baseline, and all of its fields count as edited.
type baseline string

// A fieldValue is the value of a text field, a checkbox or a number field.
type fieldValue interface{ string | bool | int }

// fieldBaseline returns the baseline of one field. That of a form is the concatenation of its fields'.
func fieldBaseline[T fieldValue](name string, value T) baseline {
	return baseline(shortHash(fmt.Append(nil, strconv.Quote(name), value)) + ".")
}

func postedBaseline(form url.Values) baseline { return baseline(form.Get("baseline")) }

// isEdited reports whether a value differs from the one that the form showed.
func isEdited[T fieldValue](b baseline, name string, value T) bool {
	return !strings.Contains(string(b), string(fieldBaseline(name, value)))
}

// applyEdit replaces a stored value with the posted one, if the user edited it.
func applyEdit[T fieldValue](b baseline, name string, stored *T, posted T) {
	if isEdited(b, name, posted) {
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
