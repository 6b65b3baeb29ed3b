package message

import "strings"

// BaseSubject strips the reply, forward and mailing list markers from a subject (RFC 5256 section
// 2.1), which must be decoded as by SubjectText. It also reports whether a marker indicated a reply
// or forward. The result is not case-folded; compare it using Casemap. It runs in linear time.
func BaseSubject(subject string) (base string, isReply bool) {
	s := collapseSpaces(subject)
	for {
		s, isReply = cutTrailers(s, isReply) // step 2 in the RFC
		s, isReply = cutLeaders(s, isReply)  // steps 3 to 5
		if !hasPrefixFold(s, "[fwd:") || !strings.HasSuffix(s, "]") {
			return s, isReply
		}
		s, isReply = s[len("[fwd:"):len(s)-len("]")], true // step 6
	}
}

// collapseSpaces replaces each run of spaces and tabs in s with one space.
func collapseSpaces(s string) string {
	if !strings.Contains(s, "  ") && !strings.Contains(s, "\t") {
		return s
	}
	b := make([]byte, 0, len(s))
	for i := range len(s) {
		c := s[i]
		if c == '\t' {
			c = ' '
		}
		if c != ' ' || len(b) == 0 || b[len(b)-1] != ' ' {
			b = append(b, c)
		}
	}
	return string(b)
}

// cutTrailers removes trailing spaces and "(fwd)" markers (subj-trailer in RFC 5256).
func cutTrailers(s string, isReply bool) (string, bool) {
	for {
		s = strings.TrimRight(s, " ")
		at := len(s) - len("(fwd)")
		if at < 0 || !strings.EqualFold(s[at:], "(fwd)") {
			return s, isReply
		}
		s, isReply = s[:at], true
	}
}

// cutLeaders removes leading markers such as "Re:" (subj-leader in RFC 5256), and every leading
// "[text]" (subj-blob) that is followed by more text.
func cutLeaders(s string, isReply bool) (string, bool) {
	for {
		s = strings.TrimLeft(s, " ")
		// This stays linear, because each blob is rescanned at most once: either all of them are
		// removed, or the text after them ends the search.
		rest, last := s, s
		for {
			next := cutBlob(rest)
			if len(next) == len(rest) {
				break
			}
			rest, last = next, rest
		}
		after := cutReplyPrefix(rest)
		switch {
		case len(after) < len(rest):
			s, isReply = after, true
		case rest == "": // the last blob is the subject
			return last, isReply
		default:
			return rest, isReply
		}
	}
}

// cutBlob removes a leading "[text]" (subj-blob), if there is one.
func cutBlob(s string) string {
	if !strings.HasPrefix(s, "[") {
		return s
	}
	end := strings.IndexAny(s[1:], "[]")
	if end < 0 || s[1+end] != ']' {
		return s
	}
	return strings.TrimLeft(s[1+end+1:], " ")
}

// cutReplyPrefix removes a leading "Re:", "Fw:" or "Fwd:" (subj-refwd), if there is one.
func cutReplyPrefix(s string) string {
	for _, word := range [...]string{"re", "fwd", "fw"} {
		if !hasPrefixFold(s, word) {
			continue
		}
		if after, ok := strings.CutPrefix(cutBlob(strings.TrimLeft(s[len(word):], " ")), ":"); ok {
			return after
		}
	}
	return s
}

// hasPrefixFold is a case-insensitive strings.HasPrefix. prefix must be ASCII.
func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}
