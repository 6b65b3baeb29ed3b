package backup

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

const (
	runsPrefix        = "runs/"
	checkpointsPrefix = "checkpoints/"
	runTimeLayout     = "20060102T150405.000000Z"
	maxManifest       = 64 << 20
	manifestVersion   = 1

	// collectionsVersion has the same layout. It stops older versions, which would take collections for folders.
	collectionsVersion = 2

	// domainSettingsVersion has the same layout, and may have collections. It stops older versions, which
	// would restore domains without their settings, such as required two-factor authentication.
	domainSettingsVersion = 3

	// optionsVersion has the same layout, and may have all of the above. It stops older versions, which would
	// ignore what directory.LevelOptions adds, such as the services that an account is denied.
	optionsVersion = 4

	// rulesVersion has the same layout, and may have all of the above. It stops older versions, which would
	// restore a cluster without its mail rules.
	rulesVersion = 5
)

// Info describes a complete run.
type Info struct {
	ID       string
	Cluster  covey.ClusterID
	Started  time.Time // the run has every message that was acknowledged before this time
	Finished time.Time

	Accounts   int64 // accounts in the directory, including removed ones that are still kept
	Messages   int64 // messages in folders
	Bytes      int64 // their total size
	Queued     int64 // messages in the outbound and delivery queues
	Unreadable int64 // messages that are not included, because they were corrupt in the cluster; an unknown number counts as one

	NewBodies int64 // bodies that this run read from the cluster
	Written   int64 // bytes of packs that this run added to the repository

	// Err is set if the run file is corrupt or TooNew. Then only ID and Started are known.
	Err error
}

var errTooNew = covey.Errorf(covey.Invalid, "needs a newer version of Covey")

// TooNew reports whether the run has a format that only a later version can read. That is not damage.
func (i Info) TooNew() bool { return errors.Is(i.Err, errTooNew) }

// A manifest is the root of a run, or of a checkpoint from which an interrupted run can continue.
type manifest struct {
	Info
	repository string
	head       []byte   // the directory.DumpHead, in JSON
	avoided    []packID // damaged packs that the run is known not to use
	directory  ref      // a list of chunks: the other pages of the directory
	shards     []ref    // the shardIndex of shard i+1

	collections    bool // this run, or one that it builds on, has a calendar or address book
	domainSettings bool // a page of the directory has a domain with settings
	options        bool // a page of the directory needs directory.LevelOptions
	rules          bool // the directory has mail rules

	object   string
	degraded bool // one of the two copies in the object is corrupt
}

func newRunID(t time.Time) string { return t.UTC().Format(runTimeLayout) + "-" + randomHex(4) }

// runTime returns the start time that is part of the ID of a run or checkpoint.
func runTime(id string) (time.Time, bool) {
	stamp, random, _ := strings.Cut(id, "-")
	t, err := time.Parse(runTimeLayout, stamp)
	return t, err == nil && len(random) == 8 && strings.Trim(random, "0123456789abcdef") == ""
}

func (m *manifest) counters() []*int64 {
	return []*int64{&m.Accounts, &m.Messages, &m.Bytes, &m.Queued, &m.Unreadable, &m.NewBodies, &m.Written}
}

func (m *manifest) encode() []byte {
	var e listEncoder
	switch {
	case m.rules:
		e.uint(rulesVersion)
	case m.options:
		e.uint(optionsVersion)
	case m.domainSettings:
		e.uint(domainSettingsVersion)
	case m.collections:
		e.uint(collectionsVersion)
	default:
		e.uint(manifestVersion)
	}
	e.string(m.repository)
	e.b = append(e.b, m.Cluster[:]...)
	e.int(m.Finished.UnixMicro())
	for _, n := range m.counters() {
		e.int(*n)
	}
	e.bytes(m.head)
	e.count(len(m.avoided))
	for _, id := range m.avoided {
		e.fixed(uint64(id))
	}
	e.ref(m.directory)
	e.count(len(m.shards))
	for _, r := range m.shards {
		e.ref(r)
	}
	return e.b
}

func decodeManifest(b []byte) (*manifest, error) {
	d := newListDecoder(b)
	v := d.Uint()
	if v < manifestVersion || v > rulesVersion {
		return nil, fmt.Errorf("it has format %d, which %w", v, errTooNew)
	}
	m := &manifest{
		repository: d.String(), collections: v >= collectionsVersion, domainSettings: v >= domainSettingsVersion,
		options: v >= optionsVersion, rules: v >= rulesVersion,
	}
	copy(m.Cluster[:], d.Raw(len(m.Cluster)))
	m.Finished = time.UnixMicro(d.Int()).UTC()
	for _, n := range m.counters() {
		*n = d.Int()
	}
	m.head = d.Bytes()
	m.avoided = items(d, 8, func(id *packID) { *id = packID(d.Uint64()) })
	m.directory = d.ref()
	m.shards = items(d, 2, func(r *ref) { *r = d.ref() })
	return m, d.End()
}

// putManifest stores a manifest twice in one object, so that it survives a flipped bit.
func (r *Repository) putManifest(ctx context.Context, m *manifest) error {
	half, err := r.key.seal(make([]byte, 4), m.object, m.encode())
	if err != nil {
		return err
	}
	binary.LittleEndian.PutUint32(half, uint32(len(half)))
	if err := r.store.Put(ctx, m.object, bytes.Repeat(half, 2)); err != nil {
		return fmt.Errorf("write %s to %s: %w", m.object, r.store, err)
	}
	return nil
}

// getManifest reads a run file or checkpoint. The error is covey.NotFound if it does not exist.
func (r *Repository) getManifest(ctx context.Context, object string) (*manifest, error) {
	data, err := r.store.Get(ctx, object, 0, maxManifest)
	if errors.Is(err, covey.NotFound) {
		return nil, err
	} else if err != nil {
		return nil, objectError(object, err)
	}
	if len(data) < 8 {
		return nil, objectError(object, errTruncated)
	}
	first, second := data[:min(uint32(len(data)), max(4, binary.LittleEndian.Uint32(data)))], data[len(data)/2:]
	plain, err := r.key.unseal(object, first[4:])
	if err != nil {
		if plain, err = r.key.unseal(object, second[4:]); err != nil {
			return nil, objectError(object, err)
		}
	}
	m, err := decodeManifest(plain)
	if err != nil {
		return nil, fmt.Errorf("read backup file %s: %w", object, err)
	}
	_, m.ID, _ = strings.Cut(object, "/")
	m.Started, _ = runTime(m.ID)
	m.object, m.degraded = object, len(data) != 2*len(first) || !bytes.Equal(first, second)
	return m, nil
}

// manifestIDs returns the IDs of the runs or of the checkpoints, oldest first.
func (r *Repository) manifestIDs(ctx context.Context, prefix string) ([]string, error) {
	var ids []string
	err := r.store.List(ctx, prefix, func(o Object) error {
		id := strings.TrimPrefix(o.Name, prefix)
		if _, ok := runTime(id); ok {
			ids = append(ids, id)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", r.store, err)
	}
	slices.Sort(ids)
	return ids, nil
}

// manifests reads all runs or all checkpoints, oldest first. Those that are corrupt or too new have Err set.
func (r *Repository) manifests(ctx context.Context, prefix string) ([]*manifest, error) {
	ids, err := r.manifestIDs(ctx, prefix)
	if err != nil {
		return nil, err
	}
	list := make([]*manifest, len(ids))
	err = inParallel(len(ids), maxRequests, func(i int) (err error) {
		list[i], err = r.getManifest(ctx, prefix+ids[i])
		if errors.Is(err, covey.Corrupt) || errors.Is(err, errTooNew) {
			started, _ := runTime(ids[i])
			list[i] = &manifest{Info: Info{ID: ids[i], Started: started, Err: err}, object: prefix + ids[i]}
			return nil
		}
		if errors.Is(err, covey.NotFound) { // it was pruned after it was listed
			return nil
		}
		return err
	})
	return slices.DeleteFunc(list, func(m *manifest) bool { return m == nil }), err
}

// Runs returns the complete runs, oldest first.
func (r *Repository) Runs(ctx context.Context) ([]Info, error) {
	list, err := r.manifests(ctx, runsPrefix)
	if err != nil {
		return nil, err
	}
	runs := make([]Info, len(list))
	for i, m := range list {
		runs[i] = m.Info
	}
	return runs, nil
}
