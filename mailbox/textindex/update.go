package textindex

import (
	"cmp"
	"errors"
	"io/fs"
	"math/bits"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// fanout is the number of similarly sized segments that triggers a merge. With this value a message
// is written about three times, and a search opens about twenty files.
const fanout = 8

// An Update brings an index up to date. Its changes are durable after Commit. It is not safe for
// concurrent use and does not need to be closed. After an error, begin a new Update or Remove the
// index.
type Update struct {
	x     Index
	c     *catalog
	pause func() error

	boxes      map[Mailbox][]uidRow
	keysLoaded bool           // u.known has been loaded from the segments
	known      []knownMessage // sorted by key
	added      []messageKey   // indexed by row in b
	fresh      map[messageKey]uint32
	b          *builder
	changed    bool
}

type knownMessage struct {
	key messageKey
	row uint32 // as in uidRow
}

// Begin starts an Update, creating the index if necessary. After covey.Corrupt, the index must be
// removed. The callback is called every few milliseconds of work and may block. An error from it
// aborts the current operation.
func (x Index) Begin(pause func() error) (*Update, error) {
	u := &Update{x: x, pause: pause, boxes: make(map[Mailbox][]uidRow), fresh: make(map[messageKey]uint32), b: newBuilder()}
	var err error
	u.c, err = x.read()
	if errors.Is(err, fs.ErrNotExist) {
		u.c, err = &catalog{}, x.FS.MkdirAll(x.Dir, 0o700)
	}
	if err != nil {
		return nil, err
	}
	for id, b := range u.c.boxes {
		list := make([]uidRow, 0, len(b)/2)
		if err := eachUIDRow(b, u.c.rows(), func(p uidRow) { list = append(list, p) }); err != nil {
			return nil, err
		}
		u.boxes[id] = list
	}
	return u, u.removeOrphans()
}

// removeOrphans removes segment files that the catalog does not list, such as those of an
// interrupted Update.
func (u *Update) removeOrphans() error {
	return u.x.removeFiles(func(number uint64) bool {
		return !slices.ContainsFunc(u.c.segments, func(s segmentInfo) bool { return s.number == number })
	})
}

// removeFiles removes the segment files whose number satisfies the predicate.
func (x Index) removeFiles(match func(number uint64) bool) error {
	return eachFile(x.FS, x.Dir, func(account covey.AccountID, number uint64, f os.DirEntry) error {
		if number == 0 || account != x.Account || !match(number) {
			return nil
		}
		if err := x.FS.Remove(filepath.Join(x.Dir, f.Name())); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

// Remove removes the index, if there is one.
func (x Index) Remove() error {
	err := x.FS.Remove(x.catalogPath())
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, x.removeFiles(func(uint64) bool { return true }))
}

// RemoveAll durably removes every file in dir, which need not exist. No Update may be running.
func RemoveAll(fsys durable.FS, dir string) error {
	files, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	errs := []error{err}
	// Catalogs go first, because Find reports a catalog without its segments as corrupt.
	for _, catalogs := range []bool{true, false} {
		for _, f := range files {
			if (filepath.Ext(f.Name()) == catalogSuffix) != catalogs {
				continue
			}
			if err := fsys.Remove(filepath.Join(dir, f.Name())); !errors.Is(err, fs.ErrNotExist) {
				errs = append(errs, err)
			}
		}
	}
	return errors.Join(append(errs, fsys.SyncDir(dir))...)
}

// Size returns the total bytes of the segments written so far.
func (u *Update) Size() int64 { return u.c.size() }

// Keep drops all mailboxes from the index except those listed.
func (u *Update) Keep(boxes []Mailbox) {
	for id := range u.boxes {
		if !slices.Contains(boxes, id) {
			delete(u.boxes, id)
			u.changed = true
		}
	}
}

// Messages sets a mailbox's current UIDs, which must be ascending and disjoint, and drops all
// others. It returns the UIDs that need to be added.
func (u *Update) Messages(id Mailbox, uids []storage.UIDRange) (missing []storage.UIDRange) {
	indexed := u.boxes[id]
	kept := indexed[:0]
	for _, r := range uids {
		i, _ := slices.BinarySearchFunc(indexed, r.First, func(p uidRow, uid covey.UID) int { return cmp.Compare(p.uid, uid) })
		indexed = indexed[i:]
		next := uint64(r.First)
		for len(indexed) > 0 && indexed[0].uid <= r.Last {
			if p := indexed[0]; uint64(p.uid) > next {
				missing = append(missing, storage.UIDRange{First: covey.UID(next), Last: p.uid - 1})
			}
			next = uint64(indexed[0].uid) + 1
			kept = append(kept, indexed[0])
			indexed = indexed[1:]
		}
		if next <= uint64(r.Last) {
			missing = append(missing, storage.UIDRange{First: covey.UID(next), Last: r.Last})
		}
	}
	u.changed = u.changed || len(kept) != len(u.boxes[id])
	u.boxes[id] = kept
	return missing
}

// A Message is the input to Add.
type Message struct {
	Mailbox Mailbox
	UID     covey.UID
	Body    covey.BodyID
	Prefix  []byte // the recipient's header lines

	// Texts calls fn with each of the message's texts until fn returns false; see message.Summary
	// and visible.Texts.
	// It is not called if a copy of the message is already indexed. If it fails, the message stays
	// unindexed.
	Texts func(fn func(message.Region, []byte) bool) error
}

// Add indexes a message that Update.Messages reported as missing. It occasionally writes a segment,
// which can be slow.
func (u *Update) Add(m Message) error {
	key := messageKey{m.Body, checksum(m.Prefix)}
	row, ok, err := u.find(key)
	if err != nil {
		return err
	}
	if !ok {
		if row, ok = u.index(m); !ok {
			return nil
		}
		if row != 0 {
			u.fresh[key] = row
			u.added = append(u.added, key)
		}
	}
	list := u.boxes[m.Mailbox]
	i, found := slices.BinarySearchFunc(list, m.UID, func(p uidRow, uid covey.UID) int { return cmp.Compare(p.uid, uid) })
	if !found {
		u.boxes[m.Mailbox] = slices.Insert(list, i, uidRow{m.UID, row})
		u.changed = true
	}
	if u.b.full() {
		return u.write()
	}
	return nil
}

// find returns the row of a message that is already indexed.
func (u *Update) find(key messageKey) (uint32, bool, error) {
	if row, ok := u.fresh[key]; ok {
		return row, true, nil
	}
	if !u.keysLoaded {
		if err := u.loadKeys(); err != nil {
			return 0, false, err
		}
	}
	i, ok := slices.BinarySearchFunc(u.known, key, func(m knownMessage, key messageKey) int { return compareKeys(m.key, key) })
	if !ok {
		return 0, false, nil
	}
	return u.known[i].row, true, nil
}

func compareKeys(x, y messageKey) int {
	return cmp.Or(cmp.Compare(x.body, y.body), cmp.Compare(x.prefix, y.prefix))
}

// loadKeys reads the message keys of all segments.
func (u *Update) loadKeys() error {
	row := uint32(1)
	for _, info := range u.c.segments {
		s, err := u.open(info)
		if err != nil {
			return err
		}
		keys, err := s.messages()
		s.close()
		if err != nil {
			return err
		}
		for _, key := range keys {
			u.known = append(u.known, knownMessage{key, row})
			row++
		}
	}
	u.sortKnown()
	u.keysLoaded = true
	return nil
}

func (u *Update) sortKnown() {
	slices.SortFunc(u.known, func(x, y knownMessage) int { return compareKeys(x.key, y.key) })
}

func (u *Update) open(info segmentInfo) (*segment, error) {
	s, err := openSegment(u.x.FS, u.x.segmentPath(info.number))
	if errors.Is(err, fs.ErrNotExist) {
		err = covey.Errorf(covey.Corrupt, "text index: %w", err)
	}
	if err == nil && s.rows != info.rows {
		s.close()
		err = covey.Errorf(covey.Corrupt, "text index: expected %d messages in segment, found %d", info.rows, s.rows)
	}
	return s, err
}

// index adds the terms of a message and returns its row, or 0 if it has too many terms. It returns
// false if the message cannot be read.
func (u *Update) index(m Message) (row uint32, ok bool) {
	withinLimit := true
	err := m.Texts(func(at message.Region, text []byte) bool {
		withinLimit = u.b.add(text, at)
		return withinLimit
	})
	if err != nil || !withinLimit {
		u.b.rollBack()
		return 0, err == nil
	}
	return u.c.rows() + u.b.finish() + 1, true
}

// Commit writes all pending changes and records the given time as that of the last search.
func (u *Update) Commit(now time.Time) error {
	u.changed = u.changed || u.c.used != day(now)
	u.c.used = day(now)
	return u.write()
}

// write stores the added messages as a segment, performs any merges that are due, and replaces the
// catalog. Old segments are removed only after that.
func (u *Update) write() error {
	if u.b.rows > 0 {
		if err := u.newSegment(); err != nil {
			return err
		}
	}
	for {
		live := u.live()
		which := u.nextMerge(live)
		if len(which) == 0 {
			break
		}
		if err := u.merge(which, live); err != nil {
			return err
		}
	}
	if !u.changed {
		return nil
	}
	u.c.boxes = make(map[Mailbox][]byte, len(u.boxes))
	for id, list := range u.boxes {
		u.c.boxes[id] = appendUIDRows(nil, list)
	}
	if err := durable.WriteFile(u.x.FS, u.x.catalogPath(), u.c.encode(), 0o600); err != nil {
		return err
	}
	u.changed = false
	return u.removeOrphans()
}

// create creates the next segment file.
func (u *Update) create(rows uint32) (*writer, error) {
	u.c.next++
	u.changed = true
	return newWriter(u.x.FS, u.x.segmentPath(u.c.next), rows)
}

func (u *Update) newSegment() error {
	w, err := u.create(u.b.rows)
	if err != nil {
		return err
	}
	n := 0
	err = u.b.each(func(regions regionSet, term []byte, rows []uint32) error {
		if n++; n%1024 == 0 {
			if err := u.pause(); err != nil {
				return err
			}
		}
		return w.add(regions, term, rows)
	})
	if err := u.finish(w, u.added, err); err != nil {
		return err
	}
	for key, row := range u.fresh {
		u.known = append(u.known, knownMessage{key, row})
	}
	u.sortKnown()
	u.added = u.added[:0]
	clear(u.fresh)
	u.b.reset()
	return nil
}

// finish completes a segment, or deletes it if err is not nil.
func (u *Update) finish(w *writer, keys []messageKey, err error) error {
	size, werr := w.finish(keys)
	if err = errors.Join(err, werr); err != nil {
		return errors.Join(err, u.x.FS.Remove(u.x.segmentPath(u.c.next)))
	}
	u.c.segments = append(u.c.segments, segmentInfo{u.c.next, w.rows, size})
	return nil
}

// live returns the rows that are still in some mailbox.
func (u *Update) live() rowSet {
	set := newRowSet(u.c.rows())
	for _, list := range u.boxes {
		for _, p := range list {
			if p.row > 0 {
				set.add(p.row - 1)
			}
		}
	}
	return set
}

// nextMerge returns the segments to merge next: either a single segment in which at least half the
// messages are deleted, or a full set (see fanout) of similarly sized segments.
func (u *Update) nextMerge(live rowSet) []int {
	var sizes [12][]int
	first := uint32(0)
	for i, s := range u.c.segments {
		alive := uint32(0)
		for r := first; r < first+s.rows; r++ {
			if live.has(r) {
				alive++
			}
		}
		if first += s.rows; alive <= s.rows/2 {
			return []int{i}
		}
		n := (bits.Len32(s.rows/256) + 2) / 3
		if sizes[n] = append(sizes[n], i); len(sizes[n]) == fanout {
			return sizes[n]
		}
	}
	return nil
}

// merge replaces the given segments with one that holds their live rows.
func (u *Update) merge(which []int, live rowSet) error {
	var (
		to         = make([]uint32, u.c.rows()+1) // maps old rows to new ones, numbered as in uidRow
		sources    []*segment
		moved      [][]uint32
		keys       []messageKey
		kept       []segmentInfo
		row        uint32 // in the old numbering
		keptRows   uint32 // rows in the segments that are not merged
		mergedRows uint32
	)
	defer func() {
		for _, s := range sources {
			s.close()
		}
	}()
	for i, info := range u.c.segments {
		first := row + 1
		row += info.rows
		if !slices.Contains(which, i) {
			kept = append(kept, info)
			for r := first; r <= row; r++ {
				keptRows++
				to[r] = keptRows
			}
			continue
		}
		s, err := u.open(info)
		if err != nil {
			return err
		}
		sources = append(sources, s)
		all, err := s.messages()
		if err != nil {
			return err
		}
		for r := first; r <= row; r++ {
			if live.has(r - 1) {
				mergedRows++
				to[r] = mergedRows
				keys = append(keys, all[r-first])
			}
		}
		moved = append(moved, to[first:row+1])
	}
	u.c.segments, u.changed = kept, true
	if mergedRows > 0 {
		w, err := u.create(mergedRows)
		if err != nil {
			return err
		}
		if err := u.finish(w, keys, merge(w, sources, moved, u.pause)); err != nil {
			return err
		}
	}
	for _, part := range moved {
		for i := range part {
			if part[i] > 0 {
				part[i] += keptRows
			}
		}
	}
	for _, list := range u.boxes {
		for i := range list {
			list[i].row = to[list[i].row]
		}
	}
	for i := range u.known {
		u.known[i].row = to[u.known[i].row]
	}
	u.known = slices.DeleteFunc(u.known, func(m knownMessage) bool { return m.row == 0 })
	return nil
}
