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

// Limits of a search program.
const (
	maxSearchDepth = 100
	maxSearchKeys  = 2000
)

// A searchQuery is what SEARCH or SORT asks for.
type searchQuery struct {
	options  searchOptions
	extended bool      // RETURN was said: the answer is ESEARCH (RFC 4731)
	modseq   bool      // there is a MODSEQ in key
	sort     []sortKey // of SORT
	key      searchKey
	fixed    searchKey // with UPDATE: key as session.fixed has it
}

// A searchOp says what a searchKey asks for.
type searchOp uint8

const (
	opAnd     searchOp = iota // of kids; of none: all messages
	opOr                      // of kids
	opNot                     // of the one kid
	opRecent                  // what is recent in the session
	opEmail                   // text: an EMAILID
	opThread                  // text: a THREADID
	opSeq                     // set
	opUID                     // set
	opFlags                   // system
	opKeyword                 // text
	opSince                   // date: internal date, that day or later
	opBefore                  // date
	opYounger                 // size: seconds since the internal date, at most
	opOlder                   // size: seconds since the internal date, at least
	opSentSince
	opSentBefore
	opLarger  // size
	opSmaller // size
	opModSeq  // modseq: that or a higher one
	opHeader  // field, text
	opBody    // text
	opText    // text
)

// A searchKey is a search-key of RFC 3501 section 6.4.4. imap.SearchCriteria has no
// place for some: it takes SMALLER 0 for no condition.
type searchKey struct {
	op     searchOp
	kids   []searchKey
	set    numSet
	system covey.SystemFlags
	field  string
	text   string
	date   time.Time // midnight UTC of the day
	size   int64
	modseq covey.ModSeq
}

// parseSearch reads the arguments of SEARCH or SORT.
func parseSearch(c *command) (*searchQuery, error) {
	p, q := searchParser{cursor: &c.cursor}, new(searchQuery)
	c.sp()
	p.returning(c, q)
	if strings.HasSuffix(c.name, "SORT") {
		q.sort = c.sortKeys()
		p.spCharset()
		if !q.extended {
			p.returning(c, q) // it belongs before the keys, and can mean nothing else here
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

// returning reads RETURN and what goes with it, if that is next.
func (p *searchParser) returning(c *command, q *searchQuery) {
	if q.extended = p.word("RETURN"); q.extended {
		c.sp()
		c.returns(&q.options)
		c.sp()
	}
}

// spCharset reads the charset that search-criteria of RFC 5256 begin with, and the space
// before and after it.
func (p *searchParser) spCharset() {
	p.sp()
	p.charset(p.astring())
	p.sp()
}

// search reads what SEARCH looks for.
func (p *searchParser) search() searchKey {
	if p.word("CHARSET") {
		if p.utf8 && !p.rev2 { // RFC 6855 section 3, RFC 9051 section 6.4.4
			p.fail(bad("All is UTF-8 since that was enabled"))
		}
		p.spCharset()
	}
	return p.program()
}

// A searchOptions is what is to be returned, or kept, of what was found.
type searchOptions struct {
	imap.SearchOptions
	partial partial     // PARTIAL
	update  bool        // UPDATE (RFC 5267)
	show    *fetchQuery // of new messages, with UPDATE (RFC 5465 section 7); nil: nothing
}

// returns reads search-return-opts of RFC 4731, RFC 5182, RFC 5267 and RFC 9394. None are
// ALL.
func (c *command) returns(o *searchOptions) {
	c.list(maxItems, func() {
		switch c.keyword("MIN", "MAX", "ALL", "COUNT", "SAVE", "PARTIAL", "CONTEXT", "UPDATE") {
		case "CONTEXT": // a hint that the same will be asked again, which needs none
		case "UPDATE":
			o.update = true
			if bytes.HasPrefix(bytes.TrimLeft(c.s, " "), []byte("(")) {
				o.show = c.newItems()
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
		c.fail(bad("Either ALL or PARTIAL"))
	}
}

// A searchParser counts what a program is made of.
type searchParser struct {
	*cursor
	keys   int
	depth  int
	modseq bool // one of them is MODSEQ
}

// word takes a word and nothing that only begins with it.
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

func badCharset() *imap.Error { return no("BADCHARSET (UTF-8)", "Only UTF-8 is understood") }

// program reads keys to the end of the line, all of which must hold.
func (p *searchParser) program() searchKey {
	k := searchKey{op: opAnd, kids: []searchKey{p.key()}}
	for p.more() {
		k.kids = append(k.kids, p.key())
	}
	return k
}

// key reads one key.
func (p *searchParser) key() searchKey {
	p.keys++
	p.depth++
	defer func() { p.depth-- }()
	switch {
	case p.err != nil:
		return searchKey{}
	case p.keys > maxSearchKeys:
		p.fail(beyond("Too many search keys", maxSearchKeys))
		return searchKey{}
	case p.depth > maxSearchDepth:
		p.fail(bad("Search keys nested too deeply"))
		return searchKey{}
	case p.peek() == '(':
		k := searchKey{op: opAnd}
		p.list(math.MaxInt, func() { k.kids = append(k.kids, p.key()) })
		if len(k.kids) == 0 && p.err == nil {
			p.want("a search key")
		}
		return k
	case p.peek() == '$' || p.peek() == '*' || p.peek() >= '0' && p.peek() <= '9':
		if p.numbers = true; p.uidOnly && p.peek() != '$' {
			p.fail(uidRequired())
		}
		return searchKey{op: opSeq, set: p.set()}
	}
	return p.named(strings.ToUpper(p.run("a search key", isAtom)))
}

// named reads the arguments of a key with a name.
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
	} else if k, ok := recentKey(name); ok && !p.rev2 { // which has none of them
		return k
	}
	if p.sp(); p.err != nil {
		return searchKey{}
	}
	switch name {
	case "NOT":
		return not(p.key())
	case "OR":
		k := searchKey{op: opOr, kids: []searchKey{p.key()}}
		p.sp()
		k.kids = append(k.kids, p.key())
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

// recentKey returns a key that looks at \Recent.
func recentKey(name string) (searchKey, bool) {
	recent := searchKey{op: opRecent}
	switch name {
	case "RECENT":
		return recent, true
	case "NEW":
		return searchKey{op: opAnd, kids: []searchKey{recent, not(searchKey{op: opFlags, system: covey.Seen})}}, true
	case "OLD":
		return not(recent), true
	}
	return searchKey{}, false
}

func not(k searchKey) searchKey { return searchKey{op: opNot, kids: []searchKey{k}} }

// modSeqKey reads a search-modsequence (RFC 7162 section 3.1.5). Messages have one
// mod-sequence for all flags, so which flag is meant does not matter.
func (p *searchParser) modSeqKey() searchKey {
	if p.modseq = true; p.peek() == '"' {
		p.quoted()
		p.sp()
		p.keyword("PRIV", "SHARED", "ALL")
		p.sp()
	}
	return searchKey{op: opModSeq, modseq: p.modSeq()}
}

// textKey reads a key that looks for text.
func (p *searchParser) textKey(name string) (searchKey, bool) {
	k := searchKey{op: opHeader, field: name}
	switch name {
	case "BCC", "CC", "FROM", "SUBJECT", "TO":
	case "HEADER":
		if k.field = p.astring(); p.err == nil && !isFieldName(k.field) {
			p.fail(bad("Not a header field name"))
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

// dateKey reads a key that compares a date.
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
		k = searchKey{op: opAnd, kids: []searchKey{
			{op: since, date: day}, {op: before, date: day.AddDate(0, 0, 1)},
		}}
	default:
		if p.err == nil {
			p.fail(bad("Unknown search key"))
		}
	}
	return k
}

// date reads a date, quoted or not.
func (p *searchParser) date() time.Time {
	s := p.astring()
	t, err := time.Parse("2-Jan-2006", s)
	if p.err == nil && err != nil {
		p.fail(bad("Malformed date"))
	}
	return t
}
