package message

import "strings"

// IDKey returns the Key of a message ID in the form of Envelope.MessageID, with its angle brackets
// and any surrounding text. The Key does not depend on quoting or on white space left by folding
// (RFC 5256 section 3). It is 0 if there is no ID.
func IDKey(id string) Key {
	var l idList
	if l.scan(id); l.n == 0 {
		return 0
	}
	return idKey(l.kept[0])
}

// inReplyToKeys returns the Key of the first ID in an In-Reply-To value. Old software writes a
// sentence that includes the author's address: "Message from Al <al@example.org> of Monday
// <1@example.org>". In that case it uses the last ID.
func inReplyToKeys(value string) []Key {
	var l idList
	l.scan(value)
	switch {
	case l.n == 0:
		return nil
	case l.words:
		return []Key{idKey(l.kept[slot(l.n-1)])}
	}
	return []Key{idKey(l.kept[0])}
}

// An idList holds the first message ID of a field and the last MaxParents-1. The IDs in between are
// never hashed.
type idList struct {
	n      int                // number of IDs found
	kept   [MaxParents]string // without angle brackets; see slot
	angled bool               // the IDs were in angle brackets
	words  bool               // other text preceded the first bracketed ID
}

// slot returns the index of the i-th ID in idList.kept.
func slot(i int) int {
	if i == 0 {
		return 0
	}
	return 1 + (i-1)%(MaxParents-1)
}

func (l *idList) add(id string) {
	l.kept[slot(l.n)] = id
	l.n++
}

// scan finds the IDs in a field value, in linear time. Words without angle brackets count as IDs
// only if the whole value consists of them.
func (l *idList) scan(s string) {
	s = decodeWords(s) // many clients encode IDs that are longer than a line
	for s != "" {
		switch s[0] {
		case ' ', '\t', ',', '>':
			s = s[1:]
		case '(':
			_, s, _ = strings.Cut(s[1:], ")")
		case '"':
			l.words = l.words || !l.angled
			_, s, _ = strings.Cut(s[1:], `"`)
		case '<':
			var id string
			if id, s = cutID(s[1:]); isID(id) {
				if !l.angled {
					l.n, l.angled = 0, true
				}
				l.add(id)
			}
		default:
			word := s
			if i := strings.IndexAny(s, " \t,<>("); i >= 0 {
				word = s[:i]
			}
			s = s[len(word):]
			switch {
			case l.angled:
			case isID(word):
				l.add(word)
			default:
				l.words = true
			}
		}
	}
	if l.words && !l.angled { // free text: anything with an @ in it is an address, not an ID
		l.n = 0
	}
}

// keys returns the keys of the retained IDs, in order.
func (l *idList) keys() []Key {
	keys := make([]Key, min(l.n, MaxParents))
	keys[0] = idKey(l.kept[0])
	for i := 1; i < len(keys); i++ {
		keys[i] = idKey(l.kept[slot(l.n-len(keys)+i)])
	}
	return keys
}

// isID reports whether s is a message ID without its angle brackets (RFC 5322 section 3.6.4).
func isID(s string) bool {
	s = strings.Trim(s, " \t")
	at := strings.LastIndexByte(s, '@')
	return at > 0 && at < len(s)-1
}

// cutID splits s, which follows an opening angle bracket, into an ID and the rest.
func cutID(s string) (id, rest string) {
	for i := quotedLocal(s); i < len(s); i++ {
		switch s[i] {
		case '>':
			return s[:i], s[i+1:]
		case '<': // the closing bracket is missing
			return s[:i], s[i:]
		}
	}
	return s, ""
}

// quotedLocal returns the length of the quoted local part at the start of id, or 0 if there is
// none.
func quotedLocal(id string) int {
	start := len(id) - len(strings.TrimLeft(id, " \t"))
	if !strings.HasPrefix(id[start:], `"`) {
		return 0
	}
	for i := start + 1; i < len(id); i++ {
		switch id[i] {
		case '\\':
			i++
		case '"':
			if strings.HasPrefix(strings.TrimLeft(id[i+1:], " \t"), "@") {
				return i + 1
			}
			return 0
		}
	}
	return 0
}

// idKey returns the Key of an ID given without angle brackets.
func idKey(id string) Key {
	var buf [256]byte
	b := buf[:0]
	if n := quotedLocal(id); n > 0 {
		quoted := strings.TrimLeft(id[:n-1], " \t")
		for i := 1; i < len(quoted); i++ {
			if quoted[i] == '\\' {
				i++
			}
			b = append(b, quoted[i])
		}
		id = id[n:]
	}
	for i := range len(id) {
		if c := id[i]; c != ' ' && c != '\t' {
			b = append(b, c)
		}
	}
	return keyOf(b)
}
