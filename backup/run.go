package backup

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/transfer"
)

// A Cluster is what a run reads.
type Cluster struct {
	Mail      *transfer.Client
	Directory func(context.Context, func(*directory.Dump) error) error
}

// RunOptions are the options of Repository.Run.
type RunOptions struct {
	Progress  func(Progress) // called very often, on the goroutine of Run; may be nil
	LowMemory bool           // use about 16 MiB, at the cost of speed and some duplicate bodies
	Holder    string         // identifies this machine to others that find the lock; the default is the host name
}

// A RunResult describes a run that has just completed.
type RunResult struct {
	Info
	Lost     []Lost // the first of the Info.Unreadable messages
	Damaged  int    // packs and runs that were newly found missing or truncated; this run does not need them
	Warnings []string
	Split    *Split // nil unless both sides of a takeover or recovery are making runs
}

// A Lost message is not in the backup, because no replica has an intact copy. The next run tries
// to read it again. With a damaged database, it can stand for more or less than one message; see What.
type Lost struct {
	Account string // address, or id:N if it has none; empty for some queued messages
	Folder  string // empty for a queued message; may also be a phrase such as "calendar default"
	UID     covey.UID
	Reason  string

	// AllChanges is set instead of UID if some of the folder's messages could not be listed, and the run
	// has them as the previous run had them.
	AllChanges bool

	id       covey.AccountID
	lastUID  covey.UID // the end of a range that begins at UID, or 0
	part     string    // what is missing, unless that is whole messages
	messages int64     // in the range; 0 if unknown
}

// What describes the missing data, as in `UIDs 3 to 9 in folder "INBOX" of alice@example.org`.
func (l Lost) What() string {
	var parts []string
	if l.part != "" {
		parts = append(parts, l.part)
	}
	switch {
	case l.AllChanges:
		parts = append(parts, fmt.Sprintf("changed flags and deletions in folder %q", l.Folder))
	case l.lastUID > l.UID:
		parts = append(parts, fmt.Sprintf("UIDs %d to %d in folder %q", l.UID, l.lastUID, l.Folder))
	case l.Folder != "":
		parts = append(parts, fmt.Sprintf("UID %d in folder %q", l.UID, l.Folder))
	case l.part == "":
		parts = append(parts, "a queued message")
	}
	if l.Account != "" {
		parts = append(parts, l.Account)
	}
	return strings.Join(parts, " of ")
}

const maxLostListed = 1000

// A run is a backup in progress.
type run struct {
	repo    *Repository
	cluster Cluster
	opts    RunOptions
	sizes   sizes
	lock    *lock

	up          *uploader
	data, lists *packWriter
	reader      *packReader
	bodies      *bodyCopier
	damaged     map[packID]bool // nothing new may refer to these packs
	packs       packListing     // at the start of the run, and after checkPacks at its end
	lostPacks   int             // found missing or truncated by this run
	missingRuns []string
	skipped     bool // see skip

	departures []uint64 // of each shard, before the directory was read; see watchMoves
	unwatched  []bool   // the shards whose departures were unreadable then
	holdMoves  bool
	holding    sync.WaitGroup

	earlierWritten int64 // by the attempts that a move or a lost pack interrupted

	manifest       manifest
	shards         []*shardRun
	lastCheckpoint time.Time
	checkpoints    []string // objects to delete once the run is complete
	progress       Progress
	result         RunResult
}

// Run backs up a cluster. It stores only what has changed since the latest run that belongs to the
// cluster's history. If it fails, the repository has no new run. It returns covey.InUse if another
// run or a prune is in progress.
func (r *Repository) Run(ctx context.Context, cluster Cluster, opts RunOptions) (*RunResult, error) {
	var earlier Info
	var lostPacks int
	for attempt := 1; ; attempt++ {
		b := &run{repo: r, cluster: cluster, opts: opts, sizes: r.sizes, holdMoves: attempt > 1, earlierWritten: earlier.Written}
		b.manifest.NewBodies, b.lostPacks = earlier.NewBodies, lostPacks
		result, err := r.runOnce(ctx, b)
		if attempt == maxRunAttempts || !errors.Is(err, errAccountMoved) && !errors.Is(err, errPacksChanged) {
			return result, err
		}
		earlier.NewBodies, earlier.Written, lostPacks = b.manifest.NewBodies, b.written(), b.lostPacks
	}
}

func (b *run) written() int64 { return b.earlierWritten + b.up.written.Load() }

func (r *Repository) runOnce(ctx context.Context, b *run) (*RunResult, error) {
	opts := b.opts
	if opts.LowMemory {
		b.sizes = r.sizes.lowMemory()
	}
	var err error
	if b.up, err = newUploader(r, b.sizes); err != nil {
		return nil, err
	}
	b.data, b.lists = b.up.newWriter(0, b.sizes.piece), b.up.newWriter(1, b.sizes.listBlock)
	b.reader, b.bodies = newPackReader(r, b.sizes.cache/2), newBodyCopier(b)
	err = r.withLock(ctx, "backup", opts.Holder, func(ctx context.Context, l *lock) error {
		b.lock = l
		ctx, cancel := context.WithCancel(ctx)
		defer b.up.busy.Wait()
		defer b.holding.Wait()
		defer cancel()
		return b.backUp(ctx)
	})
	if err != nil {
		return nil, err
	}
	return &b.result, nil
}

func (b *run) backUp(ctx context.Context) error {
	if err := b.begin(ctx); err != nil {
		return err
	}
	if err := b.copyDirectory(ctx); err != nil {
		return fmt.Errorf("back up the directory: %w", err)
	}
	// Mail moves from the outbound queue to the delivery queue to mailboxes, and between shards.
	// It is read in that order, so that it is found at least once.
	phases := []struct {
		name     string
		copyFrom func(*shardRun, context.Context) error
	}{
		{"reading the outbound queue", (*shardRun).copyOutgoing},
		{"reading the delivery queue", (*shardRun).copyQueued},
		{"reading mail", (*shardRun).copyAccounts},
	}
	for _, phase := range phases {
		for i, s := range b.shards {
			b.progress.Phase, b.progress.Done, b.progress.Total = phase.name, i, len(b.shards)
			notify(b.opts.Progress, b.progress)
			if err := phase.copyFrom(s, ctx); err != nil {
				if errors.Is(err, covey.InUse) && errors.Is(b.checkMoves(ctx), errAccountMoved) {
					return errAccountMoved
				}
				return fmt.Errorf("back up shard %d: %w", s.id, err)
			}
		}
	}
	if err := b.checkMoves(ctx); errors.Is(err, errAccountMoved) {
		return cmp.Or(b.checkpoint(ctx), err) // the next attempt builds on it
	} else if err != nil {
		return err
	}
	return b.finish(ctx)
}

func (b *run) begin(ctx context.Context) (err error) {
	// Another process may have created the repository at the same moment, with another key.
	if _, err = b.repo.getConfig(ctx); isDamage(err) {
		err = b.repo.putConfig(ctx)
	}
	if err != nil {
		return err
	}
	m := &b.manifest
	m.Started, m.repository = b.repo.now().UTC().Truncate(time.Microsecond), b.repo.id
	m.ID, b.lastCheckpoint = newRunID(m.Started), m.Started
	if b.damaged, err = b.repo.damagedPacks(ctx); err != nil {
		return err
	}
	return b.findMissing(ctx)
}

var errUnchanged = errors.New("the directory has not changed")

// copyDirectory stores the directory. The head of the dump gives the number of shards, so this is
// also where the run finds out what it can build on.
func (b *run) copyDirectory(ctx context.Context) error {
	b.progress.Phase = "reading the directory"
	notify(b.opts.Progress, b.progress)
	var base *manifest
	var old []chunk
	var pages *chunkWriter
	copyPage := func(page *directory.Dump) error {
		b.manifest.options = b.manifest.options || page.NeedsLevelOptions()
		b.manifest.rules = b.manifest.rules || len(page.Rules) > 0
		if page.Head == nil {
			for i, e := range page.Audit { // the node may be older than this command
				page.Audit[i] = e.Redacted()
			}
			data, err := json.Marshal(page)
			if err != nil || pages == nil {
				return errors.Join(err, errors.New("invalid directory dump"))
			}
			b.manifest.Accounts += int64(len(page.Accounts))
			if slices.ContainsFunc(page.Domains, hasSettings) {
				b.manifest.domainSettings = true
			}
			return pages.add(ctx, data)
		}
		if err := b.watchMoves(ctx, int(page.Head.Shards)); err != nil {
			return err
		}
		b.manifest.Accounts = 0
		err := b.useHead(ctx, page.Head)
		if base = b.latestBase(); err == nil && base != nil {
			if old, err = readList(ctx, b.reader, base.directory, decodeChunks); isDamage(err) {
				base, err = nil, nil
			}
		}
		if pages = b.newChunkWriter(old); err != nil || base == nil || b.damaged[base.directory.pack] || !b.usable(old) {
			return err
		}
		if head, err := base.dumpHead(); err == nil && head.Version != "" && head.Version == page.Head.Version && head.Cluster == page.Head.Cluster {
			b.manifest.Accounts = base.Accounts
			b.manifest.domainSettings = base.domainSettings
			b.manifest.options = b.manifest.options || base.options
			b.manifest.rules = base.rules
			return errUnchanged
		}
		return nil
	}
	read := func() error {
		if err := b.cluster.Directory(ctx, copyPage); !errors.Is(err, errReadAgain) {
			return err
		}
		return b.cluster.Directory(ctx, copyPage)
	}
	err := read()
	for deadline := time.Now().Add(b.cluster.Mail.RetryTimeout); isTransient(err) && time.Now().Before(deadline); {
		if !ctxtime.Sleep(ctx, 200*time.Millisecond) {
			return ctx.Err()
		}
		err = read()
	}
	switch {
	case errors.Is(err, errUnchanged), err == nil && base != nil && slices.Equal(pages.chunks, old) && !b.damaged[base.directory.pack]:
		b.manifest.directory = base.directory
		return nil
	case err != nil:
		return err
	case pages == nil:
		return errors.New("empty directory dump")
	}
	b.manifest.directory, err = b.lists.add(ctx, encodeChunks(pages.chunks))
	return err
}

func hasSettings(d directory.DumpedDomain) bool { return d.Settings != directory.DomainSettings{} }

func isTransient(err error) bool {
	return errors.Is(err, covey.Unavailable) || errors.Is(err, covey.Unknown)
}

// useHead records the head of the directory. It also prepares the shards, the first time and if
// shards were added since an earlier attempt.
func (b *run) useHead(ctx context.Context, head *directory.DumpHead) (err error) {
	id, err := hex.DecodeString(head.Cluster)
	if err != nil || len(id) != len(covey.ClusterID{}) {
		return fmt.Errorf("invalid cluster ID %q", head.Cluster)
	}
	if b.shards != nil && b.manifest.Cluster != covey.ClusterID(id) {
		return covey.Errorf(covey.Conflict, "the cluster ID changed during the backup")
	}
	b.manifest.Cluster = covey.ClusterID(id)
	if b.manifest.head, err = json.Marshal(head); err != nil || len(b.shards) == int(head.Shards) {
		return err
	}
	b.checkpoints = nil
	b.shards, err = b.findBases(ctx, int(head.Shards))
	return err
}

// latestBase returns the latest run or checkpoint that any shard builds on, or nil.
func (b *run) latestBase() (latest *manifest) {
	for _, s := range b.shards {
		if s.base != nil && (latest == nil || s.base.ID > latest.ID) {
			latest = s.base
		}
	}
	return latest
}

// usable reports whether none of the chunks is in a damaged pack.
func (b *run) usable(chunks []chunk) bool {
	return !slices.ContainsFunc(chunks, func(c chunk) bool { return b.damaged[c.list.pack] })
}

// commit makes everything that has been added durable, and then stores a manifest. The shards are
// marked in between: a mark must follow everything that the manifest says about its shard.
func (b *run) commit(ctx context.Context, m *manifest) error {
	m.shards = make([]ref, len(b.shards))
	for i, s := range b.shards {
		if s.base != nil && s.base.collections { // unchanged accounts were not read
			m.collections = true
		}
		var err error
		if m.shards[i], err = s.putIndex(ctx); err != nil {
			return err
		}
	}
	b.data.flush(ctx)
	b.lists.flush(ctx)
	if err := b.up.wait(); err != nil {
		return err
	}
	if m.object == runsPrefix+m.ID { // a checkpoint is checked by the run that builds on it
		if err := b.checkPacks(ctx); err != nil {
			return err
		}
	}
	if err := b.markShards(ctx, m.object); err != nil {
		return err
	}
	if err := b.lock.renew(ctx); err != nil {
		return err
	}
	m.Finished, m.Written = b.repo.now().UTC().Truncate(time.Microsecond), b.written()
	return b.repo.putManifest(ctx, m)
}

func (b *run) checkpointDue() bool {
	return b.repo.now().Sub(b.lastCheckpoint) >= b.sizes.checkpointInterval
}

// checkpoint saves the accounts that are done, so that the next run can build on them if this one
// is interrupted.
func (b *run) checkpoint(ctx context.Context) error {
	m := b.manifest
	m.object = checkpointsPrefix + newRunID(b.repo.now())
	if err := b.commit(ctx, &m); err != nil {
		return err
	}
	b.replaceCheckpoints(ctx, m.object)
	b.lastCheckpoint = b.repo.now()
	return nil
}

// replaceCheckpoints deletes the checkpoints that a newer manifest has made useless. If that fails,
// Prune deletes them later.
func (b *run) replaceCheckpoints(ctx context.Context, with ...string) {
	for _, object := range b.checkpoints {
		_ = b.repo.store.Delete(ctx, object)
	}
	b.checkpoints = with
}

func (b *run) finish(ctx context.Context) error {
	b.progress.Phase, b.progress.Done = "finishing", len(b.shards)
	notify(b.opts.Progress, b.progress)
	m := &b.manifest
	for _, s := range b.shards {
		for _, p := range s.index.table {
			m.Messages, m.Bytes, m.Unreadable = m.Messages+p.messages-p.lost, m.Bytes+p.bytes, m.Unreadable+p.lost
		}
	}
	m.object, m.avoided = runsPrefix+m.ID, slices.Sorted(maps.Keys(b.damaged))
	if b.skipped { // what was kept from the previous run may be in those packs
		m.avoided = nil
	}
	if err := b.commit(ctx, m); err != nil {
		return err
	}
	b.replaceCheckpoints(ctx)
	b.recordInventory(ctx)
	b.result.Info = m.Info
	if i := slices.IndexFunc(b.shards, func(s *shardRun) bool { return s.markErr != nil }); i >= 0 {
		b.result.Warnings = append(b.result.Warnings, fmt.Sprintf(
			"the backup is complete, but shard %d could not record it, so the next run will store its new mail again: %v", i+1, b.shards[i].markErr))
	}
	b.nameLost(ctx)
	b.result.Split = b.findSplit(ctx)
	return nil
}

func (b *run) reportLost(l Lost) {
	if len(b.result.Lost) < maxLostListed {
		b.result.Lost = append(b.result.Lost, l)
	}
}

// nameLost fills in the addresses of the accounts that have lost messages.
func (b *run) nameLost(ctx context.Context) {
	names := map[covey.AccountID]string{}
	for _, l := range b.result.Lost {
		if l.id != 0 {
			names[l.id] = idName(l.id)
		}
	}
	if len(names) == 0 {
		return
	}
	// The run is complete, so if the directory cannot be read back, the IDs must do.
	_ = (&Reader{&b.manifest, b.reader}).eachAccount(ctx, func(a *directory.DumpedAccount) {
		if names[a.ID] != "" {
			names[a.ID] = a.Address.String()
		}
	})
	for i, l := range b.result.Lost {
		b.result.Lost[i].Account = names[l.id]
	}
}

func idName(id covey.AccountID) string { return fmt.Sprintf("id:%d", id) }

// A chunkWriter stores a sequence of chunks, and reuses those of the previous version.
type chunkWriter struct {
	lists  *packWriter
	old    map[digest]ref
	chunks []chunk
}

func (b *run) newChunkWriter(old []chunk) *chunkWriter {
	w := &chunkWriter{lists: b.lists, old: make(map[digest]ref, len(old))}
	for _, c := range old {
		if !b.damaged[c.list.pack] {
			w.old[c.digest] = c.list
		}
	}
	return w
}

func (w *chunkWriter) add(ctx context.Context, data []byte) (err error) {
	c := chunk{digest: digestOf(data)}
	if c.list = w.old[c.digest]; c.list.size == 0 {
		c.list, err = w.lists.add(ctx, data)
	}
	w.chunks = append(w.chunks, c)
	return err
}
