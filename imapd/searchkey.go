package imapd

import (
	"bytes"
	"math"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
)

// Limits on a search program.
const (
	maxSearchDepth = 100
	maxSearchKeys  = 2000
)

// A searchQuery holds the arguments of SEARCH or SORT.
type searchQuery struct {
	options  searchOptions
	extended bool      // respond with ESEARCH (RFC 4731)
	modseq   bool      // key contains MODSEQ
	sort     []sortKey // for SORT
	key      searchKey
	pinned   searchKey // for UPDATE; see session.pinned
}

// A searchOp is the type of a searchKey. The comments name the fields that each type uses.
type searchOp uint8

const (
	opAnd     searchOp = iota // children; matches everything if there are none
	opOr                      // children
	opNot                     // one child
	opRecent                  // \Recent in this session
	opEmail                   // text: an EMAILID
	opThread                  // text: a THREADID
	opSeq                     // set
	opUID                     // set
	opFlags                   // system
	opKeyword                 // text
	opSince                   // date: received on or after that day
	opBefore                  // date
	opYounger                 // size: maximum age in seconds
	opOlder                   // size: minimum age in seconds
	opSentSince
	opSentBefore
	opLarger  // size
	opSmaller // size
	opModSeq  // modseq: the minimum
	opHeader  // field, text
	opBody    // text
	opText    // text
)

// A searchKey is a search-key (RFC 3501 section 6.4.4). imap.SearchCriteria cannot represent all of
// them; for example, it treats SMALLER 0 as no condition.
type searchKey struct {
	op       searchOp
	children []searchKey
	set      numSet
	system   covey.SystemFlags
	field    string
	text     string
	date     time.Time // midnight UTC of the day
	size     int64
	modseq   covey.ModSeq
}

// parseSearch parses the arguments of SEARCH or SORT.
func parseSearch(c *command) (*searchQuery, error) {
	p, q := searchParser{cursor: &c.cursor}, new(searchQuery)
	c.sp()
	p.optionalReturn(c, q)
	if strings.HasSuffix(c.name, "SORT") {
		q.sort = c.sortKeys()
		p.spCharset()
		if !q.extended {
			p.optionalReturn(c, q) // RETURN is not valid in this position, but is unambiguous
		}
		q.key = p.program()
	} else {
		if c.rev2 && !q.extended {
			q.extended, q.options.ReturnAll = true, true
		}
		q.key = p.search()
	}
	q.modseq = p.modseq
	return q, c.end()
}

// optionalReturn parses RETURN and its options, if present.
func (p *searchParser) optionalReturn(c *command, q *searchQuery) {
	if q.extended = p.word("RETURN"); q.extended {
		c.sp()
		c.returnOptions(&q.options)
		c.sp()
	}
}

// spCharset parses the charset that starts RFC 5256 search-criteria, with the spaces around it.
func (p *searchParser) spCharset() {
	p.sp()
	p.charset(p.astring())
	p.sp()
}

// search parses the optional charset and the keys of SEARCH.
func (p *searchParser) search() searchKey {
	if p.word("CHARSET") {
		if p.utf8 && !p.rev2 { // RFC 6855 section 3, RFC 9051 section 6.4.4
			p.fail(bad("CHARSET is not allowed after enabling UTF8=ACCEPT"))
		}
		p.spCharset()
	}
	return p.program()
}

// searchOptions specifies which results to return or save.
type searchOptions struct {
	imap.SearchOptions
	partial partial     // PARTIAL
	update  bool        // UPDATE (RFC 5267)
	items   *fetchQuery // items to send for new messages with UPDATE (RFC 5465 section 7), or nil
}

// returnOptions parses search-return-opts (RFC 4731, RFC 5182, RFC 5267 and RFC 9394). An empty
// list means ALL.
func (c *command) returnOptions(o *searchOptions) {
	c.list(maxItems, func() {
		switch c.keyword("MIN", "MAX", "ALL", "COUNT", "SAVE", "PARTIAL", "CONTEXT", "UPDATE") {
		case "CONTEXT": // only a hint that the search will be repeated
		case "UPDATE":
			o.update = true
			if bytes.HasPrefix(bytes.TrimLeft(c.s, " "), []byte("(")) {
				o.items = c.newItems()
			}
		case "PARTIAL":
			if o.partial.first != 0 {
				c.fail(bad("More than one PARTIAL"))
			}
			c.sp()
			o.partial = c.partialRange()
		case "MIN":
			o.ReturnMin = true
		case "MAX":
			o.ReturnMax = true
		case "ALL":
			o.ReturnAll = true
		case "COUNT":
			o.ReturnCount = true
		case "SAVE":
			o.ReturnSave = true
		}
	})
	if *o == (searchOptions{}) {
		o.ReturnAll = true
	}
	if o.ReturnAll && o.partial.first != 0 {
		c.fail(bad("ALL and PARTIAL cannot be combined"))
	}
}

// A searchParser parses search keys and enforces the limits on them.
type searchParser struct {
	*cursor
	keys   int
	depth  int
	modseq bool // a MODSEQ key was seen
}

// word consumes w if it is the next whole word.
func (p *searchParser) word(w string) bool {
	if len(p.s) > len(w) && strings.EqualFold(string(p.s[:len(w)]), w) && p.s[len(w)] == ' ' {
		p.s = p.s[len(w):]
		return true
	}
	return false
}

func (p *searchParser) charset(name string) {
	switch strings.ToUpper(name) {
	case "UTF-8", "US-ASCII":
	default:
		if p.err == nil {
			p.fail(badCharset())
		}
	}
}

func badCharset() *imap.Error { return no("BADCHARSET (UTF-8)", "Only UTF-8 is supported") }

// program parses the keys up to the end of the line, all of which must match.
func (p *searchParser) program() searchKey {
	k := searchKey{op: opAnd, children: []searchKey{p.key()}}
	for p.more() {
		k.children = append(k.children, p.key())
	}
	return k
}

func (p *searchParser) key() searchKey {
	p.keys++
	p.depth++
	defer func() { p.depth-- }()
	switch {
	case p.err != nil:
		return searchKey{}
	case p.keys > maxSearchKeys:
		p.fail(overLimit("Too many search keys", maxSearchKeys))
		return searchKey{}
	case p.depth > maxSearchDepth:
		p.fail(bad("Search keys nested too deeply"))
		return searchKey{}
	case p.peek() == '(':
		k := searchKey{op: opAnd}
		p.list(math.MaxInt, func() { k.children = append(k.children, p.key()) })
		if len(k.children) == 0 && p.err == nil {
			p.want("a search key")
		}
		return k
	case p.peek() == '$' || p.peek() == '*' || p.peek() >= '0' && p.peek() <= '9':
		if p.usesSeqNums = true; p.uidOnly && p.peek() != '$' {
			p.fail(uidRequired())
		}
		return searchKey{op: opSeq, set: p.set()}
	}
	return p.named(strings.ToUpper(p.run("a search key", isAtom)))
}

// named parses the arguments of the key with the given name.
func (p *searchParser) named(name string) searchKey {
	if system := systemFlag(imap.Flag("\\" + name)); system != 0 {
		return searchKey{op: opFlags, system: system}
	}
	if un, ok := strings.CutPrefix(name, "UN"); ok {
		if system := systemFlag(imap.Flag("\\" + un)); system != 0 {
			return not(searchKey{op: opFlags, system: system})
		}
	}
	if name == "ALL" {
		return searchKey{op: opAnd}
	} else if k, ok := recentKey(name); ok && !p.rev2 { // IMAP4rev2 removed these keys
		return k
	}
	if p.sp(); p.err != nil {
		return searchKey{}
	}
	switch name {
	case "NOT":
		return not(p.key())
	case "OR":
		k := searchKey{op: opOr, children: []searchKey{p.key()}}
		p.sp()
		k.children = append(k.children, p.key())
		return k
	case "UID":
		return searchKey{op: opUID, set: p.set()}
	case "KEYWORD":
		return searchKey{op: opKeyword, text: p.atom()}
	case "UNKEYWORD":
		return not(searchKey{op: opKeyword, text: p.atom()})
	case "EMAILID":
		return searchKey{op: opEmail, text: p.atom()}
	case "THREADID":
		return searchKey{op: opThread, text: p.atom()}
	case "LARGER":
		return searchKey{op: opLarger, size: p.number(math.MaxInt64)}
	case "YOUNGER": // RFC 5032
		return searchKey{op: opYounger, size: int64(p.nzNumber())}
	case "OLDER":
		return searchKey{op: opOlder, size: int64(p.nzNumber())}
	case "SMALLER":
		return searchKey{op: opSmaller, size: p.number(math.MaxInt64)}
	}
	if name == "MODSEQ" {
		return p.modSeqKey()
	}
	if k, ok := p.textKey(name); ok {
		return k
	}
	return p.dateKey(name)
}

// recentKey returns the key for RECENT, NEW or OLD.
func recentKey(name string) (searchKey, bool) {
	recent := searchKey{op: opRecent}
	switch name {
	case "RECENT":
		return recent, true
	case "NEW":
		return searchKey{op: opAnd, children: []searchKey{recent, not(searchKey{op: opFlags, system: covey.Seen})}}, true
	case "OLD":
		return not(recent), true
	}
	return searchKey{}, false
}

func not(k searchKey) searchKey { return searchKey{op: opNot, children: []searchKey{k}} }

// modSeqKey parses a search-modsequence (RFC 7162 section 3.1.5). The flag name is ignored, because
// a message has one mod-sequence for all its flags.
func (p *searchParser) modSeqKey() searchKey {
	if p.modseq = true; p.peek() == '"' {
		p.quoted()
		p.sp()
		p.keyword("PRIV", "SHARED", "ALL")
		p.sp()
	}
	return searchKey{op: opModSeq, modseq: p.modSeq()}
}

// textKey parses a key that searches for text.
func (p *searchParser) textKey(name string) (searchKey, bool) {
	k := searchKey{op: opHeader, field: name}
	switch name {
	case "BCC", "CC", "FROM", "SUBJECT", "TO":
	case "HEADER":
		if k.field = p.astring(); p.err == nil && !isFieldName(k.field) {
			p.fail(bad("Invalid header field name"))
		}
		p.sp()
	case "BODY":
		k.op = opBody
	case "TEXT":
		k.op = opText
	default:
		return k, false
	}
	if k.text = p.astring(); p.err == nil && !utf8.ValidString(k.text) {
		p.fail(badCharset())
	}
	return k, true
}

// dateKey parses a key that compares a date.
func (p *searchParser) dateKey(name string) searchKey {
	since, before := opSince, opBefore
	short, sent := strings.CutPrefix(name, "SENT")
	if sent {
		since, before = opSentSince, opSentBefore
	}
	var k searchKey
	switch short {
	case "SINCE":
		k = searchKey{op: since, date: p.date()}
	case "BEFORE":
		k = searchKey{op: before, date: p.date()}
	case "ON":
		day := p.date()
		k = searchKey{op: opAnd, children: []searchKey{
			{op: since, date: day}, {op: before, date: day.AddDate(0, 0, 1)},
		}}
	default:
		if p.err == nil {
			p.fail(bad("Unknown search key"))
		}
	}
	return k
}

// date parses a quoted or unquoted date.
func (p *searchParser) date() time.Time {
	s := p.astring()
	t, err := time.Parse("2-Jan-2006", s)
	if p.err == nil && err != nil {
		p.fail(bad("Malformed date"))
	}
	return t
}
