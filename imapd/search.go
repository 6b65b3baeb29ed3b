package imapd

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// search is SEARCH (RFC 3501 section 6.4.4) and SORT (RFC 5256 section 3).
func (s *session) search(c *command) error {
	q, err := parseSearch(c)
	if err == nil {
		err = s.searchFor(c, q)
	}
	// What was to be saved and is refused with NO saves nothing, whereas BAD changes nothing
	// (RFC 5182 section 2.1). A client that pipelines must not go on with an older result.
	if err != nil && q.options.ReturnSave && reply(err).Type == imap.StatusResponseTypeNo {
		s.saved = nil
	}
	return err
}

// searchFor finds what q asks for, and tells it.
func (s *session) searchFor(c *command, q *searchQuery) error {
	if err := s.selected(); err != nil {
		return err
	}
	if q.options.update && s.following(c.tag) {
		return bad("A search with this tag is still updated")
	}
	if q.modseq {
		s.aware()
	}
	since := s.view.Told() // what changes later is told as an update
	found, err := s.find(q)
	if err == nil && len(q.sort) > 0 {
		found, err = s.sorted(found, q.sort)
	}
	if err != nil {
		return err
	}
	if q.options.update {
		s.follow(c, q, found, since)
	}
	more := ""
	if q.modseq && len(found) > 0 {
		highest, err := s.highest(savedPart(found, &q.options)) // as RFC 4731 section 3.2 has it
		if err != nil {
			return err
		}
		more = fmt.Sprintf("MODSEQ %d", highest)
	}
	if q.options.ReturnSave {
		s.saved = savedPart(found, &q.options)
	}
	if !c.uid {
		found = s.numbers(found)
	}
	if q.extended {
		s.tellExtended(c, found, &q.options, more)
		return nil
	}
	s.buf = append(append(s.buf, "* "...), strings.TrimPrefix(c.name, "UID ")...)
	for _, r := range found {
		for n := uint64(r.First); n <= uint64(r.Last); n++ {
			s.buf = strconv.AppendUint(append(s.buf, ' '), n, 10)
			s.spill()
		}
	}
	if more != "" {
		more = " (" + more + ")"
	}
	s.line("%s", more)
	return nil
}

// tellExtended is the answer of RFC 4731. There is none if the result was only to be
// saved (RFC 5182 section 2.1).
func (s *session) tellExtended(c *command, found []storage.UIDRange, o *searchOptions, more string) {
	if *o == (searchOptions{SearchOptions: imap.SearchOptions{ReturnSave: true}}) {
		return
	}
	s.buf = fmt.Appendf(s.buf, `* ESEARCH (TAG %s)`, appendQuoted(nil, c.tag))
	if c.uid {
		s.buf = append(s.buf, " UID"...)
	}
	if len(found) > 0 {
		if o.ReturnMin {
			s.buf = fmt.Appendf(s.buf, " MIN %d", found[0].First)
		}
		if o.ReturnMax {
			s.buf = fmt.Appendf(s.buf, " MAX %d", found[len(found)-1].Last)
		}
		if o.ReturnAll {
			s.buf = appendRanges(append(s.buf, " ALL "...), found)
		}
	}
	if o.partial.first != 0 {
		part := []byte("NIL")
		if found := o.partial.of(found); len(found) > 0 {
			part = appendRanges(nil, found)
		}
		s.buf = fmt.Appendf(s.buf, " PARTIAL (%v %s)", o.partial, part)
	}
	if o.ReturnCount {
		s.buf = fmt.Appendf(s.buf, " COUNT %d", count(found))
	}
	if more != "" {
		more = " " + more
	}
	s.line("%s", more)
}

// savedPart is what $ stands for: with MIN, MAX or PARTIAL and neither ALL nor COUNT,
// only those (RFC 5182 section 2.1, RFC 9394 section 3.2). It is in the order of the
// mailbox.
func savedPart(found []storage.UIDRange, o *searchOptions) []storage.UIDRange {
	some := o.ReturnMin || o.ReturnMax || o.partial.first != 0
	if len(found) == 0 || !some || o.ReturnAll || o.ReturnCount {
		return union(found)
	}
	var out []storage.UIDRange
	if first := found[0].First; o.ReturnMin {
		out = append(out, storage.UIDRange{First: first, Last: first})
	}
	if last := found[len(found)-1].Last; o.ReturnMax {
		out = append(out, storage.UIDRange{First: last, Last: last})
	}
	if o.partial.first != 0 {
		out = append(out, o.partial.of(found)...)
	}
	return union(out)
}

// numbers returns the sequence numbers of UIDs of the view, in the order of the UIDs.
func (s *session) numbers(found []storage.UIDRange) []storage.UIDRange {
	var out []storage.UIDRange
	for _, r := range s.view.Within(found) {
		out = append(out, storage.UIDRange{First: covey.UID(s.view.Seq(r.First)), Last: covey.UID(s.view.Seq(r.Last))})
	}
	return joinRuns(out)
}

// find returns what is looked for.
func (s *session) find(q *searchQuery) ([]storage.UIDRange, error) {
	m, err := s.compile(&q.key)
	if err != nil {
		return nil, err
	}
	if q.options.update {
		q.fixed = s.fixed(&q.key)
	}
	return m.run(s, s.view.Span(1, s.view.Len()))
}

// A matching is a searchKey made ready for one view: sets are UIDs of it, texts
// are folded, and what costs little comes first.
type matching struct {
	op      searchOp
	kids    []*matching
	uids    []storage.UIDRange
	key     *searchKey
	object  uint64    // what the key's text stands for
	date    time.Time // when the key's day begins
	needle  *message.Needle
	index   *answer // nil: not asked
	cost    int
	summary bool // it, or a kid, looks at the summary
}

// Costs of a key: the index alone, the summary, the bytes of the message.
const (
	costIndex = iota
	costSummary
	costBytes
)

// compile makes a key ready.
func (s *session) compile(k *searchKey) (*matching, error) {
	m := &matching{op: k.op, key: k}
	switch k.op {
	case opSeq:
		m.uids = s.resolve(k.set, false)
	case opUID:
		m.uids = s.resolve(k.set, true)
	case opRecent:
		m.op, m.uids = opUID, s.view.Within(s.recent)
	case opEmail, opThread:
		kind := emailObject
		if k.op == opThread {
			kind = threadObject
		}
		if m.object = s.object(kind, k.text); m.object == 0 {
			m.op = opNone
		}
	case opSince, opBefore:
		m.date = midnight(k.date, s.server.cfg.Zone)
	case opYounger, opOlder: // exact to the second, which belongs to both (RFC 5032 section 2)
		m.op, m.date = opSince, time.Now().Truncate(time.Second).Add(-time.Duration(k.size)*time.Second)
		if k.op == opOlder {
			m.op, m.date = opBefore, m.date.Add(time.Second)
		}
	case opSentSince, opSentBefore:
		m.cost = costSummary
	case opHeader:
		m.cost = costSummary
	case opBody, opText:
		m.cost = costBytes
	}
	if k.op == opHeader || k.op == opBody || k.op == opText {
		var err error
		if m.needle, err = message.NewNeedle(k.text); err != nil {
			return nil, no(imap.ResponseCodeLimit, "Search text too long")
		}
	}
	for i := range k.kids {
		kid, err := s.compile(&k.kids[i])
		if err != nil {
			return nil, err
		}
		m.kids = append(m.kids, kid)
		m.cost = max(m.cost, kid.cost)
	}
	slices.SortStableFunc(m.kids, func(a, b *matching) int { return a.cost - b.cost })
	m.summary = m.cost > costIndex
	return m, nil
}

// bounds returns UIDs outside which nothing matches.
func (m *matching) bounds(all []storage.UIDRange) []storage.UIDRange {
	switch m.op {
	case opNone:
		return nil
	case opSeq, opUID:
		return m.uids
	case opAnd:
		for _, k := range m.kids {
			all = intersect(all, k.bounds(all))
		}
	case opOr:
		var some []storage.UIDRange
		for _, k := range m.kids {
			some = union(some, k.bounds(all))
		}
		return some
	case opHeader, opBody, opText:
		if m.index != nil {
			return union(m.index.sure, m.index.open)
		}
	}
	return all
}

// run returns which of the messages in all match.
func (m *matching) run(s *session, all []storage.UIDRange) (found []storage.UIDRange, err error) {
	uids := intersect(all, m.bounds(all))
	if m.settled() || len(uids) == 0 {
		return uids, nil
	}
	err = s.scan(func(c *scan) error {
		if err := m.consult(s, c, uids); err != nil {
			return err
		}
		if uids = intersect(uids, m.bounds(uids)); m.settled() {
			found = uids
			return nil
		}
		found, err = m.read(s, c, uids)
		return err
	})
	return found, err
}

// read looks at messages, one by one. If that takes long, the index may know of some of them
// meanwhile: the first search of an account begins it.
func (m *matching) read(s *session, c *scan, uids []storage.UIDRange) (found []storage.UIDRange, err error) {
	n := uint32(batchScan)
	if m.summary {
		n = batchLarge
	}
	defer s.memory.Release() // searches are also updated during IDLE
	left, reports := count(uids), c.reports
	for c.all = left; len(uids) > 0; {
		if c.reports > reports {
			reports = c.reports
			if err := m.consult(s, c, uids); err != nil {
				return nil, err
			}
			if uids = intersect(uids, m.bounds(uids)); m.settled() || len(uids) == 0 {
				return union(found, uids), nil
			}
			left = count(uids)
		}
		c.left = left
		q := storage.Query{Summary: m.summary}
		q.UIDs, uids = storage.Take(uids, n)
		b, err := s.readBatch(c.ctx, q, m.memory, func(n int64) error { return c.pause(func() error { return s.reserve(n) }) })
		if err != nil {
			return nil, err
		}
		left -= min(left, count(q.UIDs)-count(b.rest))
		if len(b.rest) > 0 {
			uids = append(b.rest, uids...)
		}
		for _, msg := range b.messages {
			if err := c.step(); err != nil {
				return nil, err
			}
			ok, err := m.match(&candidate{scan: c, s: s, msg: msg})
			if s.gone(msg, err) {
				continue
			}
			if err != nil {
				return nil, err
			}
			if ok {
				found = extend(found, msg.UID)
			}
		}
	}
	return found, nil
}

// settled reports whether bounds says all.
func (m *matching) settled() bool {
	switch m.op {
	case opNone, opSeq, opUID:
		return true
	case opAnd, opOr:
		return !slices.ContainsFunc(m.kids, func(k *matching) bool { return !k.settled() })
	case opHeader, opBody, opText:
		return m.index != nil && len(m.index.open) == 0
	}
	return false
}

// A candidate is a message under search. What costs is had once.
type candidate struct {
	scan *scan
	s    *session
	msg  *storage.Message
	sum  *message.Summary
}

// match reports whether a message is as m wants it.
func (m *matching) match(c *candidate) (bool, error) {
	k, f := m.key, &c.msg.Flags
	switch m.op {
	case opAnd, opOr:
		return m.matchKids(c)
	case opNot:
		ok, err := m.kids[0].match(c)
		return !ok, err
	case opSeq, opUID:
		return contains(m.uids, c.msg.UID), nil
	case opFlags:
		return f.System&k.system != 0, nil
	case opKeyword:
		return f.Has(k.text), nil
	case opSince:
		return !c.msg.Date.Before(m.date), nil
	case opBefore:
		return c.msg.Date.Before(m.date), nil
	case opLarger:
		return c.msg.Size > k.size, nil
	case opSmaller:
		return c.msg.Size < k.size, nil
	case opModSeq:
		return c.msg.ModSeq >= k.modseq, nil
	case opEmail:
		return uint64(c.msg.Body) == m.object, nil
	case opThread:
		return c.msg.Conversation == m.object, nil
	case opNone:
		return false, nil
	}
	if m.index != nil && !contains(m.index.open, c.msg.UID) {
		return contains(m.index.sure, c.msg.UID), nil
	}
	return m.matchContent(c)
}

func (m *matching) matchKids(c *candidate) (bool, error) {
	for _, k := range m.kids {
		ok, err := k.match(c)
		if err != nil {
			return false, err
		}
		if ok == (m.op == opOr) {
			return ok, nil
		}
	}
	return m.op == opAnd, nil
}

// matchContent is match for keys that look into the message.
func (m *matching) matchContent(c *candidate) (bool, error) {
	if c.sum == nil {
		var err error
		if c.sum, err = message.Decode(c.msg.Summary); err != nil {
			return false, err
		}
	}
	src := message.Source{Prefix: len(c.msg.Prefix), Open: c.open}
	switch m.op {
	case opHeader:
		return c.sum.MatchHeader(src, m.key.field, m.needle)
	case opBody:
		return c.sum.MatchBody(src, m.needle)
	case opText:
		return c.sum.MatchText(src, m.needle)
	}
	sent, ok := c.sum.SentOn()
	switch {
	case !ok:
		return false, nil
	case m.op == opSentBefore:
		return sent.Before(m.key.date), nil
	}
	return !sent.Before(m.key.date), nil
}

// open gives a search the bytes of the message.
func (c *candidate) open() (io.ReaderAt, error) {
	content, err := c.s.view.Content(c.scan.ctx, c.msg)
	if err != nil {
		return nil, err
	}
	return &scannedReader{scan: c.scan, r: content}, nil
}
