package webmail

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

const (
	maxIndexLength  = 250_000 // messages of one folder; those with lower UIDs are left out
	maxIndexEntries = 500_000 // in the cache, which makes 16 MB
	maxIndexes      = 1024    // in the cache

	indexMemory = 64 // bytes per message while an index is extended, which copies it
)

// A listIndex holds what sorting by sender or the Attachments filter needs from the summaries of a
// folder's messages, which are slow to read and never change. It is sorted by UID and immutable.
type listIndex []indexEntry

type indexEntry struct {
	uid     covey.UID
	matches bool
	name    nameKey
}

// A nameKey is the start of a name in the form that it is sorted by: "Émile" becomes "emile".
type nameKey [27]byte

func (x listIndex) find(uid covey.UID) (indexEntry, bool) {
	i, ok := slices.BinarySearchFunc(x, uid, func(e indexEntry, uid covey.UID) int { return cmp.Compare(e.uid, uid) })
	if !ok {
		return indexEntry{}, false
	}
	return x[i], true
}

// An indexKind says which fields of its entries a listIndex sets.
type indexKind uint8

const (
	attachmentIndex indexKind = iota // matches
	senderIndex                      // name
	recipientIndex                   // name
)

type indexKey struct {
	shard       covey.ShardID
	box         covey.MailboxID
	uidValidity uint32
	kind        indexKind
}

// A listIndexCache holds the indexes of recently listed folders. The zero value is ready to use.
type listIndexCache struct {
	mu      sync.Mutex // guards the following fields
	indexes *recent.Map[indexKey, listIndex]
	entries int // an upper bound on their total length
}

func (c *listIndexCache) load(key indexKey) listIndex {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.indexes == nil {
		return nil
	}
	index, _ := c.indexes.Load(key)
	return index
}

// store evicts all other indexes if the cache would be too large.
func (c *listIndexCache) store(key indexKey, index listIndex) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.indexes == nil {
		c.indexes = recent.New[indexKey, listIndex](maxIndexes)
	}
	previous, _ := c.indexes.Load(key)
	c.entries += len(index) - len(previous)
	if c.entries > maxIndexEntries {
		c.indexes.Clear()
		c.entries = len(index)
	}
	c.indexes.Store(key, index)
}

// An indexer builds the indexes of one folder for a request.
type indexer struct {
	v        *request
	view     *mailbox.View
	deadline time.Time
}

// index returns an index that covers uids, unless time runs out or the folder is too large. The newest
// messages are read first, and the next request continues where this one stopped.
func (x indexer) index(kind indexKind, uids []storage.UIDRange) (listIndex, error) {
	box := x.view.Mailbox()
	key := indexKey{x.v.mail.Shard(), box.ID, box.UIDValidity, kind}
	index := x.v.s.listIndexes.load(key)
	var known []storage.UIDRange
	for _, e := range index {
		known = uidset.Append(known, e.uid)
	}
	oldest := x.view.UID(x.view.Len() - min(x.view.Len(), maxIndexLength) + 1)
	wanted := uidset.Intersect(uids, uidset.From(oldest))
	missing := storage.Subtract(wanted, uidset.Intersect(known, wanted)) // Subtract takes only a subset
	if len(missing) == 0 {
		return index, nil
	}
	added, err := x.read(kind, missing)
	if err != nil {
		return nil, err
	}
	index = slices.DeleteFunc(slices.Concat(index, added), func(e indexEntry) bool { return e.uid < oldest || x.view.Seq(e.uid) == 0 })
	slices.SortFunc(index, func(a, b indexEntry) int { return cmp.Compare(a.uid, b.uid) })
	x.v.s.listIndexes.store(key, index)
	return index, nil
}

// read returns the entries of those messages that it can read before the deadline.
func (x indexer) read(kind indexKind, uids []storage.UIDRange) (listIndex, error) {
	ctx, box := x.v.r.Context(), x.view.Mailbox()
	match := search.And()
	if kind == attachmentIndex {
		q, err := searchHandler{x.v}.parse("has:attachment")
		if err != nil {
			return nil, err
		}
		match = q.match
	}
	held := indexMemory * int64(min(x.view.Len(), maxIndexLength))
	if err := x.v.reserve(held); err != nil {
		return nil, err
	}
	s := search.New(search.Config{
		Query: match, Account: x.v.mail, Limiter: x.v.s.cfg.Searches, Among: map[covey.MailboxID][]storage.UIDRange{box.ID: uids},
		Reserve: func(n int64) error { return x.v.reserve(held + n) }, MessageMemory: structureMemory, OmitPrefix: true,
	})
	defer s.Close()
	if err := s.Collect(ctx, []string{box.Name}); err != nil {
		return nil, err
	}
	if s.Views[0].Mailbox().ID != box.ID {
		return nil, covey.Errorf(covey.Conflict, "the folder was replaced by another with the same name")
	}
	entries := make(listIndex, 0, uidset.Count(uids))
	var matches, unexamined []storage.UIDRange
	options := search.FindOptions{Budget: time.Until(x.deadline), Messages: kind != attachmentIndex}
	n, err := s.Find(ctx, s.Candidates, options, func(c search.Candidate, m *storage.Message) bool {
		entries = append(entries, indexEntry{uid: c.UID, matches: true, name: nameKeyOf(kind, m.Summary)})
		matches = uidset.Append(matches, c.UID)
		return true
	})
	if err != nil {
		return nil, err
	}
	for _, c := range s.Candidates[n:] {
		unexamined = uidset.Append(unexamined, c.UID)
	}
	for _, r := range storage.Subtract(uids, uidset.Union(matches, unexamined)) {
		for i := range r.Last - r.First + 1 {
			entries = append(entries, indexEntry{uid: r.First + i})
		}
	}
	return entries, nil
}

// nameKeyOf returns the key of the first name in a message's row. Leading punctuation is ignored,
// because lists write names such as "'Pat Doe' via Growers". "Doe, Jo" is sorted as "Jo Doe", because
// a row with several authors shows "Jo".
func nameKeyOf(kind indexKind, summary []byte) (key nameKey) {
	if kind == attachmentIndex {
		return key
	}
	header, err := message.BorrowEnvelope(summary)
	if err != nil {
		return key
	}
	names := header.From
	if kind == recipientIndex {
		names = slices.Concat(header.To, header.Cc, header.Bcc)
	}
	if len(names) > 0 {
		name := displayName(&names[0])
		if last, rest, found := strings.Cut(name, ", "); found && strings.HasPrefix(rest, givenName(name)) {
			name = rest + " " + last
		}
		copy(key[:], strings.TrimLeftFunc(textclean.Fold(name), unicode.IsPunct))
	}
	return key
}
