package imapd

import (
	"fmt"
	"slices"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// Limits on the searches of a session that are kept up to date.
const (
	maxLive = 10
	// maxLiveSize is how many messages, or runs of messages, the results of all but the
	// first may have. Each takes 4 or 8 octets.
	maxLiveSize = 250_000
	// maxPlaced is how many new messages are put into their places in a sorted result one
	// by one. For more, all is sorted anew.
	maxPlaced = 32
)

// A liveSearch is a SEARCH or SORT with UPDATE: the client is told how its result changes
// (RFC 5267 section 4.3).
type liveSearch struct {
	tag   string
	uid   bool
	key   searchKey // without message numbers
	sort  []sortKey
	show  *fetchQuery        // of new messages; nil: nothing
	found []storage.UIDRange // in the order of the mailbox
	order []covey.UID        // the same as sorted; nil without sort
	since covey.ModSeq       // what changed later has not been looked at
	last  covey.UID          // messages above are new
}

// A place is where messages, which are in the order of the result, go into it or come from
// it, counted from 1; 0: in the order of the mailbox.
type place struct {
	at   int
	uids []storage.UIDRange
}

func (s *selection) following(tag string) bool {
	return slices.ContainsFunc(s.live, func(l *liveSearch) bool { return l.tag == tag })
}

// follow keeps a search up to date, or tells that it does not (RFC 5267 section 4.3.1).
func (s *session) follow(c *command, q *searchQuery, found []storage.UIDRange, since covey.ModSeq) {
	l := &liveSearch{
		tag: c.tag, uid: c.uid, key: q.fixed, sort: q.sort, show: q.options.show,
		found: uidset.Union(found), since: since, last: s.view.LastUID(),
	}
	if len(q.sort) > 0 {
		l.order = expand(found)
	}
	size := l.size()
	for _, other := range s.live {
		size += other.size()
	}
	if len(s.live) >= maxLive || len(s.live) > 0 && size > maxLiveSize {
		s.server.cfg.Metrics.Refused.WithLabelValues("update").Inc()
		s.noUpdate(c.tag, "Too many searches to update")
		return
	}
	s.live = append(s.live, l)
}

func (l *liveSearch) size() int { return len(l.found) + len(l.order) }

func (s *session) noUpdate(tag, why string) {
	s.respond("", no(imap.ResponseCode(appendQuoted([]byte("NOUPDATE "), tag)), why))
}

// expand returns the UIDs of ranges, one by one.
func expand(rs []storage.UIDRange) []covey.UID {
	uids := make([]covey.UID, 0, uidset.Count(rs))
	for _, r := range rs {
		for u := uint64(r.First); u <= uint64(r.Last); u++ {
			uids = append(uids, covey.UID(u))
		}
	}
	return uids
}

// fixed returns a key with UIDs for message numbers and $, which mean what they meant when
// the command came.
func (s *session) fixed(k *searchKey) searchKey {
	out := *k
	out.kids = make([]searchKey, len(k.kids))
	for i := range k.kids {
		out.kids[i] = s.fixed(&k.kids[i])
	}
	if k.op == opSeq || k.op == opUID && k.set.saved {
		out.op, out.set = opUID, numSet{}
		for _, r := range s.resolve(k.set, k.op == opUID) {
			out.set.ranges = append(out.set.ranges, imap.SeqRange{Start: uint32(r.First), Stop: uint32(r.Last)})
		}
	}
	return out
}

// cancelUpdate is RFC 5267 section 4.3.5.
func (s *session) cancelUpdate(c *command) error {
	var tags []string
	for c.sp(); c.err == nil; {
		if tags = append(tags, c.quoted()); !c.more() {
			break
		}
	}
	if err := c.end(); err != nil {
		return err
	}
	if err := s.selected(); err != nil {
		return err
	}
	for _, tag := range tags {
		if !s.following(tag) {
			return bad("No search with that tag is updated")
		}
	}
	s.live = slices.DeleteFunc(s.live, func(l *liveSearch) bool { return slices.Contains(tags, l.tag) })
	return nil
}

// tellLost tells which results have the messages that are expunged from s.pending[i] on,
// before the client is told that: their numbers must still be right (RFC 5267 section
// 4.3.4). Those that are expunged at once come with falling numbers, all of which are right
// before the first.
func (s *session) tellLost(i int) {
	ups := s.pending[i:]
	if len(s.live) == 0 || ups[0].Expunge == 0 || i > 0 && s.pending[i-1].Expunge > ups[0].Expunge {
		return
	}
	numbers := make(map[covey.UID]uint32)
	var gone []storage.UIDRange
	for k, u := range ups {
		if u.Expunge == 0 || k > 0 && u.Expunge >= ups[k-1].Expunge {
			break
		}
		numbers[u.UID] = u.Expunge
		gone = append(gone, storage.UIDRange{First: u.UID, Last: u.UID})
	}
	gone = uidset.Union(gone)
	for _, l := range s.live {
		places := l.remove(uidset.Intersect(l.found, gone))
		if !l.uid {
			for p := range places {
				uids := expand(places[p].uids)
				for n := range uids {
					uids[n] = covey.UID(numbers[uids[n]])
				}
				places[p].uids = runs(uids)
			}
		}
		s.tellPlaces(l, "REMOVEFROM", places)
	}
}

// updateLive tells how results have changed since they were told, but for messages that are
// expunged. A search for which that cannot be found out is updated no more.
func (s *session) updateLive() {
	if len(s.live) == 0 {
		return
	}
	now := s.view.Mailbox().HighestModSeq
	since := now
	for _, l := range s.live {
		since = min(since, l.since)
	}
	if since == now {
		return
	}
	changed, err := s.changedSince(since)
	s.live = slices.DeleteFunc(s.live, func(l *liveSearch) bool {
		err := err
		if err == nil {
			err = s.update(l, changed)
		}
		if err != nil {
			s.noUpdate(l.tag, s.explain("update", err).Text)
			return true
		}
		l.since, l.last = now, s.view.LastUID()
		return false
	})
}

// changedSince returns the messages of the view that are new or have other flags since.
func (s *session) changedSince(since covey.ModSeq) ([]storage.UIDRange, error) {
	ch, err := s.view.Since(since)
	if err != nil {
		return nil, err
	}
	changed := make([]storage.UIDRange, len(ch.Changed))
	for i := range ch.Changed {
		changed[i] = storage.UIDRange{First: ch.Changed[i].UID, Last: ch.Changed[i].UID}
	}
	return s.view.Within(uidset.Normalize(changed)), nil
}

// update tells how the result of a search has changed with some messages.
func (s *session) update(l *liveSearch, changed []storage.UIDRange) error {
	query, err := s.compile(&l.key)
	if err != nil {
		return err
	}
	now, err := s.evaluate(query, changed)
	if err != nil {
		return err
	}
	before := uidset.Intersect(l.found, changed)
	stay := uidset.Intersect(before, now)
	s.tellCalled(l, "REMOVEFROM", l.remove(storage.Subtract(before, stay)))
	added := storage.Subtract(now, stay)
	if len(added) == 0 {
		return nil
	}
	if l.show != nil {
		if err := s.show(uidset.Intersect(added, []storage.UIDRange{{First: l.last + 1, Last: s.view.LastUID()}}), l.show); err != nil {
			return err
		}
	}
	if len(l.sort) == 0 {
		l.found = uidset.Union(l.found, added)
		s.tellCalled(l, "ADDTO", []place{{uids: added}})
		return nil
	}
	return s.scan(func(c *scan) error { return s.insert(c, l, added) })
}

// remove takes messages out of the result, and returns where they were: the last ones
// first, so that each place is right when its turn comes.
func (l *liveSearch) remove(gone []storage.UIDRange) []place {
	if len(gone) == 0 {
		return nil
	}
	l.found = storage.Subtract(l.found, gone)
	if len(l.sort) == 0 {
		return []place{{uids: gone}}
	}
	places := l.places(gone)
	slices.Reverse(places)
	l.order = slices.DeleteFunc(l.order, func(u covey.UID) bool { return uidset.Contains(gone, u) })
	return places
}

// places returns where in the sorted result messages are.
func (l *liveSearch) places(some []storage.UIDRange) []place {
	var out []place
	for i := 0; i < len(l.order); i++ {
		start := i
		for i < len(l.order) && uidset.Contains(some, l.order[i]) {
			i++
		}
		if i > start {
			out = append(out, place{start + 1, runs(l.order[start:i])})
		}
	}
	return out
}

// insert puts new messages into a sorted result, and tells where they are.
func (s *session) insert(c *scan, l *liveSearch, added []storage.UIDRange) error {
	t, err := s.sortTable(c, added, l.sort)
	if err != nil {
		return err
	}
	if len(t.uids) > maxPlaced {
		if t, err = s.sortTable(c, uidset.Union(l.found, added), l.sort); err != nil {
			return err
		}
		there := runs(t.uids)
		s.tellCalled(l, "REMOVEFROM", l.remove(storage.Subtract(l.found, uidset.Intersect(l.found, there)))) // expunged, and not told yet
		l.order = t.order()
	} else if err := s.insertEach(c, l, t); err != nil {
		return err
	}
	added = uidset.Intersect(added, runs(t.uids))
	l.found = uidset.Union(l.found, added)
	s.tellCalled(l, "ADDTO", l.places(added))
	return nil
}

// insertEach puts the messages of a table into their places.
func (s *session) insertEach(c *scan, l *liveSearch, t *sortTable) error {
	for row, uid := range t.uids {
		low, high := 0, len(l.order)
		for low < high {
			middle := (low + high) / 2
			at, other := middle, new(sortTable)
			for ; at < high && len(other.uids) == 0; at++ { // one that is expunged, and not told yet, has no key
				var err error
				if other, err = s.sortTable(c, runs(l.order[at:at+1]), l.sort); err != nil {
					return err
				}
			}
			if len(other.uids) > 0 && t.compare(row, other, 0) > 0 {
				low = at
			} else {
				high = middle
			}
		}
		l.order = slices.Insert(l.order, low, uid)
	}
	return nil
}

// tellCalled is tellPlaces for messages of the view.
func (s *session) tellCalled(l *liveSearch, item string, places []place) {
	if !l.uid {
		for i := range places {
			places[i].uids = s.numbers(places[i].uids)
		}
	}
	s.tellPlaces(l, item, places)
}

// tellPlaces tells of messages that a result has gained or lost.
func (s *session) tellPlaces(l *liveSearch, item string, places []place) {
	if len(places) == 0 {
		return
	}
	s.buf = fmt.Appendf(s.buf, "* ESEARCH (TAG %s)", appendQuoted(nil, l.tag))
	if l.uid {
		s.buf = append(s.buf, " UID"...)
	}
	sep := fmt.Sprintf(" %s (", item)
	for _, p := range places {
		s.buf = appendNumber(append(s.buf, sep...), uint32(p.at))
		s.buf = appendRanges(append(s.buf, ' '), p.uids)
		sep = " "
	}
	s.line(")")
}
