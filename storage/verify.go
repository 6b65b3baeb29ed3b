package storage

import (
	"cmp"
	"context"
	"fmt"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/sqlitefile"
)

// verifyStepPacks is the number of packs that are decoded while the shard is locked.
const verifyStepPacks = 4

// report passes err to Config.Damaged if it is a finding, and returns it.
func (i inspector) report(err error) error {
	if damage.Is(err) {
		i.s.cfg.Damaged(err)
	}
	return err
}

func (i inspector) WithFile(fn func(inspect.Original) error) error {
	s := i.s
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken != nil {
		return s.broken
	}
	return i.report(fn(i.original()))
}

func (i inspector) Verify(ctx context.Context) error {
	if err := inspect.VerifyPages(ctx, i); err != nil {
		return err
	}
	var scan packScan
	return inspect.InSteps(ctx, func() (bool, error) {
		err := upkeep(i).read(scan.step)
		return scan.done, err
	})
}

func (i inspector) AddChecksums(ctx context.Context) error {
	cfg := i.s.cfg
	v := vacuum{s: i.s, file: sqlitefile.Vacuum{FS: cfg.FS, Path: cfg.Path, VFS: cfg.VFS, AddChecksums: true}}
	if err := upkeep(i).read(func(d *database) { v.before.d = d }); err != nil {
		return err
	}
	if err := v.rewriteFile(ctx); err != nil {
		return fmt.Errorf("add checksums to shard %d: %w", cfg.Shard, err)
	}
	return nil
}

// A packScan decodes every pack of a database.
type packScan struct {
	last packID
	done bool
}

// step decodes the next packs. It leaves a failure in packState.
func (p *packScan) step(d *database) {
	p.done = true
	if d.layout != byMailbox {
		return
	}
	d.packs.open = nil // read the stored pack, even if it was decoded last
	q := d.query("SELECT id FROM pack WHERE id > ?+0 ORDER BY id LIMIT ?+0").int(int64(p.last)).int(verifyStepPacks)
	defer q.end()
	for q.next() {
		p.last = packID(q.intAt(0))
		p.done = false
		packReader{d}.load(p.last)
	}
}

// decodeAll returns the first failure to decode a pack.
func (r packReader) decodeAll() error {
	var scan packScan
	for !scan.done {
		scan.step(r.d)
		if err := cmp.Or(r.d.err, r.d.packs.takeError()); err != nil {
			return err
		}
	}
	return nil
}

// verifySnapshot runs the checks of a receiver on the sender's copy, which has layout l.
func (l layout) verifySnapshot(ctx context.Context, conn *sqlite.Conn) error {
	conn.Limit(sqlite.LimitLength, maxRowBytes)
	if err := inspect.CheckStructure(ctx, conn); err != nil {
		return err
	}
	err := packReader{&database{conn: conn, layout: l, readOnly: true}}.decodeAll()
	if covey.KindOf(err) == covey.Corrupt {
		return damage.Mark(err)
	}
	return err
}
