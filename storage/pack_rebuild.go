package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage/internal/pack"
	"github.com/covey-mail/covey/storage/seglog"
)

// RebuildPacks replaces the unreadable packs of a State from Open, which needs Config.Log and must have
// no other user. It returns a description of each pack that it has replaced, even with an error. If one
// of them cannot be rebuilt, it changes nothing. After a crash it can be called again.
//
// Summaries are computed from the bodies. Each prefix is lost, and replaced by a header field of the same
// size, so quotas, the running hash and the sizes and offsets that clients have cached stay valid. The
// messages then differ from those on other replicas, so this is only for the last one.
func RebuildPacks(ctx context.Context, st State) (rebuilt []string, err error) {
	u, err := newUpkeep(st)
	if err != nil {
		return nil, err
	}
	if u.s.cfg.Log == nil {
		return nil, covey.Errorf(covey.Invalid, "the shard has no log")
	}
	r := packRebuilder{upkeep: u, unreadable: map[packID]bool{}}
	if err := r.survey(ctx); err != nil {
		return nil, err
	}
	if r.badPages {
		if err := r.write(r.abandonPages); err != nil {
			return nil, err
		}
	}
	for _, id := range slices.Sorted(maps.Keys(r.unreadable)) {
		p, err := r.build(ctx, id)
		if err != nil {
			return rebuilt, err
		}
		if err := r.write(p.store); err != nil {
			return rebuilt, err
		}
		if _, err := st.Checkpoint(); err != nil {
			return rebuilt, err
		}
		rebuilt = append(rebuilt, p.description)
	}
	return rebuilt, r.dropAbandonedPages(ctx)
}

// A packRebuilder is the state of RebuildPacks.
type packRebuilder struct {
	upkeep
	encoder    pack.Encoder
	unreadable map[packID]bool
	badPages   bool // table pack_data has a damaged page
}

// survey finds the unreadable packs, and checks that each can be rebuilt. It leaves out a readable pack
// that disagrees with its messages, because then their rows may be what is damaged.
func (r *packRebuilder) survey(ctx context.Context) error {
	for id := packID(0); ctx.Err() == nil; {
		err := r.read(func(d *database) {
			if d.layout == byMailbox {
				id = packID(d.query("SELECT min(id) FROM pack WHERE id > ?+0").int(int64(id)).scalar())
			}
		})
		if err != nil || id == 0 {
			return err
		}
		err = r.read(func(d *database) { packReader{d}.load(id) })
		if err == nil {
			continue
		}
		if !damage.Is(err) {
			return err
		}
		r.unreadable[id] = true
		r.badPages = r.badPages || !errors.Is(err, ErrCorruptPack)
		if _, err := r.build(ctx, id); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// abandonPages moves the readable packs to new pages. Deleting a row or dropping the table would follow
// the pointers in the damaged pages, so the old pages are only disconnected from the schema.
func (r *packRebuilder) abandonPages(d *database) (weight int) {
	d.change("CREATE TABLE pack_rescue (id INTEGER PRIMARY KEY, data BLOB) STRICT").run()
	for q := d.query("SELECT id FROM pack ORDER BY id"); q.next(); {
		if id := q.intAt(0); !r.unreadable[packID(id)] {
			d.change("INSERT INTO pack_rescue SELECT id, data FROM pack_data WHERE id = ?+0").int(id).run()
		}
	}
	for _, sql := range []string{
		"PRAGMA writable_schema = ON",
		"UPDATE sqlite_schema SET rootpage = (SELECT rootpage FROM sqlite_schema WHERE name = 'pack_rescue') WHERE name = 'pack_data'",
		"DELETE FROM sqlite_schema WHERE name = 'pack_rescue'",
		"PRAGMA writable_schema = RESET",
	} {
		d.change(sql).run()
	}
	return commitCommands
}

// dropAbandonedPages rewrites the file if abandonPages has run, perhaps before a crash.
func (r *packRebuilder) dropAbandonedPages(ctx context.Context) error {
	var finding string
	err := r.read(func(d *database) { finding = d.queryText("PRAGMA quick_check(1)") })
	if err != nil || !strings.HasSuffix(finding, "never used") {
		return err
	}
	return Vacuum(ctx, r.s)
}

// A rebuiltPack has only prefixes. The summaries get rows, until the next Packer rewrites it.
type rebuiltPack struct {
	id          packID
	description string
	contents    pack.Pack
	data        []byte
	summaries   map[covey.BodyID][]byte
}

func (r *packRebuilder) build(ctx context.Context, id packID) (_ *rebuiltPack, err error) {
	p := &rebuiltPack{id: id, summaries: map[covey.BodyID][]byte{}}
	defer func() {
		if err != nil {
			err = fmt.Errorf("rebuild %s: %w", p.description, err)
		}
	}()
	if err := r.s.read(func() error { return p.readRows(r.s.m.t.(*database)) }); err != nil {
		return nil, err
	}
	for body := range p.summaries {
		extents, err := r.s.Body(body)
		if err != nil {
			return nil, err
		}
		summary, err := message.Parse(&extentReader{log: r.s.cfg.Log, rest: extents})
		if err != nil {
			return nil, fmt.Errorf("body %d: %w", body, err)
		}
		p.summaries[body] = summary.Encode()
	}
	p.data, err = r.encoder.Encode(&p.contents)
	return p, errors.Join(err, ctx.Err())
}

// readRows sets the description, the contents and the keys of the summaries.
func (p *rebuiltPack) readRows(d *database) error {
	p.description = packReader{d}.describe(p.id)
	var uids UIDRange
	var live int
	for q := d.query("SELECT mailbox, first, last, slots - dead FROM pack WHERE id = ?+0").int(int64(p.id)); q.next(); {
		p.contents.Mailbox = covey.MailboxID(q.intAt(0))
		uids = UIDRange{covey.UID(q.intAt(1)), covey.UID(q.intAt(2))}
		live = int(q.intAt(3))
	}
	if mb := d.mailbox(p.contents.Mailbox); mb != nil && mb.Use == Collection && live > 0 {
		return errors.New("it held the names of calendar events or contacts, which are not in their bodies")
	}
	q := d.query(`SELECT uid, message.body, prefix_size FROM message JOIN body ON body.id = message.body
		WHERE mailbox = ?+0 AND uid BETWEEN ?+0 AND ?+0 AND pack = ?+0 AND message.size = body.size + prefix_size ORDER BY uid`).
		uidRange(p.contents.Mailbox, uids).int(int64(p.id))
	for q.next() {
		if prefix, ok := lostPrefix(int(q.intAt(2))); ok {
			p.contents.Slots = append(p.contents.Slots, pack.Slot{UID: covey.UID(q.intAt(0)), Body: covey.BodyID(q.intAt(1)), Prefix: prefix})
		}
	}
	if len(p.contents.Slots) != live {
		return errors.New("the rows of its messages are damaged too")
	}
	for q := d.query("SELECT body FROM packed_body WHERE pack = ?+0").int(int64(p.id)); q.next(); {
		p.summaries[covey.BodyID(q.intAt(0))] = nil
	}
	return nil
}

func (p *rebuiltPack) store(d *database) (weight int) {
	for body, summary := range p.summaries {
		d.change("DELETE FROM packed_body WHERE body = ?+0").int(int64(body)).run()
		d.change("INSERT INTO summary VALUES (?, ?)").int(int64(body)).blob(summary).run()
	}
	d.change("REPLACE INTO pack_data VALUES (?, ?)").int(int64(p.id)).blob(p.data).run()
	d.change("UPDATE pack SET slots = slots - dead, dead = 0, outdated = 1 WHERE id = ?+0").int(int64(p.id)).run()
	return packWeight * len(p.summaries)
}

// lostPrefix returns a header field of the given size, or false if no prefix can have that size.
func lostPrefix(size int) (field []byte, ok bool) {
	const name, shortName, crlf = "X-Covey-Lost: ", "X:", "\r\n"
	const maxLine = 998 // RFC 5322 section 2.1.1
	if size < len(shortName+crlf) || size > maxPrefix {
		return nil, size == 0
	}
	field = bytes.Repeat([]byte("-"), size-len(crlf))
	if len(field) < len(name) {
		copy(field, shortName)
	} else {
		copy(field, name+"the delivery headers were lost to disk corruption ")
	}
	if len(field) > maxLine {
		copy(field[size/2:], crlf+" ")
	}
	return append(field, crlf...), true
}

// An extentReader reads a body one extent at a time, which verifies their checksums.
type extentReader struct {
	log     BodyLog
	rest    []seglog.Extent
	current bytes.Reader
}

func (r *extentReader) Read(p []byte) (int, error) {
	for ; r.current.Len() == 0; r.rest = r.rest[1:] {
		if len(r.rest) == 0 {
			return 0, io.EOF
		}
		e := r.rest[0]
		if e.Length > ChunkSize {
			return 0, covey.Errorf(covey.Corrupt, "extent of %d bytes", e.Length)
		}
		b := make([]byte, e.Length)
		if err := r.log.Read(e, b); err != nil {
			return 0, err
		}
		r.current.Reset(b)
	}
	return r.current.Read(p)
}
