package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/placement"
)

// diskEvery is how often the free space is looked at. What is taken in between
// two looks must fit into the reserve.
const diskEvery = 250 * time.Millisecond

// disk watches the free space of the data folder. Below the reserve the node
// takes no new data; reading, deleting and compaction go on in what is left, and
// when other programs take even that, the reserve file is given up for them. What a
// start needs lies in a file of its own, for other programs may take the reserve
// as soon as it is given up.
type disk struct {
	dir     string
	space   func(dir string) (int64, error) // durable.Free
	keep    int64                           // bytes that intake leaves free
	reserve *durable.Reserve
	start   *durable.Reserve // given up by a start that finds no reserve, never by a node that runs
	log     *slog.Logger
	full    atomic.Bool
	since   atomic.Pointer[time.Time] // when it became full; nil: before this start
	scant   atomic.Bool               // other nodes should lead
	free    atomic.Int64
	warned  atomic.Int64 // when a large account was last told of, in Unix nanoseconds

	// compactionNeeds is the free space that compaction needs to continue. A full disk
	// does not take the reserve back before that much is free in addition.
	compactionNeeds atomic.Int64
}

// openDisk takes the reserve. On a disk that is full already it is left for
// later: the node starts, takes nothing in, and lets mail be deleted.
func openDisk(f *folder.Folder, space func(string) (int64, error), keep int64, log *slog.Logger) (*disk, error) {
	d := &disk{dir: f.Dir, space: space, keep: keep, log: log.With("component", "disk")}
	d.reserve = durable.NewReserve(f.FS, f.Path("reserve"), keep)
	d.start = durable.NewReserve(f.FS, f.Path("reserve.start"), keep/16)
	if err := d.hold(f); err != nil {
		return nil, fmt.Errorf("take disk reserve: %w", err)
	}
	found := d.reserve.Held()
	if err := d.look(); err != nil {
		return nil, err
	}
	d.since.Store(nil)
	if d.full.Load() && !found {
		if err := d.start.Release(); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// hold takes the reserve if it is there, or if there is room for it: to try without
// would take the last of what the start has.
func (d *disk) hold(f *folder.Folder) error {
	free, err := d.space(d.dir)
	if err != nil {
		return fmt.Errorf("read free space of %s: %w", d.dir, err)
	}
	if free < d.keep && !d.reserve.There() {
		return d.reserve.Release() // it may be there and hold nothing
	}
	if err := d.reserve.Hold(); !errors.Is(err, covey.DiskFull) {
		return err
	}
	return nil
}

// look reads the free space and decides.
func (d *disk) look() error {
	free, err := d.space(d.dir)
	if err != nil {
		return fmt.Errorf("read free space of %s: %w", d.dir, err)
	}
	d.free.Store(free)
	d.decide(free)
	return nil
}

// decide keeps two thresholds apart, so that a disk at the edge does not flap:
// intake stops when less than a sixteenth of the reserve is free beside the
// reserve, and begins again when an eighth is.
func (d *disk) decide(free int64) {
	left := free
	if !d.reserve.Held() {
		left -= d.keep // which the reserve will take again
	}
	d.beScant(left)
	switch full := d.full.Load(); {
	case !full && left < d.keep/16:
		now := time.Now()
		d.since.Store(&now)
		d.full.Store(true)
		d.log.Error("disk is full: no new mail is taken; free space, or delete mail", "free", free, "dir", d.dir)
	case full && left >= d.keep/8+d.compactionNeeds.Load():
		if err := d.reserve.Hold(); err != nil {
			return // less room than it looked; the next look decides again
		}
		d.full.Store(false)
		d.log.Info("disk has room again: mail is taken", "free", free)
	}
	if d.full.Load() && d.reserve.Held() {
		// Deleting needs room, for the log and the databases.
		if err := d.reserve.Release(); err != nil {
			d.log.Error("disk reserve cannot be released", "err", err)
		}
		d.free.Store(free + d.keep) // until the next look
	}
	if !d.full.Load() && left >= d.keep/8 && !d.start.Held() {
		_ = d.start.Hold() // no room: the next look tries again
	}
}

// How many times the reserve must be free beside it for this node to lead, if others have
// more: it hands over below the first, and leads again from the second on. In between lie a
// segment of the log, which is taken at once, and what a checkpoint needs for a moment.
const (
	leaveLead = 2
	takeLead  = 4
)

// beScant decides whether others should lead; left is what is free beside the reserve.
func (d *disk) beScant(left int64) {
	switch scant := d.scant.Load(); {
	case !scant && left < leaveLead*d.keep:
		d.scant.Store(true)
	case scant && left >= takeLead*d.keep:
		d.scant.Store(false)
	}
}

// level returns what the other nodes are told of the disk.
func (d *disk) level() placement.Room {
	switch {
	case d.full.Load():
		return placement.Full
	case d.scant.Load():
		return placement.Scant
	}
	return placement.Ample
}

// fullSince reports whether the disk is full, and since when. The zero time: since before this
// start.
func (d *disk) fullSince() (since time.Time, full bool) {
	if !d.full.Load() {
		return time.Time{}, false
	}
	if at := d.since.Load(); at != nil {
		since = *at
	}
	return since, true
}

// spent reports whether half of the reserve is gone, too. What is left is for the directory, for
// votes, and for giving space back: replicas that are not needed take nothing more.
func (d *disk) spent() bool { return d.full.Load() && d.free.Load() < d.keep/2 }

// watch looks until ctx ends, and tells the level each time.
func (d *disk) watch(ctx context.Context, tell func(placement.Room)) {
	tick := time.NewTicker(diskEvery)
	defer tick.Stop()
	for {
		tell(d.level())
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			if err := d.look(); err != nil {
				d.log.Error("free space cannot be read", "err", err)
			}
		}
	}
}

// room returns covey.DiskFull while no new data may be stored.
func (d *disk) room() error {
	if d.full.Load() {
		return covey.Errorf(covey.DiskFull, "disk of %s is full", d.dir)
	}
	return nil
}

const (
	// uploadShare is which part of its size an account leaves free when its user
	// stores more, beside disk_reserve once more: one that has filled 100 GiB stops at
	// some 6 GiB, which last others for long.
	uploadShare = 16
	// uploadFloor is from where on nobody is refused.
	uploadFloor = 10 << 30
	// crowdedEvery is the least time between two warnings of the same.
	crowdedEvery = 10 * time.Minute
)

// spare returns how many bytes are free beyond what mail needs at once.
func (d *disk) spare() int64 { return d.free.Load() - d.keep }

// most is mailbox.Config.Most.
func (d *disk) most() int64 {
	left := d.spare()
	if left >= uploadFloor {
		return math.MaxInt64
	}
	return max(left, 0) * uploadShare
}

// warnCrowded is mailbox.Config.Crowded: it tells the operator now and then.
func (n *Node) warnCrowded(id covey.AccountID, holds int64) {
	now := time.Now().UnixNano()
	last := n.disk.warned.Load()
	if last != 0 && now-last < int64(crowdedEvery) || !n.disk.warned.CompareAndSwap(last, now) {
		return
	}
	a, _ := n.engine.directory.ByID(context.Background(), id) // else without its name
	n.log.Warn("disk is nearly full: a large account may not store more, mail still arrives; free space, or set quotas",
		"account", a.Address.String(), "holds", holds, "free", n.disk.free.Load())
}
