package imapd

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// How many messages are read from the index at a time, so that a client that
// takes its time holds up nobody and little is held in memory.
const (
	batchPlain = 500
	batchScan  = 100 // of a search, for which others wait
	batchLarge = 32
)

// pieceSize is how much of a message is read at a time.
const pieceSize = 16 << 10

// A fetcher answers one FETCH.
type fetcher struct {
	*session
	q    *fetchQuery
	seen bool          // FETCH sets \Seen
	need storage.Query // what is asked of the index

	start int    // where the response being made begins in buf; -1: some of it was written
	sep   string // before the next item of it
	parts []part // of the message
}

// A part is a fetchPart of one message.
type part struct {
	r    io.Reader
	size int64
	nul  bool // it holds NUL, and BINARY asks for it
}

// fetch is RFC 3501 section 6.4.5.
func (s *session) fetch(c *command) error {
	q, err := parseFetch(c)
	if err != nil {
		return err
	}
	if err := s.selected(); err != nil {
		return err
	}
	uids, err := s.targets(q.set, c.uid)
	if err != nil {
		return err
	}
	if q.partial.first != 0 {
		uids = q.partial.of(uids)
	}
	if q.modseq {
		s.aware()
	}
	if q.vanished {
		if !s.qresync {
			return bad("QRESYNC is not enabled")
		}
		known := s.saved
		if !q.set.saved { // "*" stands for the last message that the client may know, too
			known = uidset.Union(q.set.resolve(uint32(s.view.LastUID())), q.set.resolve(uint32(s.view.Mailbox().UIDNext)-1))
		}
		if _, err := s.tellEarlier(q.since, known); err != nil {
			return err
		}
	}
	if err := s.show(uids, q); err != nil || !q.missed {
		return err
	}
	done := okay("Some messages were expunged")
	done.Code = "EXPUNGEISSUED" // RFC 5530 section 3
	return done
}

// show shows messages.
func (s *session) show(uids []storage.UIDRange, q *fetchQuery) error {
	if q.uidsAlone() {
		s.showUIDs(uids)
		return nil
	}
	f := &fetcher{session: s, q: q, seen: !s.readOnly && q.setsSeen()}
	f.need.Since = q.since
	f.need.Summary, f.need.Extents = q.envelope || q.preview || q.structured(), len(q.parts) > 0
	n := uint32(batchPlain)
	if f.need.Summary || f.need.Extents {
		n = batchLarge
	}
	defer s.memory.Release() // NOTIFY also shows messages, between commands
	for len(uids) > 0 && !s.broken {
		f.need.UIDs, uids = storage.Take(uids, n)
		b, err := s.readBatch(s.ctx, f.need, q.memory, s.reserve)
		if err != nil {
			return err
		}
		if f.need.Since == 0 && len(b.messages) < int(uidset.Count(f.need.UIDs)-uidset.Count(b.rest)) {
			q.missed = true
		}
		if err := f.batch(b.messages); err != nil {
			return err
		}
		if len(b.rest) > 0 {
			uids = append(b.rest, uids...)
		}
	}
	return nil
}

// uidsAlone reports whether nothing but UIDs is asked for.
func (q *fetchQuery) uidsAlone() bool {
	more := q.unasked || q.flags || q.date || q.size || q.modseq || q.preview || q.emailID || q.threadID || q.envelope || q.structure || q.body
	return q.uids && !more && len(q.parts) == 0
}

// showUIDs shows UIDs, which the view knows. So there is an answer for messages too that others
// have expunged, while the client still counts them.
func (s *session) showUIDs(uids []storage.UIDRange) {
	for _, r := range uids {
		for uid, seq := r.First, s.view.Seq(r.First); ; uid, seq = uid+1, seq+1 {
			s.buf = appendNumber(append(s.appendFetch(s.buf, seq, uid), "UID "...), uint32(uid))
			s.buf = append(s.buf, ")\r\n"...)
			if s.spill(); uid == r.Last || s.broken {
				break
			}
		}
	}
}

func (q *fetchQuery) setsSeen() bool {
	return slices.ContainsFunc(q.parts, func(p fetchPart) bool {
		return p.body != nil && !p.body.Peek || p.binary != nil && !p.binary.Peek
	})
}

// structured reports whether the structure of the message is needed.
func (q *fetchQuery) structured() bool {
	return q.structure || q.body || slices.ContainsFunc(q.parts, func(p fetchPart) bool { return !p.whole() })
}

// whole reports whether the part is the message as it is, or a piece of that.
func (p *fetchPart) whole() bool {
	return p.body != nil && len(p.body.Part) == 0 && p.body.Specifier == imap.PartSpecifierNone
}

// batch shows some messages.
func (f *fetcher) batch(msgs []*storage.Message) error {
	var marked map[covey.UID]*storage.Message
	if f.seen {
		marked = f.markSeen(msgs)
	}
	for i, m := range msgs {
		now, ok := marked[m.UID]
		if ok {
			m.Flags, m.ModSeq = now.Flags, now.ModSeq
		}
		if err := f.message(m, ok); err != nil {
			if f.broken || !f.gone(m, err) {
				f.tellMarked(msgs[i:], marked)
				return err
			}
			f.q.missed = true
		}
	}
	return nil
}

// tellMarked tells of \Seen on messages that are not shown after all.
func (f *fetcher) tellMarked(msgs []*storage.Message, marked map[covey.UID]*storage.Message) {
	for _, m := range msgs {
		if now := marked[m.UID]; now != nil {
			f.tellMessage(f.view.Seq(m.UID), now)
		}
	}
}

// messages returns some messages of the view.
func (s *session) messages(ctx context.Context, q storage.Query) ([]*storage.Message, error) {
	var msgs []*storage.Message
	err := s.view.Messages(ctx, q, func(m *storage.Message) error {
		msgs = append(msgs, m)
		return nil
	})
	return msgs, err
}

// gone reports whether err comes of a message that was expunged while it was read. It is left
// out then, as if that had been a moment earlier.
func (s *session) gone(m *storage.Message, err error) bool {
	if !errors.Is(err, covey.NotFound) {
		return false
	}
	left, err := s.messages(s.ctx, storage.Query{UIDs: []storage.UIDRange{{First: m.UID, Last: m.UID}}})
	return err == nil && len(left) == 0
}

// seenTime bounds how long a FETCH waits for \Seen to be set.
const seenTime = 5 * time.Second

// markSeen sets \Seen where it is not set, and returns those messages as they are
// then. A mailbox that can be read but not changed just now is
// still read.
func (f *fetcher) markSeen(msgs []*storage.Message) map[covey.UID]*storage.Message {
	var uids []storage.UIDRange
	for _, m := range msgs {
		if m.Flags.System&covey.Seen == 0 {
			uids = append(uids, storage.UIDRange{First: m.UID, Last: m.UID})
		}
	}
	if len(uids) == 0 {
		return nil
	}
	uids = uidset.Normalize(uids)
	ctx, cancel := context.WithTimeout(f.ctx, seenTime)
	defer cancel()
	seen := covey.Flags{System: covey.Seen}
	_, err := f.view.Store(ctx, mailbox.Flags{UIDs: uids, Op: storage.AddFlags, Flags: seen, Shown: true})
	if err == nil {
		msgs, err = f.messages(ctx, storage.Query{UIDs: uids})
	}
	if err != nil {
		f.explain("FETCH", err)
		return nil
	}
	marked := make(map[covey.UID]*storage.Message, len(msgs))
	for _, m := range msgs {
		marked[m.UID] = m
	}
	return marked
}

// message shows one message. What fails before anything of it was written can be
// told to the client; a response once begun must be finished.
func (f *fetcher) message(m *storage.Message, marked bool) error {
	seq := f.view.Seq(m.UID)
	if seq == 0 {
		return nil
	}
	if f.q.flags || marked {
		f.tellKeywords(m.Flags.Keywords)
	}
	f.start, f.sep = len(f.buf), ""
	f.buf = f.appendFetch(f.buf, seq, m.UID)
	f.attributes(m, marked)
	err := f.contents(m)
	switch {
	case err == nil:
		f.buf = append(f.buf, ")\r\n"...)
		f.spill()
	case f.start < 0:
		f.broken = true // only the end of the connection tells that not all is there
	default:
		f.buf = f.buf[:f.start]
	}
	return err
}

// appendFetch begins the response for a message.
func (s *session) appendFetch(b []byte, seq uint32, uid covey.UID) []byte {
	if s.uidOnly {
		return append(appendNumber(append(b, "* "...), uint32(uid)), " UIDFETCH ("...)
	}
	return append(appendNumber(append(b, "* "...), seq), " FETCH ("...)
}

// form says how the client wants the texts of messages.
func (s *session) form() (f message.Form) {
	if s.utf8 {
		f |= message.UTF8
	}
	if s.rev2 {
		f |= message.Global
	}
	return f
}

// item begins an item.
func (f *fetcher) item(name string) {
	f.buf = append(append(append(f.buf, f.sep...), name...), ' ')
	f.sep = " "
}

// attributes appends what the index knows.
func (f *fetcher) attributes(m *storage.Message, marked bool) {
	told := (marked || f.q.unasked) && f.condstore                 // RFC 7162 sections 3.1 and 3.2.4
	if f.q.uids || (told || f.q.unasked && f.rev2) && !f.uidOnly { // RFC 9051 section 7.5.2
		f.item("UID")
		f.buf = appendNumber(f.buf, uint32(m.UID))
	}
	if f.q.flags || marked {
		f.item("FLAGS")
		f.buf = f.appendMessageFlags(f.buf, m)
	}
	if f.q.modseq || told {
		f.item("MODSEQ")
		f.latest = max(f.latest, m.ModSeq)
		f.buf = append(strconv.AppendUint(append(f.buf, '('), uint64(m.ModSeq), 10), ')')
	}
	if f.q.date {
		f.item("INTERNALDATE")
		f.buf = append(appendDateTime(append(f.buf, '"'), shown(m.Date, f.server.cfg.Zone)), '"')
	}
	if f.q.size {
		f.item("RFC822.SIZE")
		f.buf = strconv.AppendInt(f.buf, m.Size, 10)
	}
	if f.q.emailID {
		f.item("EMAILID")
		f.buf = f.appendObject(f.buf, emailObject, uint64(m.Body))
	}
	if f.q.threadID {
		f.item("THREADID")
		if m.Conversation == 0 { // not known yet, and OBJECTID is not announced
			f.buf = append(f.buf, "NIL"...)
		} else {
			f.buf = f.appendObject(f.buf, threadObject, m.Conversation)
		}
	}
}

// contents appends what the summary knows, or the message where that has no room
// for all, and the parts.
func (f *fetcher) contents(m *storage.Message) error {
	src := message.Source{Prefix: len(m.Prefix), Open: func() (io.ReaderAt, error) { return f.view.Content(f.ctx, m) }}
	var sum *message.Summary
	var err error
	if f.q.structured() || f.q.preview {
		if sum, err = message.Decode(m.Summary); err != nil {
			return err
		}
	}
	if f.q.preview {
		f.item("PREVIEW")
		f.buf = f.appendText(f.buf, sum.Preview)
	}
	if f.q.structured() {
		// Numbers of parts are to mean the same in all answers.
		if sum, err = sum.Complete(src); err != nil {
			return err
		}
	}
	if err := f.open(m, sum); err != nil {
		return err
	}
	if f.q.body || f.q.structure { // after open, which looks for parts where they are
		if sum, err = sum.Unpack(src); err != nil {
			return err
		}
	}
	if f.q.envelope {
		f.item("ENVELOPE")
		if f.buf, err = message.AppendCompleteEnvelope(f.buf, m.Summary, src, f.form()); err != nil {
			return err
		}
	}
	if f.q.body {
		f.item("BODY")
		f.buf = sum.AppendBody(f.buf, f.form())
	}
	if f.q.structure {
		f.item("BODYSTRUCTURE")
		f.buf = sum.AppendBodyStructure(f.buf, f.form())
	}
	for i := range f.parts {
		if err := f.part(&f.q.parts[i], f.parts[i]); err != nil {
			return err
		}
	}
	return nil
}

// open prepares the parts of a message.
func (f *fetcher) open(m *storage.Message, sum *message.Summary) error {
	f.parts = f.parts[:0]
	if len(f.q.parts) == 0 {
		return nil
	}
	c, err := f.view.Content(f.ctx, m)
	if err != nil {
		return err
	}
	for i := range f.q.parts {
		var opened part
		switch p := &f.q.parts[i]; {
		case p.whole():
			opened.r, opened.size = message.Whole(c, m.Size, p.body.Partial)
		case p.body != nil:
			opened.r, opened.size, err = sum.Section(c, len(m.Prefix), p.body)
		case p.count:
			opened.size, err = sum.BinarySize(c, len(m.Prefix), p.binary.Part)
			err = unknownCTE(err)
		default:
			opened, err = openBinary(c, len(m.Prefix), sum, p.binary)
			err = unknownCTE(err)
		}
		if err != nil {
			return err
		}
		f.parts = append(f.parts, opened)
	}
	return nil
}

// openBinary opens a part to be sent as BINARY has it. Whether it holds NUL must be
// known before its first octet is sent, so it is read twice.
func openBinary(c io.ReaderAt, prefix int, sum *message.Summary, item *imap.FetchItemBinarySection) (p part, err error) {
	if p.r, p.size, err = sum.Binary(c, prefix, item); err != nil {
		return p, err
	}
	if p.nul, err = holdsNUL(p.r); err != nil {
		return p, err
	}
	p.r, p.size, err = sum.Binary(c, prefix, item)
	return p, err
}

func holdsNUL(r io.Reader) (bool, error) {
	buf := make([]byte, 4096)
	for {
		n, err := r.Read(buf)
		if bytes.IndexByte(buf[:n], 0) >= 0 {
			return true, nil
		} else if errors.Is(err, io.EOF) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
}

// maskNUL replaces NUL, which no ordinary literal may hold (RFC 3501 section 9,
// CHAR8), by an octet that means nothing either. Sizes and offsets stay.
func maskNUL(b []byte) {
	for i := bytes.IndexByte(b, 0); i >= 0; i = bytes.IndexByte(b, 0) {
		b[i] = 0x80
		b = b[i+1:]
	}
}

// part appends a part, and writes meanwhile what is too much to be held.
func (f *fetcher) part(p *fetchPart, opened part) error {
	f.item(p.name)
	if p.count {
		f.buf = strconv.AppendInt(f.buf, min(opened.size, 1<<32-1), 10)
		return nil
	}
	if opened.nul {
		f.buf = append(f.buf, '~') // a literal8 (RFC 3516 section 4.3)
	}
	f.buf = append(strconv.AppendInt(append(f.buf, '{'), opened.size, 10), "}\r\n"...)
	for left := opened.size; left > 0; {
		if len(f.buf) > pieceSize {
			f.write()
			f.start = -1
		}
		n := int(min(left, pieceSize))
		f.buf = slices.Grow(f.buf, n)
		piece := f.buf[len(f.buf) : len(f.buf)+n]
		if _, err := io.ReadFull(opened.r, piece); err != nil {
			return err
		}
		if !opened.nul {
			maskNUL(piece)
		}
		f.buf = f.buf[:len(f.buf)+n]
		left -= int64(n)
	}
	return nil
}

// unknownCTE is RFC 3516 section 4.3.
func unknownCTE(err error) error {
	if errors.Is(err, covey.Invalid) {
		return no(imap.ResponseCodeUnknownCTE, "Unknown transfer encoding")
	}
	return err
}
