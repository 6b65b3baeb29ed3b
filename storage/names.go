package storage

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

// Limits on mailbox names.
const (
	MaxNameLength  = 1000 // bytes in the full name
	MaxLevelLength = 255  // bytes in one hierarchy level
	MaxNameDepth   = 32   // hierarchy levels
)

// CleanName validates a mailbox name and returns its stored form. The only change is that a
// top-level "inbox", in any case, becomes INBOX. Names are keys, never file paths, so ".." has no
// special meaning. Errors are of kind covey.Invalid.
func CleanName(s string) (string, error) {
	if s == "" || len(s) > MaxNameLength || !utf8.ValidString(s) {
		return "", covey.Errorf(covey.Invalid, "mailbox name of %d bytes: %w", len(s), covey.Boundf("a mailbox name must be 1 to %d bytes of UTF-8", MaxNameLength))
	}
	if strings.IndexFunc(s, unicode.IsControl) >= 0 {
		return "", covey.Errorf(covey.Invalid, "mailbox name contains a control character")
	}
	depth := 0
	for level := range strings.SplitSeq(s, "/") {
		if depth++; level == "" || len(level) > MaxLevelLength || depth > MaxNameDepth {
			return "", covey.Errorf(covey.Invalid, "%w", covey.Boundf("a mailbox name may have at most %d levels, each of 1 to %d bytes", MaxNameDepth, MaxLevelLength))
		}
	}
	first, rest, hasChild := strings.Cut(s, "/")
	switch {
	case first == Inbox || !strings.EqualFold(first, Inbox):
		return s, nil
	case hasChild:
		return Inbox + "/" + rest, nil
	}
	return Inbox, nil
}

// defaultFolder reports whether name is a default folder and returns its special use.
func defaultFolder(name string) (SpecialUse, bool) {
	switch name {
	case Inbox:
		return NoUse, true
	case "Archive":
		return Archive, true
	case "Drafts":
		return Drafts, true
	case "Junk":
		return Junk, true
	case "Sent":
		return Sent, true
	case "Trash":
		return Trash, true
	}
	return NoUse, false
}

// parents iterates over the ancestors of name, starting at the top level.
func parents(name string) func(yield func(string) bool) {
	return func(yield func(string) bool) {
		for i := range len(name) {
			if name[i] == '/' && !yield(name[:i]) {
				return
			}
		}
	}
}

// parent returns the name of the parent mailbox, or "" for a top-level name.
func parent(name string) string {
	return name[:max(0, strings.LastIndexByte(name, '/'))]
}
