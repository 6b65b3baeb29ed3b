// Package textindex is a per-account full-text index. It finds the messages that contain a
// substring, not just whole words, without reading them.
//
// An index consists of immutable segments and a catalog. A segment holds the terms of a few
// thousand messages, each with a posting list of the rows (messages) that contain it. The catalog
// lists the current segments and maps each mailbox's UIDs to rows. Terms are words, numbers, and
// character pairs for scripts that do not separate words with spaces (see terms.go).
//
// To find part of a word, a search scans the term dictionary for that substring and takes the
// union of the matching terms' lists. That result is exact. For a phrase, the index finds the
// messages that contain all its words, and the caller must read those. The start of a word is found
// in the same way, because a zero byte precedes each term.
//
// Each list also records where its messages have the term: in the header, in the body, or in what a reader
// sees of them (see regions.go). So one index serves both IMAP and webmail.
//
// The index is derived data and may be deleted at any time. Everything read from it is checksummed.
// An index that is corrupt or was built with other Unicode tables yields covey.Corrupt and should
// be removed. This package does not read mail and starts no goroutines.
//
// Limits: 65,536 distinct terms per message and 2^30 messages. A search uses 64 KiB plus six bits
// per message, and an Update about 30 MiB plus 30 bytes per message.
package textindex

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/storage"
)

// An Index identifies the files of an account's index, which need not exist. It keeps no files
// open. Find is safe for concurrent use, even during an Update. Only one Update may run at a time.
type Index struct {
	FS      durable.FS
	Dir     string // the directory with the shard's indexes
	Account covey.AccountID
}

func (x Index) catalogPath() string {
	return filepath.Join(x.Dir, fmt.Sprintf("%016x%s", uint64(x.Account), catalogSuffix))
}

func (x Index) segmentPath(number uint64) string {
	return filepath.Join(x.Dir, fmt.Sprintf("%016x-%d%s", uint64(x.Account), number, segmentSuffix))
}

const (
	catalogSuffix = ".index"
	segmentSuffix = ".terms"
)

// read returns the catalog, or fs.ErrNotExist if there is no index.
func (x Index) read() (*catalog, error) {
	b, err := durable.ReadFile(x.FS, x.catalogPath(), maxCatalog)
	if err != nil {
		return nil, err
	}
	return decodeCatalog(b)
}

// A Query describes an index lookup.
type Query struct {
	Mailbox Mailbox
	UIDs    []storage.UIDRange // the messages to classify; ascending and disjoint
	Needle  string             // the search text, folded (see message.Needle); Indexed must return true for it
	Bare    bool               // ignore accents, which Needle must not contain; see message.FoldUnaccented
	Scope   Scope

	// These require a match to begin or end where a word does; see message.Bounds.
	WordStart, WordEnd bool
}

// Found classifies the messages of a Query. A message that is not in any of the sets does not
// contain the text. Each set is ascending and disjoint.
type Found struct {
	Sure  []storage.UIDRange // contain the text
	Check []storage.UIDRange // may contain the text
	Rest  []storage.UIDRange // are not indexed

	// Used is the day on which the index was last marked as used, or zero if there is no index.
	Used time.Time
}

// Find looks up a text. If there is no index, all messages are in Rest and the error is nil. After
// covey.Corrupt, the index must be removed.
func (x Index) Find(ctx context.Context, q Query) (Found, error) {
	for attempt := 0; ; attempt++ {
		c, err := x.read()
		if errors.Is(err, fs.ErrNotExist) {
			return Found{Rest: q.UIDs}, nil
		}
		if err != nil {
			return Found{Rest: q.UIDs}, err
		}
		sure, check, err := x.lookUp(ctx, c, q)
		if errors.Is(err, fs.ErrNotExist) {
			if attempt < 3 { // an Update has just replaced a segment
				continue
			}
			err = covey.Errorf(covey.Corrupt, "text index: %w", err)
		}
		if err != nil {
			return Found{Rest: q.UIDs}, err
		}
		f := Found{Used: time.Unix(int64(c.used)*86400, 0).UTC()}
		return f, f.classify(c, q, sure, check)
	}
}

// lookUp returns the zero-based rows that match and those that may match.
func (x Index) lookUp(ctx context.Context, c *catalog, q Query) (sure, check rowSet, err error) {
	p := planFor(q)
	rows := newRowSet(c.rows())
	if len(p.parts) == 0 {
		for i := range rows {
			rows[i] = math.MaxUint64
		}
		return nil, rows, nil
	}
	var pg page
	first := uint32(0)
	for _, info := range c.segments {
		s, err := openSegment(x.FS, x.segmentPath(info.number))
		if err != nil {
			return nil, nil, err
		}
		found, err := s.lookUp(ctx, &pg, p, q.Scope)
		s.close()
		if err == nil && s.rows != info.rows {
			err = covey.Errorf(covey.Corrupt, "text index: expected %d messages in segment, found %d", info.rows, s.rows)
		}
		if err != nil {
			return nil, nil, err
		}
		found.each(func(r uint32) { rows.add(first + r) })
		first += info.rows
	}
	if p.exact {
		return rows, nil, nil
	}
	return nil, rows, nil
}

// classify assigns the messages of the query to the sets of f, based on their rows.
func (f *Found) classify(c *catalog, q Query, sure, check rowSet) error {
	remaining := q.UIDs
	next := covey.UID(0) // lower UIDs have been classified
	if len(remaining) > 0 {
		next = remaining[0].First
	}
	// skipTo adds the requested UIDs below uid to Rest, and reports whether uid is requested.
	skipTo := func(uid uint64) bool {
		for len(remaining) > 0 && uint64(remaining[0].First) <= uid {
			r := remaining[0]
			next = max(next, r.First)
			if uid <= uint64(r.Last) {
				if uint64(next) < uid {
					f.Rest = appendUIDs(f.Rest, storage.UIDRange{First: next, Last: covey.UID(uid - 1)})
				}
				next = covey.UID(uid) // the caller advances past uid
				return true
			}
			if next <= r.Last {
				f.Rest = appendUIDs(f.Rest, storage.UIDRange{First: next, Last: r.Last})
			}
			remaining = remaining[1:]
		}
		return false
	}
	err := eachUIDRow(c.boxes[q.Mailbox], c.rows(), func(p uidRow) {
		if !skipTo(uint64(p.uid)) {
			return
		}
		single := storage.UIDRange{First: p.uid, Last: p.uid}
		switch {
		case p.row == 0, check != nil && check.has(p.row-1):
			f.Check = appendUIDs(f.Check, single)
		case sure != nil && sure.has(p.row-1):
			f.Sure = appendUIDs(f.Sure, single)
		}
		if p.uid == remaining[0].Last {
			remaining = remaining[1:]
		} else {
			next = p.uid + 1
		}
	})
	skipTo(math.MaxUint64)
	return err
}

// appendUIDs appends a range that follows all others, merging it with the last if they are
// adjacent.
func appendUIDs(rs []storage.UIDRange, r storage.UIDRange) []storage.UIDRange {
	if n := len(rs); n > 0 && rs[n-1].Last+1 == r.First {
		rs[n-1].Last = r.Last
		return rs
	}
	return append(rs, r)
}
