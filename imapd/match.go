package imapd

import (
	"strings"

	"github.com/covey-mail/covey/storage"
)

// A matcher matches names against one LIST pattern (RFC 3501 section 6.3.8). It simulates an NFA
// with a bit set of states, so the cost is at most the pattern length times the name length, with
// no backtracking.
type matcher struct {
	literals string
	level    bool              // the pattern ends in "%"
	at       map[byte][]uint64 // at[c] has bit i set if literals[i] is c
	star     []uint64          // bit i is set if "*" precedes literal i
	percent  []uint64          // bit i is set if "%" precedes literal i
	state    []uint64          // scratch: bit i is set if i literals have matched
}

// newMatcher compiles a pattern that already includes the reference.
func newMatcher(pattern string) *matcher {
	n := len(pattern)/64 + 1
	m := &matcher{at: make(map[byte][]uint64), star: make([]uint64, n), percent: make([]uint64, n), state: make([]uint64, n), level: strings.HasSuffix(pattern, "%")}
	var literals strings.Builder
	for i := range len(pattern) {
		at := literals.Len()
		word, bit := at/64, uint64(1)<<(at%64)
		switch c := pattern[i]; c {
		case '*':
			m.star[word] |= bit
		case '%':
			m.percent[word] |= bit
		default:
			if m.at[c] == nil {
				m.at[c] = make([]uint64, n)
			}
			m.at[c][word] |= bit
			literals.WriteByte(c)
		}
	}
	m.literals = literals.String()
	return m
}

// match reports whether the pattern matches all of name. INBOX is case-insensitive, also as the
// first component of a name. match is not safe for concurrent use.
func (m *matcher) match(name string) bool {
	folded := 0 // length of the case-insensitive prefix
	if first, _, _ := strings.Cut(name, string(delimiter)); first == storage.Inbox {
		folded = len(first)
	}
	if len(m.literals) > len(name) {
		return false
	}
	clear(m.state)
	m.state[0] = 1
	for i := range len(name) {
		c, other := name[i], name[i]
		if i < folded {
			other += 'a' - 'A'
		}
		if !m.step(c, other) {
			return false
		}
	}
	end := len(m.literals)
	return m.state[end/64]&(1<<(end%64)) != 0
}

// step advances by one byte of the name, which matches either c or other in the pattern. It reports
// whether a match is still possible.
func (m *matcher) step(c, other byte) bool {
	at, also := m.at[c], m.at[other]
	var carry, live uint64
	for w, s := range m.state {
		stay := m.star[w]
		if c != delimiter {
			stay |= m.percent[w]
		}
		next := s&stay | carry
		var moved uint64
		if at != nil {
			moved = s & at[w]
		}
		if also != nil {
			moved |= s & also[w]
		}
		next |= moved << 1
		carry = moved >> 63
		m.state[w] = next
		live |= next
	}
	return live != 0
}
