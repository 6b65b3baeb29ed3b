package storage

import (
	"errors"
	"fmt"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/internal/pack"
)

// ErrCorruptPack is wrapped by the errors about a pack that cannot be read; see Packer. Their kind
// is covey.Corrupt. A query that needs the pack fails, and a command that needs it stops the shard.
var ErrCorruptPack = errors.New("corrupt pack of message headers")

// A packID is the number of a pack in one replica's database, or 0 for none.
type packID int64

// packState is what a database keeps in memory about its packs.
type packState struct {
	decoder pack.Decoder
	openID  packID // the pack that was decoded last, since the next message is usually in it too
	open    *pack.Pack
	loads   int   // number of packs decoded
	changes int   // number of times that packs were replaced
	err     error // the first failure since takeError; unlike database.err, it leaves the database usable

	traceRequests map[covey.AccountID]bool // see traceAccounts
}

func (s *packState) takeError() error {
	err := s.err
	s.err = nil
	return err
}

// takePackError reports whether anything that t has returned since the last call was incomplete,
// because of a corrupt pack.
func takePackError(t tables) error {
	if d, ok := t.(*database); ok {
		return d.packs.takeError()
	}
	return nil
}

// A packReader reads the packs of a database. After a failure its methods return nil, and record
// the error in packState. Their results are valid until the next call.
type packReader struct{ d *database }

func (r packReader) fail(id packID, cause error) {
	if r.d.packs.err != nil || r.d.err != nil { // after a database error, every row seems to be missing
		return
	}
	r.d.packs.err = r.d.monitor.check(covey.Errorf(covey.Corrupt, "%w: %s: %v", ErrCorruptPack, r.describe(id), cause))
}

// describe names a pack and its messages for an operator.
func (r packReader) describe(id packID) string {
	where := fmt.Sprintf("pack %d", id)
	q := r.d.query("SELECT account, name, first, last FROM pack JOIN mailbox ON mailbox.id = pack.mailbox WHERE pack.id = ?+0").int(int64(id))
	for q.next() {
		where += fmt.Sprintf(" (account id:%d, folder %q, UIDs %d to %d)", q.intAt(0), q.textAt(1), q.intAt(2), q.intAt(3))
	}
	return where
}

func (r packReader) load(id packID) *pack.Pack {
	s := &r.d.packs
	if s.err != nil {
		return nil
	}
	if s.open != nil && s.openID == id {
		return s.open
	}
	var data []byte
	for q := r.d.query("SELECT data FROM pack_data WHERE id = ?+0").int(int64(id)); q.next(); {
		data = q.blobAt(0)
	}
	if data == nil {
		r.fail(id, errors.New("it is missing"))
		return nil
	}
	p, err := s.decoder.Decode(data)
	if err != nil {
		r.fail(id, err)
	}
	s.loads++
	s.openID = id
	s.open = p
	return p
}

// slot returns the slot of a message, given its UID, Body and PrefixSize.
func (r packReader) slot(id packID, box covey.MailboxID, m *Message) *pack.Slot {
	p := r.load(id)
	if p == nil {
		return nil
	}
	s := p.Find(m.UID)
	if p.Mailbox != box || s == nil || s.Body != m.Body || len(s.Prefix) != m.PrefixSize {
		r.fail(id, fmt.Errorf("it does not match UID %d of mailbox %d", m.UID, box))
		return nil
	}
	return s
}

// packOf returns the pack that has the summary of a body without a summary row, or 0.
func (r packReader) packOf(body covey.BodyID) packID {
	if r.d.layout != byMailbox {
		return 0
	}
	return packID(r.d.query("SELECT pack FROM packed_body WHERE body = ?+0").int(int64(body)).scalar())
}

// summary is like tables.summary, for a body without a summary row. The caller owns the result.
func (r packReader) summary(body covey.BodyID) ([]byte, bool) {
	id := r.packOf(body)
	if id == 0 {
		return nil, false
	}
	p := r.load(id)
	if p == nil {
		return nil, true
	}
	summary := p.Summary(body)
	if summary == nil {
		r.fail(id, fmt.Errorf("it lacks the summary of body %d", body))
	}
	return slices.Clone(summary), true
}

// fill adds the details that a span requests to a packed message. The summary stays nil if the slot
// lacks it.
func (r packReader) fill(id packID, in *span, m *Message) {
	needsPrefix := !in.omitPrefix && m.PrefixSize > 0
	if !needsPrefix && !in.summary && !in.heading && !in.fields {
		return
	}
	s := r.slot(id, in.mailbox, m)
	if s == nil {
		return
	}
	if in.fields && (!in.traceFields || r.d.packs.open.Trace) {
		m.Fields = slices.Clone(s.Fields)
	}
	if in.fields && in.extents && m.Fields == nil {
		m.Extents, _ = r.d.extents(m.Body)
	}
	if needsPrefix && !in.isAnsweredByFields(m) {
		m.Prefix = slices.Clone(s.Prefix)
	}
	if in.summary && !in.isAnsweredByFields(m) {
		m.Summary = slices.Clone(s.Summary)
	}
	if in.heading {
		m.Heading = slices.Clone(s.Heading)
	}
	if in.heading && s.Heading == nil { // too large, or added by a later Describe
		m.Heading = r.d.heading(m.Body)
	}
}

func (in *span) isAnsweredByFields(m *Message) bool { return in.onlyFields && m.Fields != nil }
