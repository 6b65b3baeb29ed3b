package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/covey-mail/covey"
)

const (
	// A pack is rewritten once this much of it is unused, in percent.
	maxUnusedPercent = 20

	// checkpointLifetime is how long an interrupted run can be continued.
	checkpointLifetime = 7 * day

	// usageName is a cache of the packs' plain sizes, which saves Prune a request for each pack.
	usageName = "cache/pack-sizes"
)

// PruneOptions are the options of Repository.Prune.
type PruneOptions struct {
	Cluster  covey.ClusterID // only this cluster's runs are removed
	Keep     Retention
	DryRun   bool // change nothing
	Thorough bool // rewrite every pack that has any unused data, so that no deleted mail remains

	// Remove lists the IDs of further runs to remove, as if they had expired.
	Remove []string

	// Force continues although a kept run is damaged. Whatever only its unreadable lists refer to
	// is deleted, as are unreadable run files.
	Force bool

	LowMemory bool   // as in RunOptions
	Holder    string // as in RunOptions
	Progress  func(Progress)
}

// A PruneResult describes what Repository.Prune has done, or would do.
type PruneResult struct {
	Removed   []string // IDs of runs
	Spared    string   // the ID of an expired run that was kept because all later ones are damaged or incomplete
	Protected []string // IDs of expired runs that were kept because they are being restored
	Kept      int      // runs, including those of other clusters
	Foreign   int      // runs of other clusters
	Deleted   int      // objects other than runs
	Rewritten int      // packs
	Freed     int64    // bytes; an estimate in a dry run
}

// Prune removes the runs that the retention policy does not keep, and then the data that no
// remaining run needs. It never removes the newest intact run or a protected one (see
// Reader.Protect), and is safe to interrupt. It returns covey.InUse if a run or another prune is in
// progress. The result is valid even if there is an error.
func (r *Repository) Prune(ctx context.Context, opts PruneOptions) (*PruneResult, error) {
	if opts.LowMemory {
		small := *r
		small.sizes = r.sizes.lowMemory()
		r = &small
	}
	p := &pruner{repo: r, opts: opts}
	if opts.DryRun {
		return &p.result, p.prune(ctx)
	}
	return &p.result, r.withLock(ctx, "prune", opts.Holder, func(ctx context.Context, l *lock) error {
		p.lock = l
		return p.prune(ctx)
	})
}

type pruner struct {
	repo    *Repository
	opts    PruneOptions
	lock    *lock
	encoder *zstd.Encoder
	result  PruneResult
}

func (p *pruner) prune(ctx context.Context) error {
	plan, err := p.plan(ctx)
	if err != nil {
		return err
	}
	if _, err := p.keepProtected(ctx, plan); err != nil {
		return err
	}
	p.spareComplete(plan)
	needed, badLists, err := p.repo.findNeeded(ctx, plan.kept, p.opts.Progress)
	if err != nil {
		return err
	}
	// The damage may be temporary, like a volume that is partly mounted or a copy in progress.
	damage := slices.Collect(maps.Values(badLists))
	for _, m := range plan.kept {
		if m.Err != nil {
			damage = append(damage, m.Err)
		}
	}
	if len(damage) > 0 && !p.opts.Force {
		return covey.Errorf(covey.Corrupt, "nothing was removed, because it is not known what a damaged run needs: %v; restore that file, or prune with --force", damage[0])
	}
	check, err := p.repo.newDamageCheck(ctx)
	if err != nil {
		return err
	}
	for id := range needed {
		check.changed = check.changed || check.listing.lacks(id) && !check.noted[id]
	}
	if len(damage) > 0 || len(check.noted) > 0 || check.changed {
		if err := p.spareIntact(ctx, plan, check); err != nil {
			return err
		}
	}
	// Manifests go first, so that an interruption leaves only garbage.
	if err := p.removeManifests(ctx, plan.expired); err != nil {
		return err
	}
	reinstated, err := p.reinstate(ctx, plan)
	if err == nil && (reinstated || p.result.Spared != "") {
		needed, _, err = p.repo.findNeeded(ctx, plan.kept, p.opts.Progress)
	}
	if err != nil {
		return err
	}
	if err := p.deleteUnused(ctx, maps.Clone(check.listing), needed); err != nil {
		return err
	}
	if !p.opts.DryRun {
		maps.DeleteFunc(check.listing, func(name string, _ int64) bool { id, _ := packOf(name); return needed[id] == nil })
		// Without the notes, the checksum would hide the damaged packs from the next run.
		if check.changed {
			if _, err := p.repo.noteMissing(ctx, needed, check.listing, check.noted); err != nil {
				return err
			}
		}
		defer p.repo.savePackSum(ctx, check.listing) // with the sizes of the rewritten packs
	}
	return p.rewriteSparse(ctx, check.listing, needed)
}

// A prunePlan divides the runs and checkpoints into those that are kept and those that have expired.
type prunePlan struct {
	kept, expired []*manifest
	own           []*manifest // the cluster's runs, newest first, except those dated in the future
}

// spareIntact keeps the cluster's newest intact run, even if it has expired.
func (p *pruner) spareIntact(ctx context.Context, plan *prunePlan, check *damageCheck) error {
	for _, m := range plan.own {
		if damaged, err := check.isDamaged(ctx, m); err != nil {
			return err
		} else if damaged {
			continue
		}
		p.spare(plan, m)
		break
	}
	return nil
}

// spareComplete keeps the newest run that could read all mail. It may have the only copy of what the
// later runs lack.
func (p *pruner) spareComplete(plan *prunePlan) {
	i := slices.IndexFunc(plan.own, func(m *manifest) bool { return m.Unreadable == 0 })
	if i >= 0 && !slices.Contains(p.opts.Remove, plan.own[i].ID) {
		p.spare(plan, plan.own[i])
	}
}

func (p *pruner) spare(plan *prunePlan, m *manifest) {
	if i := slices.Index(plan.expired, m); i >= 0 {
		plan.kept, plan.expired = append(plan.kept, m), slices.Delete(plan.expired, i, i+1)
		p.result.Spared, p.result.Kept = m.ID, p.result.Kept+1
	}
}

func (p *pruner) removeManifests(ctx context.Context, expired []*manifest) error {
	var objects []string
	for _, m := range expired {
		if objects = append(objects, m.object); strings.HasPrefix(m.object, runsPrefix) {
			p.result.Removed = append(p.result.Removed, m.ID)
		} else {
			p.result.Deleted++
		}
	}
	slices.Sort(p.result.Removed)
	if !p.opts.DryRun {
		if err := p.repo.forgetRuns(ctx, slices.Concat(p.result.Removed, p.opts.Remove)); err != nil {
			return err
		}
	}
	return p.delete(ctx, objects)
}

// plan applies the retention policy, and changes nothing.
func (p *pruner) plan(ctx context.Context) (*prunePlan, error) {
	runs, err := p.repo.manifests(ctx, runsPrefix)
	if err != nil {
		return nil, err
	}
	checkpoints, err := p.repo.manifests(ctx, checkpointsPrefix)
	if err != nil {
		return nil, err
	}
	now := p.repo.now()
	// Not even Force overrides this: such a run is intact, and may need any of the packs.
	for _, m := range slices.Concat(runs, checkpoints) {
		abandoned := strings.HasPrefix(m.object, checkpointsPrefix) && now.Sub(m.Started) > checkpointLifetime
		if m.TooNew() && !abandoned {
			return nil, fmt.Errorf("%w; prune with that version, or delete that file if you do not need the run", m.Err)
		}
	}
	next, latest := map[covey.ClusterID]time.Time{}, map[covey.ClusterID]time.Time{}
	plan := &prunePlan{}
	for _, m := range slices.Backward(runs) {
		own := m.Err == nil && m.Cluster == p.opts.Cluster
		following, hasNext := next[m.Cluster]
		// A run that a wrong clock has dated in the future must not displace the real latest one.
		if !m.Started.After(now) {
			if next[m.Cluster] = m.Started; !hasNext {
				latest[m.Cluster] = m.Started
			}
			if own {
				plan.own = append(plan.own, m)
			}
		}
		if own && hasNext && (!p.opts.Keep.keeps(m.Started, following, now) || slices.Contains(p.opts.Remove, m.ID)) || m.Err != nil && p.opts.Force {
			plan.expired = append(plan.expired, m)
			continue
		}
		if plan.kept, p.result.Kept = append(plan.kept, m), p.result.Kept+1; !own && m.Err == nil {
			p.result.Foreign++
		}
	}
	for _, m := range checkpoints {
		if m.Err != nil || now.Sub(m.Started) > checkpointLifetime || latest[m.Cluster].After(m.Started) {
			plan.expired = append(plan.expired, m)
		} else {
			plan.kept = append(plan.kept, m)
		}
	}
	return plan, nil
}

func (p *pruner) delete(ctx context.Context, objects []string) error {
	if p.opts.DryRun {
		return nil
	}
	return inParallel(len(objects), maxRequests, func(i int) error {
		if err := p.lock.check(ctx); err != nil {
			return err
		}
		if err := p.repo.store.Delete(ctx, objects[i]); err != nil {
			return fmt.Errorf("delete %s from %s: %w", objects[i], p.repo.store, err)
		}
		return nil
	})
}

// deleteUnused deletes the packs that are not needed, their damage notes, and temporary files. It
// leaves alone any file that Covey would not have written.
func (p *pruner) deleteUnused(ctx context.Context, objects map[string]int64, needed blobSet) error {
	for _, prefix := range []string{runsPrefix, checkpointsPrefix, "cache/"} {
		if err := p.repo.store.List(ctx, prefix, func(o Object) error { objects[o.Name] = o.Size; return nil }); err != nil {
			return fmt.Errorf("list %s: %w", p.repo.store, err)
		}
	}
	var unused []string
	for name, size := range objects {
		if id, ok := packOf(name); ok && needed[id] == nil || strings.HasSuffix(name, tempSuffix) {
			unused, p.result.Freed = append(unused, name), p.result.Freed+size
		}
	}
	p.result.Deleted += len(unused)
	notify(p.opts.Progress, Progress{Phase: "deleting packs", Total: len(unused)})
	damaged, err := p.repo.damagedPacks(ctx)
	if err != nil {
		return err
	}
	for id := range damaged {
		if needed[id] == nil {
			unused = append(unused, damagedPrefix+id.String())
		}
	}
	return p.delete(ctx, unused)
}

// A packSize holds the size of a pack's first copy, and the total size of its blobs.
type packSize struct{ stored, plain int64 }

// rewriteSparse removes the unused blobs from the packs that have enough of them, and updates
// their sizes in objects.
func (p *pruner) rewriteSparse(ctx context.Context, objects map[string]int64, needed blobSet) error {
	cached := p.loadSizes(ctx)
	packs := slices.Sorted(maps.Keys(needed))
	sizes := make([]packSize, len(packs))
	reader := newPackReader(p.repo, 0)
	err := inParallel(len(packs), maxRequests, func(i int) error {
		object := packs[i].objects()[0]
		if sizes[i] = cached[packs[i]]; sizes[i].stored == objects[object] {
			return nil
		}
		frames, err := reader.index(ctx, object)
		sizes[i] = packSize{stored: objects[object]}
		for _, f := range frames {
			sizes[i].plain += int64(f.plain)
		}
		if isDamage(err) {
			return nil
		}
		return err
	})
	if err != nil {
		return err
	}
	current := make(map[packID]packSize, len(packs))
	for i, id := range packs {
		size := sizes[i]
		if unused := size.plain - needed[id].bytes; unused > 0 && (p.opts.Thorough || unused*100 >= size.plain*maxUnusedPercent) {
			notify(p.opts.Progress, Progress{Phase: "rewriting packs", Done: i, Total: len(packs)})
			after := packSize{size.stored - size.stored*unused/size.plain, needed[id].bytes}
			if !p.opts.DryRun {
				if after, err = p.rewrite(ctx, id, needed[id], size); err != nil {
					return err
				}
			}
			if after != size {
				for _, object := range id.objects() {
					objects[object] = after.stored
				}
				p.result.Rewritten++
				p.result.Freed += (size.stored - after.stored) * int64(len(id.objects()))
			}
			size = after
		}
		current[id] = size
	}
	if !p.opts.DryRun && !maps.Equal(current, cached) {
		_ = p.saveSizes(ctx, current) // only a cache
	}
	return nil
}

// rewrite replaces a pack with one in which the unused blobs are empty. The others keep their
// numbers, so no list changes. A damaged pack is left as it is.
func (p *pruner) rewrite(ctx context.Context, id packID, use *packUse, before packSize) (after packSize, err error) {
	if p.encoder == nil {
		if p.encoder, err = newEncoder(1); err != nil {
			return before, err
		}
	}
	var blocks [][]byte
	var sealErr error
	_, damage, err := p.repo.readPack(ctx, id, id.objects()[0], func(sealed []byte, old *block) {
		b := &block{first: old.first, data: make([]byte, 0, len(old.data))}
		for n := old.first; n < old.first+uint32(len(old.ends)); n++ {
			if use.has(n) {
				b.add(old.blob(n))
			} else {
				b.add(nil)
			}
		}
		if len(b.data) == 0 || sealErr != nil {
			return
		}
		if len(b.data) < len(old.data) {
			sealed, sealErr = p.repo.key.sealBlock(p.encoder, id, b)
		}
		blocks, after.plain = append(blocks, sealed), after.plain+int64(len(b.data))
	})
	if err = errors.Join(err, sealErr); err != nil || damage != nil || after.plain != use.bytes {
		return before, err
	}
	data := assemblePack(blocks)
	// The first copy decides whether a pack needs rewriting, so it is replaced last.
	for _, object := range slices.Backward(id.objects()) {
		if err := p.lock.check(ctx); err != nil {
			return before, err
		}
		if err := p.repo.store.Put(ctx, object, data); err != nil {
			return before, fmt.Errorf("write %s to %s: %w", object, p.repo.store, err)
		}
	}
	after.stored = int64(len(data))
	return after, nil
}

// loadSizes reads the cache of pack sizes. If that fails, the packs' indexes are read instead.
func (p *pruner) loadSizes(ctx context.Context) map[packID]packSize {
	sizes := map[packID]packSize{}
	data, err := p.repo.store.Get(ctx, usageName, 0, maxManifest)
	if err == nil {
		data, err = p.repo.key.unseal(usageName, data)
	}
	for d := newListDecoder(data); err == nil && d.Len() > 0; {
		id := packID(d.Uint64())
		sizes[id] = packSize{d.Int(), d.Int()}
	}
	return sizes
}

func (p *pruner) saveSizes(ctx context.Context, sizes map[packID]packSize) error {
	var e listEncoder
	for id, size := range sizes {
		e.fixed(uint64(id))
		e.int(size.stored)
		e.int(size.plain)
	}
	data, err := p.repo.key.seal(nil, usageName, e.b)
	if err != nil {
		return err
	}
	return p.repo.store.Put(ctx, usageName, data)
}
