// Package damage marks the errors that prove that one of this node's databases is damaged: a bad
// checksum, a malformed page, a bad pack, an I/O error on a read, or a missing or outdated file.
//
// Only such an error starts a repair. covey.Corrupt is not enough, because it also stands for a format
// that is too new, a bad message body or a malformed request. The mark is not sent between nodes, so
// a node never takes another's damage for its own.
package damage

import (
	"errors"

	"github.com/covey-mail/covey"
)

type marked struct{ error }

func (m marked) Unwrap() error { return m.error }

// Mark returns err with the same text, the mark and the kind covey.Corrupt. Mark(nil) is nil.
func Mark(err error) error {
	if err == nil || Is(err) {
		return err
	}
	return &covey.Error{Kind: covey.Corrupt, Err: marked{err}}
}

// Is reports whether err is or wraps a result of Mark.
func Is(err error) bool {
	_, ok := errors.AsType[marked](err)
	return ok
}

// IsBadItem reports whether err means that one item, such as a message or a script, is itself corrupt,
// so that a caller may skip or discard it. A damaged database says nothing about the items in it: they
// can be read again after its repair.
func IsBadItem(err error) bool { return errors.Is(err, covey.Corrupt) && !Is(err) }
