// Package option holds the named options of a domain or an account, and their stored form. Package
// directory stores them, and internal/admin/settings describes and validates them.
//
// A Set is encoded as a version byte and a list of name, text and Unix time, sorted by name. Names that
// this version does not know are kept, so a new option needs no new format.
package option

import (
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// The names of options. They are stored.
const (
	AnySender   = "any_sender"   // On
	Deny        = "deny"         // a list of services, separated by commas
	SendOnly    = "send_only"    // On
	TrashExpiry = "trash_expiry" // seconds, or "0" for off

	Pending          = "pending"           // On
	Suspended        = "suspended"         // On
	MaxAccounts      = "max_accounts"      // a number, which can be 0
	MaxAliases       = "max_aliases"       // a number, which can be 0
	TotalQuota       = "total_quota"       // bytes
	DefaultQuota     = "default_quota"     // bytes
	HourlyRecipients = "hourly_recipients" // a number above 0

	// SuspensionLifted is the Unix time at which Suspended was last removed. Only the directory sets it.
	SuspensionLifted = "suspension_lifted"

	// Activated is the Unix time at which Pending was last removed. Only the directory sets it.
	Activated = "activated"
)

// On is the text of a switch that is turned on.
const On = "on"

// MaxBytes limits an encoded Set, so that it fits in the value of an account's control.
const MaxBytes = 1024

const version = 1

// A Value is the state of one option. Backups store the JSON encoding.
type Value struct {
	Text    string    `json:"text"`    // empty if the option is not set
	Changed time.Time `json:"changed"` // when it got this text
}

// A Set holds options by name. It is shared, and must not be modified.
type Set map[string]Value

// NewSet returns the options that have the given texts from now on.
func NewSet(texts map[string]string, now time.Time) Set {
	s := make(Set, len(texts))
	for name, text := range texts {
		s[name] = Value{Text: text, Changed: time.Unix(now.Unix(), 0).UTC()}
	}
	return s
}

// With returns a copy of s with changes applied, or nil if no option remains. An empty text removes an
// option. An option whose text stays the same keeps its time.
func (s Set) With(changes Set) Set {
	result := make(Set)
	maps.Copy(result, s)
	for name, v := range changes {
		switch {
		case v.Text == "":
			delete(result, name)
		case v.Text != s[name].Text:
			result[name] = v
		}
	}
	if len(result) == 0 {
		return nil
	}
	return result
}

// Encode returns the stored form, which is empty for an empty Set.
func (s Set) Encode() []byte {
	if len(s) == 0 {
		return nil
	}
	return wire.AppendList([]byte{version}, slices.Sorted(maps.Keys(s)), func(b []byte, name string) []byte {
		b = wire.AppendBytes(b, name)
		b = wire.AppendBytes(b, s[name].Text)
		return wire.AppendInt(b, s[name].Changed.Unix())
	})
}

// Check returns an error if Decode would reject the encoding of s.
func (s Set) Check() error {
	if _, ok := s[""]; ok {
		return covey.Errorf(covey.Invalid, "an option has no name")
	}
	if size := len(s.Encode()); size > MaxBytes {
		return covey.Errorf(covey.Limit, "the options take %d bytes, and the limit is %d", size, MaxBytes)
	}
	return nil
}

// Decode is the inverse of Encode. It returns Corrupt for anything that Encode cannot have returned.
func Decode(b []byte) (Set, error) {
	if len(b) == 0 {
		return nil, nil
	}
	r := wire.NewReader(b)
	if len(b) > MaxBytes || r.Byte() != version {
		r.Fail("the options are too large, or have an unknown version")
	}
	s := make(Set)
	previous := ""
	for range r.Count(3) {
		name := string(r.Bytes())
		if name <= previous {
			r.Fail("the options are not sorted by name")
		}
		s[name] = Value{Text: string(r.Bytes()), Changed: time.Unix(r.Int(), 0).UTC()}
		previous = name
	}
	if len(s) == 0 {
		r.Fail("the list of options is empty")
	}
	if err := r.End(); err != nil {
		return nil, err
	}
	return s, nil
}
