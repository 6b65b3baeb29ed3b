package backup

import (
	"context"
	"math"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A blobSet is a set of blobs, at about one bit for each.
type blobSet map[packID]*packUse

// A packUse holds the blobs of one pack in a blobSet.
type packUse struct {
	bits  []uint64
	bytes int64
}

func (u *packUse) has(n uint32) bool {
	return u != nil && int(n/64) < len(u.bits) && u.bits[n/64]&(1<<(n%64)) != 0
}

func (s blobSet) has(r ref) bool { return s[r.pack].has(r.n) }

func (s blobSet) add(r ref) {
	u := s[r.pack]
	if u == nil {
		u = new(packUse)
		s[r.pack] = u
	}
	if u.has(r.n) {
		return
	}
	if missing := int(r.n/64) + 1 - len(u.bits); missing > 0 {
		u.bits = append(u.bits, make([]uint64, missing)...)
	}
	u.bits[r.n/64] |= 1 << (r.n % 64)
	u.bytes += int64(r.size)
}

// A scope says whose data a blob holds.
type scope struct {
	part        string          // set if it is not in the folders or records of an account
	shard       covey.ShardID   // 0 for any shard
	first, last covey.AccountID // 0 for no account
}

const (
	partDirectory = "the directory"
	partOutgoing  = "the outbound queue"
	partQueued    = "the delivery queue"
)

func accountScope(part string, id covey.AccountID) scope {
	return scope{part: part, first: id, last: id}
}

// A visit is a use of a list or a body.
type visit struct {
	blobs    []ref
	scope    scope
	messages int64 // that cannot be restored without it
	err      error // set for a list that is damaged
}

// A walker visits everything that manifests refer to. Runs share most of their lists, so it skips
// the lists that it has seen, unless something in or below them was of interest.
type walker struct {
	packs *packReader
	visit func(visit) (interesting bool)

	done        blobSet
	interesting int
}

func newWalker(r *Repository, fn func(visit) bool) *walker {
	return &walker{packs: newPackReader(r, r.sizes.cache), visit: fn, done: blobSet{}}
}

func (w *walker) report(v visit) {
	if w.visit(v) || v.err != nil {
		w.interesting++
	}
}

// walkList visits a list, and calls below to visit what the list refers to.
func walkList[T any](ctx context.Context, w *walker, v visit, decode func([]byte) (T, error), below func(T) error) error {
	if w.done.has(v.blobs[0]) {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	before := w.interesting
	list, err := readList(ctx, w.packs, v.blobs[0], decode)
	if v.err = err; err != nil && !isDamage(err) {
		return err
	}
	if w.report(v); err != nil {
		return nil
	}
	if err = below(list); err == nil && w.interesting == before {
		w.done.add(v.blobs[0])
	}
	return err
}

func listVisit(at ref, s scope, messages int64) visit {
	return visit{blobs: []ref{at}, scope: s, messages: messages}
}

// leaves visits lists that refer to nothing, without reading them.
func (w *walker) leaves(chunks []chunk, s scope) {
	for _, c := range chunks {
		w.report(listVisit(c.list, s, 0))
	}
}

func (w *walker) manifest(ctx context.Context, m *manifest) error {
	err := walkList(ctx, w, listVisit(m.directory, scope{part: partDirectory}, 0), decodeChunks, func(chunks []chunk) error {
		w.leaves(chunks, scope{part: partDirectory})
		return nil
	})
	for i := 0; i < len(m.shards) && err == nil; i++ {
		id := covey.ShardID(i + 1)
		err = walkList(ctx, w, listVisit(m.shards[i], scope{shard: id, first: 1, last: math.MaxUint64}, 0), decodeShard, func(s shardIndex) error {
			return w.shard(ctx, id, s)
		})
	}
	return err
}

func (w *walker) shard(ctx context.Context, id covey.ShardID, s shardIndex) error {
	if err := w.queue(ctx, s.outgoing, partOutgoing); err != nil {
		return err
	}
	if err := w.queue(ctx, s.queued, partQueued); err != nil {
		return err
	}
	return forEach(func(p tablePage) error {
		v := listVisit(p.list, scope{shard: id, first: p.first, last: p.last}, p.messages)
		return walkList(ctx, w, v, decodeEntries, forEach(func(e accountEntry) error { return w.account(ctx, e) }))
	})(s.table)
}

func (w *walker) queue(ctx context.Context, chunks []chunk, part string) error {
	return forEach(func(c chunk) error {
		return walkList(ctx, w, listVisit(c.list, scope{part: part}, 0), decodeQueue, forEach(func(q queueEntry) error {
			w.report(visit{blobs: q.body.pieces, scope: scope{part: part}, messages: 1})
			for _, id := range q.accounts {
				w.report(visit{blobs: q.body.pieces, scope: accountScope(part, id)})
			}
			return nil
		}))
	})(chunks)
}

func (w *walker) account(ctx context.Context, e accountEntry) error {
	s := accountScope("", e.id)
	walkPage := func(p page, weight int64) error {
		return walkList(ctx, w, listVisit(p.list, s, weight*p.messages), decodeMessages, func(list []Message) error {
			for i := range list {
				w.report(visit{blobs: list[i].Body.pieces, scope: s, messages: weight})
			}
			return nil
		})
	}
	return walkList(ctx, w, listVisit(e.list, s, e.messages), decodeAccount, func(a accountList) error {
		w.leaves(a.records, s)
		return forEach(func(f folder) error {
			weight := int64(1)
			if f.Use == storage.Collection { // objects do not count as messages
				weight = 0
			}
			return forEach(func(p page) error { return walkPage(p, weight) })(f.pages)
		})(a.folders)
	})
}

// findNeeded returns the blobs that the manifests refer to, and the errors of the damaged lists by
// pack. What those lists refer to is unknown.
func (r *Repository) findNeeded(ctx context.Context, manifests []*manifest, progress progressFunc) (blobSet, map[packID]error, error) {
	needed, damaged := blobSet{}, map[packID]error{}
	w := newWalker(r, func(v visit) bool {
		for _, at := range v.blobs {
			needed.add(at)
		}
		if v.err != nil {
			damaged[v.blobs[0].pack] = v.err
		}
		return false
	})
	for i, m := range manifests {
		notify(progress, Progress{Phase: "reading lists", Done: i, Total: len(manifests)})
		if m.Err != nil {
			continue
		}
		if err := w.manifest(ctx, m); err != nil {
			return nil, nil, err
		}
	}
	return needed, damaged, nil
}
