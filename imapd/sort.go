package imapd

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/thread"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// maxSortKeys limits the number of keys in one SORT. There are only nine distinct ones.
const maxSortKeys = 20

// maxSortText is the number of leading bytes of a subject or address that SORT compares.
const maxSortText = 256

// A sortField is a message attribute to sort by.
type sortField uint8

const (
	byArrival sortField = iota
	bySize
	byDate
	bySubject
	byFrom
	byTo
	byCc
	byDisplayFrom // RFC 5957
	byDisplayTo
)

var sortFields = map[string]sortField{
	"ARRIVAL": byArrival, "SIZE": bySize, "DATE": byDate, "SUBJECT": bySubject, "FROM": byFrom, "TO": byTo, "CC": byCc,
	"DISPLAYFROM": byDisplayFrom, "DISPLAYTO": byDisplayTo,
}

// A sortKey is a sort-criterion of RFC 5256.
type sortKey struct {
	field   sortField
	reverse bool
}

// sortKeys parses sort-criteria.
func (c *cursor) sortKeys() (keys []sortKey) {
	c.list(maxSortKeys, func() {
		var k sortKey
		word := strings.ToUpper(c.atom())
		if k.reverse = word == "REVERSE"; k.reverse {
			c.sp()
			word = strings.ToUpper(c.atom())
		}
		var known bool
		if k.field, known = sortFields[word]; !known && c.err == nil {
			c.fail(bad("Unknown sort key"))
		}
		keys = append(keys, k)
	})
	if len(keys) == 0 && c.err == nil {
		c.want("a sort key")
	}
	return keys
}

// A sortTable holds the sort values of a set of messages, with one column per key.
type sortTable struct {
	keys    []sortKey
	uids    []covey.UID
	columns []sortColumn
	text    []byte // text values of all columns
}

// A sortColumn holds one value per message. For text, the value is offset<<16 | length in
// sortTable.text.
type sortColumn []int64

// sortTable reads the sort values of the given messages.
func (s *session) sortTable(c *runningSearch, uids []storage.UIDRange, keys []sortKey) (*sortTable, error) {
	t := &sortTable{keys: keys, columns: make([]sortColumn, len(keys))}
	need := needNothing
	for _, k := range keys {
		need = max(need, k.field.need())
	}
	err := s.readSortInputs(c, uids, need, func(m *sortInput) error {
		t.add(m)
		return nil
	})
	return t, err
}

// need returns the message data required to sort by f.
func (f sortField) need() need {
	switch f {
	case byArrival, bySize:
		return needNothing
	case byDate:
		return needThreadingData
	}
	return needEnvelope
}

func (t *sortTable) add(m *sortInput) {
	t.uids = append(t.uids, m.UID)
	for i, k := range t.keys {
		var n int64
		switch k.field {
		case byArrival:
			n = m.Date.Unix()
		case bySize:
			n = m.Size
		case byDate:
			n = m.sent()
		default:
			start := len(t.text)
			t.text = message.Casemap(t.text, k.field.text(&m.envelope))
			t.text = t.text[:min(len(t.text), start+maxSortText)]
			n = int64(start)<<16 | int64(len(t.text)-start)
		}
		t.columns[i] = append(t.columns[i], n)
	}
}

// text returns the text value to sort by.
func (f sortField) text(e *message.Envelope) string {
	var list []message.Address
	switch f {
	case bySubject:
		base, _ := message.BaseSubject(e.SubjectText())
		return base
	case byFrom, byDisplayFrom:
		list = e.From
	case byTo, byDisplayTo:
		list = e.To
	case byCc:
		list = e.Cc
	}
	switch {
	case len(list) == 0:
		return ""
	case f == byDisplayFrom || f == byDisplayTo:
		return list[0].DisplayText()
	}
	return list[0].Mailbox
}

// compare compares row i with row j of another table that has the same keys. Ties are broken by
// ascending UID, even with REVERSE.
func (t *sortTable) compare(i int, other *sortTable, j int) int {
	for c, k := range t.keys {
		x, y := t.columns[c][i], other.columns[c][j]
		order := cmp.Compare(x, y)
		if k.field.need() == needEnvelope {
			order = bytes.Compare(t.textAt(x), other.textAt(y))
		}
		if order != 0 && k.reverse {
			return -order
		}
		if order != 0 {
			return order
		}
	}
	return cmp.Compare(t.uids[i], other.uids[j])
}

func (t *sortTable) textAt(n int64) []byte {
	start := n >> 16
	return t.text[start : start+n&math.MaxUint16]
}

// order returns the table's UIDs in sort order.
func (t *sortTable) order() []covey.UID {
	rows := make([]int32, len(t.uids))
	for i := range rows {
		rows[i] = int32(i)
	}
	slices.SortFunc(rows, func(i, j int32) int { return t.compare(int(i), t, int(j)) })
	uids := make([]covey.UID, len(rows))
	for i, r := range rows {
		uids[i] = t.uids[r]
	}
	return uids
}

// runs converts UIDs to ranges, preserving their order.
func runs(uids []covey.UID) []storage.UIDRange {
	out := make([]storage.UIDRange, 0, len(uids))
	for _, u := range uids {
		out = append(out, storage.UIDRange{First: u, Last: u})
	}
	return joinRuns(out)
}

// joinRuns merges consecutive ranges in place, without reordering them.
func joinRuns(rs []storage.UIDRange) []storage.UIDRange {
	out := rs[:0]
	for _, r := range rs {
		if k := len(out) - 1; k >= 0 && uint64(r.First) == uint64(out[k].Last)+1 {
			out[k].Last = r.Last
		} else {
			out = append(out, r)
		}
	}
	return out
}

func (s *session) sorted(found []storage.UIDRange, keys []sortKey) ([]storage.UIDRange, error) {
	if len(found) == 0 {
		return nil, nil
	}
	if err := s.reserve(sortTableMemory(uidset.Count(found), keys)); err != nil {
		return nil, err
	}
	var order []covey.UID
	err := s.withSearchSlot(func(c *runningSearch) error {
		t, err := s.sortTable(c, found, keys)
		if err == nil {
			order = t.order()
		}
		return err
	})
	return runs(order), err
}

var threadAlgorithms = map[string]thread.Algorithm{
	"ORDEREDSUBJECT": thread.OrderedSubject, "REFERENCES": thread.References, "REFS": thread.Refs,
}

// thread handles THREAD (RFC 5256 section 3).
func (s *session) thread(c *command) error {
	p := searchParser{cursor: &c.cursor}
	c.sp()
	algorithm, known := threadAlgorithms[strings.ToUpper(c.atom())]
	if !known && c.err == nil {
		c.fail(bad("Unknown threading algorithm"))
	}
	p.spCharset()
	q := searchQuery{key: p.program()}
	if err := c.end(); err != nil {
		return err
	}
	if err := s.selected(); err != nil {
		return err
	}
	if p.modseq {
		s.enableCondstore()
	}
	found, err := s.find(&q)
	if err != nil {
		return err
	}
	if err := s.reserve(int64(uidset.Count(found)) * threadMemory); err != nil {
		return err
	}
	var threads []thread.Thread
	if len(found) > 0 {
		err = s.withSearchSlot(func(sc *runningSearch) error {
			b := thread.New(algorithm)
			err := s.readSortInputs(sc, found, needThreadingData, func(m *sortInput) error {
				b.Add(s.messageNumber(m.UID, c.uid), m.Date.Unix(), &m.heading)
				return nil
			})
			if err == nil {
				threads = b.Threads()
			}
			return err
		})
	}
	if err != nil {
		return err
	}
	s.buf = append(s.buf, "* THREAD"...)
	for i, t := range threads {
		if i == 0 {
			s.buf = append(s.buf, ' ')
		}
		s.buf = t.Append(s.buf)
		s.writeIfFull()
	}
	s.line("")
	return nil
}

// messageNumber returns the UID or the sequence number of a message.
func (s *session) messageNumber(uid covey.UID, byUID bool) uint32 {
	if byUID {
		return uint32(uid)
	}
	return s.view.Seq(uid)
}
