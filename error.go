package covey

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

// A Kind classifies an error. The numbers are sent between nodes, so do not reorder or remove
// kinds. Add new ones at the end.
type Kind uint8

const (
	Internal    Kind = iota // a bug or server failure; details are never shown to clients
	Invalid                 // the request is malformed
	NotFound                // the requested object does not exist
	Exists                  // the object to be created already exists
	Denied                  // the caller is not allowed to do this
	OverQuota               // the account's quota would be exceeded
	TooBig                  // a size limit would be exceeded
	Limit                   // a limit on count, rate or depth would be exceeded
	InUse                   // held by another session
	Unavailable             // definitely not done; may succeed later (no quorum, shutting down)
	Unknown                 // may or may not have been done; retry with the same ID
	DiskFull                // no disk space for new data; reading and deleting still work
	Corrupt                 // stored bytes do not match their checksum
	Conflict                // modified concurrently (UNCHANGEDSINCE, for example)
	Loop                    // the message is in a mail loop
	numKinds
)

var kindNames = [numKinds]string{
	"internal error", "invalid", "not found", "already exists", "denied", "over quota",
	"too big", "limit exceeded", "in use", "unavailable", "outcome unknown", "disk full",
	"corrupt", "conflict", "loop",
}

// String returns a short lower-case phrase.
func (k Kind) String() string {
	if k >= numKinds {
		return fmt.Sprintf("kind %d", uint8(k))
	}
	return kindNames[k]
}

// Temporary reports whether the same request may succeed if it is retried later.
func (k Kind) Temporary() bool {
	switch k {
	case Internal, OverQuota, Limit, InUse, Unavailable, Unknown, DiskFull, Corrupt:
		return true
	}
	return false
}

// Error implements error, which lets a Kind be the target of errors.Is, as in errors.Is(err,
// covey.NotFound).
func (k Kind) Error() string { return k.String() }

// An Error is an error with a Kind. Its text is for operators and logs. Protocol servers choose
// their reply from the Kind, never from the text.
type Error struct {
	Kind Kind
	Err  error // the cause; never nil
}

// Error implements error.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Is reports whether target is this error's Kind.
func (e *Error) Is(target error) bool {
	k, ok := target.(Kind)
	return ok && k == e.Kind
}

// Errorf returns an Error of kind k. The %w verb wraps an error as in fmt.Errorf.
func Errorf(k Kind, format string, args ...any) error {
	return &Error{Kind: k, Err: fmt.Errorf(format, args...)}
}

// KindOf returns the Kind of err, or Internal if it has no Kind. err must not be nil.
func KindOf(err error) Kind {
	var e *Error
	if errors.As(err, &e) {
		return e.Kind
	}
	var k Kind
	if errors.As(err, &k) {
		return k
	}
	return Internal
}

// A Bound is an error message that, unlike others, may be shown to the user. It describes either
// invalid input or an exceeded limit (hence the name).
type Bound string

// Boundf formats a user-visible error message. Wrap the result with Errorf to give it a Kind.
func Boundf(format string, args ...any) Bound { return Bound(fmt.Sprintf(format, args...)) }

// Error implements error.
func (b Bound) Error() string { return string(b) }

// BoundOf returns the Bound wrapped in err, capitalized for use in a reply unless it starts with an
// address or a domain. If err has no Bound, it returns the given default text.
func BoundOf(err error, text string) string {
	var b Bound
	if !errors.As(err, &b) || b == "" {
		return text
	}
	if word, _, _ := strings.Cut(string(b), " "); strings.ContainsAny(word, "@./_") {
		return string(b)
	}
	first, size := utf8.DecodeRuneInString(string(b))
	return string(unicode.ToUpper(first)) + string(b[size:])
}
