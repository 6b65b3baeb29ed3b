package seglog

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// Check reads every record of every segment in cfg.Dir and returns all errors it finds. It changes
// nothing. An incomplete write at the end of the newest segment (a torn tail) is not an error,
// because Open truncates it. The log should not be open for writing.
func Check(cfg Config) []error {
	if err := cfg.validate(); err != nil {
		return []error{err}
	}
	numbers, err := listSegments(cfg.FS, cfg.Dir, nil)
	if err != nil {
		return []error{fmt.Errorf("check log %s: %w", cfg.Dir, err)}
	}
	var errs []error
	var prev *checker
	d := newDecoder()
	for i, n := range numbers {
		c := &checker{number: n, newest: i == len(numbers)-1}
		if err := c.check(cfg, d); err != nil {
			c.report(covey.KindOf(err), "%w", err)
		}
		if prev != nil && prev.number == n-1 && prev.end > 0 && c.prevEnd > 0 && prev.end != c.prevEnd {
			c.report(covey.Corrupt, "the previous segment ends at %d, but this header recorded %d", prev.end, c.prevEnd)
		}
		errs = append(errs, c.errs...)
		prev = c
	}
	return errs
}

// A checker reads one segment.
type checker struct {
	number  uint64
	newest  bool
	prevEnd int64
	end     int64 // end of the records; 0 if not found
	items   []item
	errs    []error
}

func (c *checker) report(kind covey.Kind, format string, args ...any) {
	err := fmt.Errorf(format, args...)
	c.errs = append(c.errs, covey.Errorf(kind, "segment %d: %w", c.number, err))
}

func (c *checker) check(cfg Config, d *decoder) error {
	f, err := cfg.FS.Open(filepath.Join(cfg.Dir, segmentName(c.number)), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	s := &segment{number: c.number}
	if err := s.identify(f, size, make([]byte, headerRead)); err != nil {
		return err
	}
	f = s.original(f, d)
	if z, ok := f.(*compressedFile); ok && !c.blocks(z) {
		return nil
	}
	h, err := readHeader(f, s)
	if err != nil {
		return err
	}
	c.prevEnd = h.prevEnd
	sc, err := newScanner(f, s.salt, s.start)
	if err != nil {
		return err
	}
	cause := c.records(sc)
	if isDiskError(cause) {
		return fmt.Errorf("at offset %d: %w", sc.off, cause)
	}
	if cause == nil {
		c.end = sc.off
		c.footer(f, s)
		return nil
	}
	if !c.newest {
		c.report(covey.Corrupt, "corruption at offset %d: %w", sc.off, cause)
		return nil
	}
	synced, _, err := sc.syncedBeyond(sc.off)
	if err == nil && synced > sc.off {
		c.report(covey.Corrupt, "corruption at offset %d: %w, though it was on stable storage up to %d", sc.off, cause, synced)
	}
	return err
}

// blocks checks the structure of a compressed segment, and reports whether all its blocks are
// readable.
func (c *checker) blocks(f *compressedFile) bool {
	if c.newest {
		c.report(covey.Corrupt, "%w", errCompressedNewest())
	}
	for _, err := range f.checkCopies() {
		c.report(covey.KindOf(err), "%w", err)
	}
	table, err := f.loadTable()
	if err != nil {
		c.report(covey.KindOf(err), "no block is readable: %w", err)
		return false
	}
	ok, buf := true, f.decoder.buffer()
	defer f.decoder.buffers.Put(buf)
	for i := range table {
		k := &table[i]
		if err := asCorrupt(f.readBlock(k, buf)); err != nil {
			c.report(covey.KindOf(err), "corruption at offset %d: %d bytes are unreadable: %w", k.offset, k.length, err)
			ok = false
		}
	}
	return ok
}

// checkCopies returns an error for each copy of the preamble or the table that is corrupt.
func (f *compressedFile) checkCopies() []error {
	blocks := f.blocks()
	offsets, err := f.tableOffsets(blocks)
	if err != nil {
		return []error{err}
	}
	var errs []error
	for i, at := range []int64{0, offsets[1] + tableSize(blocks)} {
		_, err := readPreambleAt(f.File, at, f.number)
		for _, err := range []error{err, f.readTableAt(offsets[i], blocks)} {
			if err != nil {
				errs = append(errs, fmt.Errorf("copy %d of 2: %w", i+1, err))
			}
		}
	}
	return errs
}

// records reads all records up to the footer, and returns an error for the first invalid one. A
// payload with a bad checksum is reported and skipped if a valid record follows it.
func (c *checker) records(sc *scanner) error {
	for {
		r, _, err := sc.next()
		if errors.Is(err, errPayloadChecksum) {
			if !c.skipCorrupt(sc, r) {
				return err
			}
			continue
		}
		if err != nil {
			return err
		}
		off := sc.off - r.size()
		switch r.kind {
		case kindFooter:
			sc.off = off
			return nil
		case kindEntry:
			c.items = append(c.items, itemOf(&r, off))
		}
	}
}

// skipCorrupt skips a record with a corrupt payload, unless it is part of a torn tail or the next
// record is invalid too. The footer is still expected to list the skipped record.
func (c *checker) skipCorrupt(sc *scanner, r record) bool {
	off := sc.off
	if r.kind == kindFooter {
		return false
	}
	if synced, _, err := sc.syncedBeyond(off); c.newest && (err != nil || synced <= off) {
		return false
	}
	sc.off += r.size()
	if _, err := sc.head(); err != nil {
		sc.off = off
		return false
	}
	c.report(covey.Corrupt, "corruption at offset %d: %w (record of type %d, group %d, index %d)", off, errPayloadChecksum, r.kind, r.group, r.index)
	if r.kind == kindEntry {
		c.items = append(c.items, itemOf(&r, off))
	}
	return true
}

// footer compares the footer with the records.
func (c *checker) footer(f durable.File, s *segment) {
	end, items, err := readFooter(f, s)
	switch {
	case err != nil && c.newest:
		return // a crash interrupted sealing
	case err != nil:
		c.report(covey.Corrupt, "footer: %w", err)
		return
	}
	if end != c.end || len(items) != len(c.items) {
		c.report(covey.Corrupt, "footer lists %d entries ending at %d, but the segment has %d ending at %d", len(items), end, len(c.items), c.end)
		return
	}
	for i := range items {
		if items[i] != c.items[i] {
			c.report(covey.Corrupt, "footer: entry at offset %d differs from its record", c.items[i].offset)
			return
		}
	}
}
