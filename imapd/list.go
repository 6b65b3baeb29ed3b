package imapd

import (
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

// A listing generates the responses to one LIST or LSUB.
type listing struct {
	s        *session
	patterns []*matcher
	folders  []mailbox.Folder // sorted by name
	status   []string         // RETURN (STATUS …)

	// subscribed, recursive and special are the selection options SUBSCRIBED, RECURSIVEMATCH and
	// SPECIAL-USE. showSubscribed is the return option SUBSCRIBED (RFC 5258, RFC 6154).
	subscribed, recursive, special, showSubscribed bool

	reported map[string]bool // parents already reported by LSUB
}

// list handles LIST (RFC 3501 section 6.3.8, RFC 5258 section 6, RFC 5819 and RFC 6154).
func (s *session) list(c *command) error {
	l := listing{s: s}
	c.sp()
	extended := c.peek() == '('
	if extended {
		c.list(maxItems, func() {
			switch c.keyword("SUBSCRIBED", "REMOTE", "RECURSIVEMATCH", "SPECIAL-USE") {
			case "SUBSCRIBED":
				l.subscribed = true
			case "RECURSIVEMATCH":
				l.recursive = true
			case "SPECIAL-USE":
				l.special = true
			}
		})
		c.sp()
	}
	patterns, several := c.patterns()
	if extended = extended || several; c.more() {
		extended = true
		c.keyword("RETURN")
		c.sp()
		c.list(maxItems, func() {
			switch c.keyword("SUBSCRIBED", "CHILDREN", "SPECIAL-USE", "STATUS") {
			case "SUBSCRIBED":
				l.showSubscribed = true
			case "STATUS":
				c.sp()
				l.status = c.statusItems()
			}
		})
	}
	if l.recursive && !l.subscribed {
		c.fail(bad("RECURSIVEMATCH requires SUBSCRIBED"))
	}
	if err := c.end(); err != nil {
		return err
	}
	if len(patterns) == 0 && !extended {
		s.line(`* LIST (\Noselect) "%c" ""`, delimiter)
		return nil
	}
	return l.each(patterns, l.show)
}

// lsub handles LSUB (RFC 3501 section 6.3.9).
func (s *session) lsub(c *command) error {
	c.sp()
	patterns, _ := c.patterns()
	if err := c.end(); err != nil {
		return err
	}
	l := listing{s: s, reported: make(map[string]bool)}
	return l.each(patterns, l.showSubscription)
}

// patterns parses a reference and one pattern or a parenthesized list of them. Empty patterns are
// omitted; a single empty pattern is a request for the hierarchy delimiter.
func (c *cursor) patterns() (list []string, several bool) {
	ref := c.pattern()
	c.sp()
	n := 0
	add := func() {
		if p := c.pattern(); p != "" {
			list = append(list, ref+p)
		}
		n++
	}
	if several = c.peek() == '('; !several {
		add()
	} else if c.list(maxItems, add); n == 0 {
		c.want("a mailbox pattern")
	}
	return list, several
}

// each loads the account's folders and calls the given function with the index of each one.
func (l *listing) each(patterns []string, show func(i int) error) error {
	ctx, cancel := l.s.opContext()
	defer cancel()
	var err error
	if l.folders, err = l.s.account.List(ctx); err != nil {
		return err
	}
	if l.recursive {
		l.addParents()
	}
	for _, p := range patterns {
		l.patterns = append(l.patterns, newMatcher(p))
	}
	for i := range l.folders {
		if err := show(i); err != nil {
			return err
		}
	}
	return nil
}

// addParents adds the nonexistent parents of subscribed names.
func (l *listing) addParents() {
	for _, f := range slices.Clone(l.folders) {
		for name := f.Name; ; {
			end := strings.LastIndexByte(name, delimiter)
			if end <= 0 {
				break
			}
			name = name[:end]
			i, found := l.find(name)
			if found {
				break
			}
			l.folders = slices.Insert(l.folders, i, mailbox.Folder{Mailbox: storage.Mailbox{Name: name}})
		}
	}
}

// write sends one LIST or LSUB response.
func (l *listing) write(response string, attrs []imap.MailboxAttr, name, more string) {
	l.s.buf = append(append(append(l.s.buf, "* "...), response...), " ("...)
	for i, a := range attrs {
		if i > 0 {
			l.s.buf = append(l.s.buf, ' ')
		}
		l.s.buf = append(l.s.buf, a...)
	}
	l.s.buf = append(l.s.buf, `) "`+string(delimiter)+`" `...)
	l.s.buf = l.s.appendMailbox(l.s.buf, name)
	l.s.line("%s", more)
}

// writeSelectedList sends the LIST response that SELECT requires (RFC 9051 section 6.3.2). The
// second argument is the name as the client sent it, or "" if that was already canonical.
func (s *session) writeSelectedList(name, given string) error {
	ctx, cancel := s.opContext()
	defer cancel()
	l := listing{s: s}
	var err error
	if l.folders, err = s.account.List(ctx); err != nil {
		return err
	}
	if i, found := l.find(name); found {
		l.write("LIST", l.attrs(i), name, oldName(given))
	}
	return nil
}

// writeOldName reports a mailbox's canonical name if the client sent a different form (RFC 9051
// section 6.3.9.7).
func (s *session) writeOldName(name, given string, attrs ...imap.MailboxAttr) {
	if s.rev2 && given != "" && name != storage.Inbox {
		l := listing{s: s}
		l.write("LIST", attrs, name, oldName(given))
	}
}

func oldName(given string) string {
	if given == "" {
		return ""
	}
	return ` ("OLDNAME" (` + string(appendQuoted(nil, given)) + `))`
}

func (l *listing) matches(name string) bool {
	return slices.ContainsFunc(l.patterns, func(p *matcher) bool { return p.match(name) })
}

// show sends the LIST response for folder i if it matches.
func (l *listing) show(i int) error {
	f := &l.folders[i]
	wanted := f.Exists || l.subscribed
	if l.subscribed && !f.Subscribed || l.special && f.Use == storage.NoUse {
		wanted = false
	}
	// With RECURSIVEMATCH, a parent is listed if it has subscribed children that the patterns do
	// not match.
	hidden := l.recursive && l.hasDescendant(i, func(c *mailbox.Folder) bool { return c.Subscribed && !l.matches(c.Name) })
	if !wanted && !hidden || !l.matches(f.Name) {
		return nil
	}
	more := ""
	if l.recursive && l.hasDescendant(i, func(c *mailbox.Folder) bool { return c.Subscribed }) {
		more = ` ("CHILDINFO" ("SUBSCRIBED"))`
	}
	l.write("LIST", l.attrs(i), f.Name, more)
	if l.status == nil || !wanted || !f.Exists || f.NoSelect {
		return nil
	}
	box := f.Mailbox
	if box.ID == 0 { // an unused default folder must be created to get a UIDVALIDITY
		ctx, cancel := l.s.opContext()
		defer cancel()
		var err error
		if box, err = l.s.account.Status(ctx, f.Name); err != nil {
			return err
		}
	}
	return l.s.writeStatus(&box, l.status)
}

// showSubscription sends the LSUB response for a subscription, or for its nearest parent that
// matches a pattern ending in "%" (RFC 3501 section 6.3.9).
func (l *listing) showSubscription(i int) error {
	f := &l.folders[i]
	if !f.Subscribed {
		return nil
	}
	if l.matches(f.Name) {
		var attrs []imap.MailboxAttr
		if !f.Exists || f.NoSelect {
			attrs = append(attrs, imap.MailboxAttrNoSelect)
		}
		l.write("LSUB", attrs, f.Name, "")
		return nil
	}
	for i := strings.LastIndexByte(f.Name, delimiter); i > 0; i = strings.LastIndexByte(f.Name[:i], delimiter) {
		parent := f.Name[:i]
		stops := slices.ContainsFunc(l.patterns, func(p *matcher) bool { return p.level && p.match(parent) })
		if stops && !l.reported[parent] && !l.isSubscribed(parent) {
			l.reported[parent] = true
			l.write("LSUB", []imap.MailboxAttr{imap.MailboxAttrNoSelect}, parent, "")
			break
		}
	}
	return nil
}

// find returns the index of name, or where it would be inserted.
func (l *listing) find(name string) (int, bool) {
	return slices.BinarySearchFunc(l.folders, name, func(f mailbox.Folder, name string) int {
		return strings.Compare(f.Name, name)
	})
}

func (l *listing) isSubscribed(name string) bool {
	i, found := l.find(name)
	return found && l.folders[i].Subscribed
}

// attrs returns the attributes of folder i. Children and special-use attributes are included even
// if they were not requested (RFC 5258 section 4, RFC 6154 section 2).
func (l *listing) attrs(i int) []imap.MailboxAttr {
	f := &l.folders[i]
	var attrs []imap.MailboxAttr
	if !f.Exists {
		attrs = append(attrs, imap.MailboxAttrNonExistent)
	} else if f.NoSelect {
		attrs = append(attrs, imap.MailboxAttrNoSelect)
	}
	child := imap.MailboxAttrHasNoChildren
	if l.hasDescendant(i, func(c *mailbox.Folder) bool { return c.Exists }) {
		child = imap.MailboxAttrHasChildren
	}
	attrs = append(attrs, child)
	if use, ok := uses[f.Use]; ok {
		attrs = append(attrs, use)
	}
	if f.Subscribed && (l.showSubscribed || l.subscribed) {
		attrs = append(attrs, imap.MailboxAttrSubscribed)
	}
	return attrs
}

// hasDescendant reports whether any descendant of folder i satisfies the predicate. Descendants
// need not follow their parent directly: "a-b" sorts between "a" and "a/b".
func (l *listing) hasDescendant(i int, ok func(*mailbox.Folder) bool) bool {
	prefix := l.folders[i].Name + string(delimiter)
	for j, _ := l.find(prefix); j < len(l.folders) && strings.HasPrefix(l.folders[j].Name, prefix); j++ {
		if ok(&l.folders[j]) {
			return true
		}
	}
	return false
}

// A matcher matches names against one LIST pattern (RFC 3501 section 6.3.8). It simulates an NFA
// with a bit set of states, so the cost is at most the pattern length times the name length. Here,
// a literal is a byte of the pattern that is not a wildcard.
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

// match reports whether the pattern matches the whole name. INBOX is case-insensitive, including as
// the first component of a name. match is not safe for concurrent use.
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

// step advances by one byte of the name. The arguments are that byte and its lowercase form if case
// is ignored, or the same byte twice. It reports whether a match is still possible.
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
