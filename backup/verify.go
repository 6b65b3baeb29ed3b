package backup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// damagedPrefix is where Verify lists the damaged packs for the next run. Only the names matter, so
// a forged one can do no more than make a run store mail again.
const damagedPrefix = "damaged/"

// VerifyOptions are the options of Repository.Verify.
type VerifyOptions struct {
	Run string // the ID of one run; empty for all

	// Quick reads the lists, but checks only the sizes of the packs of bodies. A Sample overrides it.
	// Both also read the packs that are already known to be damaged.
	Quick  bool
	Sample *Sample

	// Latest is the ID of the latest run that the caller knows to have been written, if any. It
	// reveals a repository that has been replaced with an older copy.
	Latest string

	LowMemory bool // as in RunOptions
	Progress  func(Progress)
}

// A Report is the result of Repository.Verify.
type Report struct {
	Runs     int   // without those that are too new, which are in Warnings
	Objects  int   // copies of packs that were checked
	Bytes    int64 // bytes of packs that were checked
	Problems []Problem
	Warnings []string
	Unmarked bool   // the damage could not be noted in the repository, so a partial check can miss it
	Next     uint64 // see Sample.From
}

// A Problem is a missing or corrupt object.
type Problem struct {
	Object string
	Reason string // follows "is": "missing", "truncated", "corrupt: ..."

	// Redundant is set if nothing is lost, because the data has another copy or is not needed.
	Redundant bool

	Accounts []string // addresses of the accounts that use the damaged part; id:N for an unknown one
	Other    []string // what else uses it: the directory or a queue
	Messages int64    // messages that cannot be restored, in the run that has the most
	Runs     []string // IDs of the runs that use the damaged part
}

// A damagedCopy is what is wrong with one copy of a pack.
type damagedCopy struct {
	Problem
	intact   []uint64 // bit set of the blobs that can be read
	scopes   map[scope]bool
	accounts map[string]bool
	messages int64 // in the current run
}

func (d *damagedCopy) lacks(n uint32) bool { return !(&packUse{bits: d.intact}).has(n) }

// Verify reads and authenticates everything that the runs need. It returns an error only if it could
// not finish. If it finds damaged packs, it notes them in the repository, and the next run stores
// their mail again. It takes no lock.
func (r *Repository) Verify(ctx context.Context, opts VerifyOptions) (*Report, error) {
	if opts.LowMemory {
		small := *r
		small.sizes = r.sizes.lowMemory()
		r = &small
	}
	for attempt := 1; ; attempt++ {
		runs, err := r.selectRuns(ctx, opts.Run)
		if err != nil {
			return nil, err
		}
		v := &verifier{repo: r, opts: opts, damage: map[packID][]*damagedCopy{}, report: Report{Runs: len(runs)}}
		if err := v.check(ctx, runs); err != nil {
			return nil, err
		}
		if len(v.damage) == 0 {
			return &v.report, nil
		}
		// What a concurrent prune has removed is not damage.
		ids, err := r.manifestIDs(ctx, runsPrefix)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(runs, func(m *manifest) bool { _, ok := slices.BinarySearch(ids, m.ID); return !ok }) {
			return &v.report, v.explain(ctx, runs)
		}
		if attempt == 3 {
			return nil, covey.Errorf(covey.Conflict, "runs were pruned while they were being verified; verify only the latest run, or pause the schedule")
		}
	}
}

func (r *Repository) selectRuns(ctx context.Context, id string) ([]*manifest, error) {
	if id == "" {
		return r.manifests(ctx, runsPrefix)
	}
	reader, err := r.OpenRunID(ctx, id)
	if err != nil {
		return nil, err
	}
	return []*manifest{reader.m}, nil
}

type verifier struct {
	repo *Repository
	opts VerifyOptions

	mu     sync.Mutex
	damage map[packID][]*damagedCopy
	report Report
}

// check finds the damaged objects.
func (v *verifier) check(ctx context.Context, runs []*manifest) error {
	if _, err := v.repo.getConfig(ctx); isDamage(err) {
		v.report.Problems = append(v.report.Problems, Problem{Object: configName, Reason: damageReason(err), Redundant: true})
	}
	for _, m := range runs {
		if m.TooNew() {
			v.report.Runs--
			v.report.Warnings = append(v.report.Warnings, fmt.Sprintf("run %s was not checked, because it %v", m.ID, errTooNew))
		} else if m.Err != nil {
			v.report.Problems = append(v.report.Problems, Problem{Object: m.object, Reason: errAltered.Error(), Other: []string{"the whole run"}, Runs: []string{m.ID}})
		} else if m.degraded {
			v.report.Problems = append(v.report.Problems, Problem{Object: m.object, Reason: errAltered.Error(), Redundant: true, Runs: []string{m.ID}})
		}
	}
	if v.opts.Run == "" {
		missing, err := v.repo.missingRuns(ctx, v.opts.Latest)
		if err != nil {
			return err
		}
		for _, id := range missing {
			v.report.Problems = append(v.report.Problems, Problem{Object: runsPrefix + id, Reason: damageReason(covey.NotFound), Other: []string{"the whole run"}, Runs: []string{id}})
		}
	}
	needed, badLists, err := v.repo.findNeeded(ctx, runs, v.opts.Progress)
	if err != nil {
		return err
	}
	packs, done := slices.Sorted(maps.Keys(needed)), 0
	mustRead, err := v.choosePacks(ctx, packs)
	if err != nil {
		return err
	}
	err = inParallel(len(packs), min(v.repo.sizes.workers+1, 3), func(i int) error {
		id := packs[i]
		read, err := mustRead(id)
		if err != nil {
			return err
		}
		for _, object := range id.objects() {
			if read || badLists[id] != nil {
				if err := v.checkCopy(ctx, id, object, needed[id]); err != nil {
					return err
				}
			}
		}
		v.mu.Lock()
		defer v.mu.Unlock()
		v.report.Objects, done = v.report.Objects+len(id.objects()), done+1
		notify(v.opts.Progress, Progress{Phase: "reading packs", Done: done, Total: len(packs), Bytes: v.report.Bytes})
		return nil
	})
	for id, cause := range badLists {
		if v.damage[id] == nil { // authentic, but malformed
			for _, object := range id.objects() {
				v.damage[id] = append(v.damage[id], &damagedCopy{Problem: Problem{Object: object, Reason: damageReason(cause)}})
			}
		}
	}
	return err
}

// choosePacks returns a function that reports whether a pack has to be read.
func (v *verifier) choosePacks(ctx context.Context, packs []packID) (func(packID) (bool, error), error) {
	if !v.opts.Quick && v.opts.Sample == nil {
		return func(packID) (bool, error) { return true, nil }, nil
	}
	c, err := v.repo.newDamageCheck(ctx)
	if err != nil {
		return nil, err
	}
	chosen, checkSizes := packID.isList, true
	if v.opts.Sample != nil {
		var sample map[packID]bool
		sample, v.report.Next = v.opts.Sample.choose(packs, c.listing)
		chosen, checkSizes = func(id packID) bool { return sample[id] }, c.changed
	}
	return func(id packID) (bool, error) {
		if read := chosen(id) || c.noted[id]; read || !checkSizes {
			return read, nil
		}
		return v.repo.wrongSize(ctx, c.listing, id)
	}, nil
}

// listPacks returns the sizes of all objects in the directories of packs.
func (r *Repository) listPacks(ctx context.Context) (packListing, error) {
	sizes := packListing{}
	for _, prefix := range []string{"packs/", "lists/"} {
		if err := r.store.List(ctx, prefix, func(o Object) error { sizes[o.Name] = o.Size; return nil }); err != nil {
			return nil, fmt.Errorf("list %s: %w", r.store, err)
		}
	}
	return sizes, nil
}

// readPack calls fn for each intact block of one copy of a pack. The damage is the first thing that
// is wrong with any of the copy's bytes.
func (r *Repository) readPack(ctx context.Context, id packID, object string, fn func(sealed []byte, b *block)) (size int, damage, err error) {
	data, err := r.store.Get(ctx, object, 0, maxPack)
	if isDamage(err) {
		return 0, err, nil
	} else if err != nil {
		return 0, nil, objectError(object, err)
	}
	frames, ok := parseIndex(data)
	if !ok {
		frames, damage = scanFrames(data), covey.Errorf(covey.Corrupt, "invalid index")
	} else if frames[len(frames)-1].end() < int64(len(data)) {
		damage = covey.Errorf(covey.Corrupt, "extra data at the end")
	}
	for _, f := range frames {
		b, err := r.key.openBlock(id, f, data, 0)
		if err != nil {
			damage = cmp.Or(damage, err)
			continue
		}
		if header, _ := parseFrame(data[f.offset:], f.offset); header != f {
			damage = cmp.Or(damage, errMalformedBlock)
		}
		fn(data[f.offset:f.end()], b)
	}
	return len(data), damage, nil
}

func (v *verifier) checkCopy(ctx context.Context, id packID, object string, needed *packUse) error {
	intact := blobSet{id: new(packUse)}
	size, damage, err := v.repo.readPack(ctx, id, object, func(_ []byte, b *block) { intact.addBlock(id, b) })
	if err != nil {
		return err
	}
	d := &damagedCopy{Problem: Problem{Object: object}, intact: intact[id].bits}
	for i, word := range needed.bits {
		if word != 0 && (i >= len(d.intact) || word&^d.intact[i] != 0) {
			damage = cmp.Or(damage, errPruned)
		}
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.report.Bytes += int64(size); damage != nil {
		d.Reason, v.damage[id] = damageReason(damage), append(v.damage[id], d)
	}
	return nil
}

// explain finds out whom the damage affects, and notes it for the next run.
func (v *verifier) explain(ctx context.Context, runs []*manifest) error {
	var all []*damagedCopy
	var noteErr error
	for id, copies := range v.damage {
		for _, d := range copies {
			d.Redundant, d.scopes, d.accounts = true, map[scope]bool{}, map[string]bool{}
		}
		all = append(all, copies...)
		if noteErr == nil {
			noteErr = v.repo.noteDamage(ctx, id)
		}
	}
	if noteErr != nil {
		v.report.Unmarked = true
		v.report.Warnings = append(v.report.Warnings, fmt.Sprintf("the damage could not be noted in the repository, so the next run will not repair it: %v", noteErr))
	}
	var current *manifest
	unnamed := map[*damagedCopy][]scope{}
	w := newWalker(v.repo, func(use visit) bool { return v.attribute(use, current.ID, unnamed) })
	for i, m := range slices.Backward(runs) {
		notify(v.opts.Progress, Progress{Phase: "finding the affected accounts", Done: len(runs) - 1 - i, Total: len(runs), Bytes: v.report.Bytes})
		if current = m; m.Err != nil {
			continue
		}
		if err := w.manifest(ctx, m); err != nil {
			return err
		}
		if err := nameAccounts(ctx, &Reader{m, w.packs}, unnamed); err != nil {
			return err
		}
		clear(unnamed)
		for _, d := range all {
			d.Messages, d.messages = max(d.Messages, d.messages), 0
		}
	}
	for _, d := range all {
		d.Accounts = slices.Sorted(maps.Keys(d.accounts))
		slices.Sort(d.Other)
		slices.Reverse(d.Runs)
		v.report.Problems = append(v.report.Problems, d.Problem)
	}
	slices.SortFunc(v.report.Problems, func(a, b Problem) int { return strings.Compare(a.Object, b.Object) })
	return nil
}

// attribute records a use of blobs with the damaged copies that lack them, and reports whether there
// are any. It adds the scopes that are new to a copy to unnamed.
func (v *verifier) attribute(use visit, run string, unnamed map[*damagedCopy][]scope) bool {
	var counted []*damagedCopy
	for _, at := range use.blobs {
		var lacking []*damagedCopy
		for _, d := range v.damage[at.pack] {
			if d.lacks(at.n) {
				lacking = append(lacking, d)
			}
		}
		for _, d := range lacking {
			if slices.Contains(counted, d) {
				continue
			}
			if counted = append(counted, d); len(lacking) == len(at.pack.objects()) {
				d.Redundant, d.messages = false, d.messages+use.messages
			}
			if len(d.Runs) == 0 || d.Runs[len(d.Runs)-1] != run {
				d.Runs = append(d.Runs, run)
			}
			if use.scope.part != "" && !slices.Contains(d.Other, use.scope.part) {
				d.Other = append(d.Other, use.scope.part)
			}
			if use.scope.first != 0 && !d.scopes[use.scope] {
				d.scopes[use.scope], unnamed[d] = true, append(unnamed[d], use.scope)
			}
		}
	}
	return len(counted) > 0
}

// nameAccounts adds the addresses of the accounts in each scope to its copy.
func nameAccounts(ctx context.Context, r *Reader, unnamed map[*damagedCopy][]scope) error {
	type span struct {
		scope
		copy *damagedCopy
	}
	single := map[covey.AccountID][]*damagedCopy{}
	var spans []span
	for d, scopes := range unnamed {
		for _, s := range scopes {
			if s.first == s.last {
				single[s.first] = append(single[s.first], d)
			} else {
				spans = append(spans, span{s, d})
			}
		}
	}
	if len(single)+len(spans) == 0 {
		return nil
	}
	// Accounts come in ID order, so only the spans that have begun and not ended need a look.
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.first, b.first) })
	var open []span
	err := r.eachAccount(ctx, func(a *directory.DumpedAccount) {
		for len(spans) > 0 && spans[0].first <= a.ID {
			open, spans = append(open, spans[0]), spans[1:]
		}
		open = slices.DeleteFunc(open, func(s span) bool { return s.last < a.ID })
		for _, s := range open {
			if s.shard == a.Shard {
				s.copy.accounts[a.Address.String()] = true
			}
		}
		for _, d := range single[a.ID] {
			d.accounts[a.Address.String()] = true
		}
		delete(single, a.ID)
	})
	for id, copies := range single {
		for _, d := range copies {
			d.accounts[idName(id)] = true
		}
	}
	if !isDamage(err) {
		return err
	}
	// The directory is damaged too, so some accounts of these shards cannot be named.
	for d, scopes := range unnamed {
		for _, s := range scopes {
			if part := fmt.Sprintf("accounts of shard %d", s.shard); s.first != s.last && !slices.Contains(d.Other, part) {
				d.Other = append(d.Other, part)
			}
		}
	}
	return nil
}

// damagedPacks returns the packs that have been found corrupt or missing.
func (r *Repository) damagedPacks(ctx context.Context) (map[packID]bool, error) {
	packs := map[packID]bool{}
	err := r.store.List(ctx, damagedPrefix, func(o Object) error {
		if id, err := strconv.ParseUint(strings.TrimPrefix(o.Name, damagedPrefix), 16, 64); err == nil {
			packs[packID(id)] = true
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", r.store, err)
	}
	return packs, nil
}
