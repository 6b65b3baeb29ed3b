package storage_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage"
)

const deletedMarker = "deleted-marker"

// deliverSummary stores a message with the given summary in shard 1.
func (p *plugged) deliverSummary(summary string) error {
	return p.propose(1, storage.Deliver{
		ID: covey.DeliveryID{Node: 1, Seq: p.said.last[1] + 1}, Time: noon, Recipients: []storage.Recipient{{Account: 1, Mailbox: "INBOX"}},
		Summary: []byte(summary), Body: storage.Body{Inline: []byte("x"), Size: 1},
	})
}

// withDeletedRows starts a machine whose shard 1 has deleted rows in a page that is still in use, in
// free pages and in the WAL.
func withDeletedRows(t *testing.T, fsys durable.FS) *plugged {
	t.Helper()
	p, err := plug(fsys, said{})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(
		p.deliverSummary("kept"), p.deliverSummary(deletedMarker), p.deliverSummary(strings.Repeat(deletedMarker, 1000)),
		p.checkpoint(t.Context(), 1), p.deliverSummary(deletedMarker), p.deliverSummary("kept"),
		p.propose(1, storage.Expunge{Account: 1, Mailbox: 1, UIDs: []storage.UIDRange{{First: 2, Last: 4}}}),
	)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// shardFilesWith returns the names of the database files that contain text.
func shardFilesWith(t *testing.T, fsys durable.FS, text string) (names []string) {
	t.Helper()
	entries, err := fsys.ReadDir("/node/shards")
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		b, err := durable.ReadFile(fsys, "/node/shards/"+e.Name(), 1<<30)
		if err != nil {
			t.Fatal(err)
		}
		if bytes.Contains(b, []byte(text)) {
			names = append(names, e.Name())
		}
	}
	return names
}

func checkNoVacuumFiles(t *testing.T, fsys durable.FS) {
	t.Helper()
	for _, name := range shardFilesWith(t, fsys, "") {
		if strings.Contains(name, "vacuum") {
			t.Errorf("%s was left behind", name)
		}
	}
}

// A power failure at any step loses nothing, and one after the last does not bring deleted rows back.
func TestPowerCutsInVacuum(t *testing.T) {
	t.Parallel()
	before := durabletest.NewDisk()
	first := withDeletedRows(t, before)
	killed := before.Clone()
	first.unplug()
	step := 1
	if servertest.Quick() {
		step = 7
	}
	for op, done := 0, false; !done; op += step {
		disk := killed.Clone()
		p, err := plug(disk, first.said)
		if err != nil {
			t.Fatal(err)
		}
		if op == 0 && shardFilesWith(t, disk, deletedMarker) == nil {
			t.Fatal("there is nothing to erase")
		}
		disk.StopAfter(op)
		if done = storage.Vacuum(t.Context(), p.states[1]) == nil; done {
			disk.StopAfter(0)
		}
		p.unplug()
		for _, seed := range []uint64{0, uint64(op) + 1} {
			crashed := disk.Clone()
			crashed.Crash(seed)
			if names := shardFilesWith(t, crashed, deletedMarker); done && names != nil {
				t.Errorf("deleted rows are in %v", names)
			}
			if p, err = plug(crashed, first.said); err != nil {
				t.Fatalf("power cut at operation %d: %v", op, err)
			}
			checkNoVacuumFiles(t, crashed)
			err = p.wrong(t.Context(), first.said.hashes)
			p.unplug()
			if err != nil {
				t.Fatalf("power cut at operation %d: %v", op, err)
			}
		}
	}
}

func TestVacuumOnFullDisk(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]durabletest.Fault{
		"create":      {Op: durabletest.Open, Match: "*vacuum"},
		"first write": {Op: durabletest.Write, Match: "*vacuum"},
		"later write": {Op: durabletest.Write, Match: "*vacuum", After: 20},
		"journal":     {Op: durabletest.Write, Match: "*vacuum-journal"},
		"rename":      {Op: durabletest.Rename},
	} {
		t.Run(name, func(t *testing.T) {
			disk := durabletest.NewDisk()
			p := withDeletedRows(t, disk)
			defer p.unplug()
			fault.Err, fault.Times = syscall.ENOSPC, -1
			disk.Inject(fault)
			if err := storage.Vacuum(t.Context(), p.states[1]); !errors.Is(err, covey.DiskFull) {
				t.Fatalf("got %v, want a full disk", err)
			}
			checkNoVacuumFiles(t, disk)
			if err := p.deliverSummary("later"); err != nil {
				t.Fatal(err)
			}
			disk.Heal()
			if err := errors.Join(storage.Vacuum(t.Context(), p.states[1]), p.deliverSummary("last"), p.wrong(t.Context(), p.said.hashes)); err != nil {
				t.Fatal(err)
			}
			if names := shardFilesWith(t, disk, deletedMarker); names != nil {
				t.Errorf("deleted rows are in %v", names)
			}
		})
	}
}

// A midVacuum calls a function once, when Vacuum creates its new file.
type midVacuum struct {
	durable.FS
	once sync.Once
	call func()
}

func (m *midVacuum) Open(name string, flag int, perm os.FileMode) (durable.File, error) {
	if m.call != nil && strings.HasSuffix(name, "vacuum") {
		m.once.Do(m.call)
	}
	return m.FS.Open(name, flag, perm)
}

func TestVacuumServesReadsAndDelaysWrites(t *testing.T) {
	fsys := &midVacuum{FS: durabletest.NewDisk()}
	p := withDeletedRows(t, fsys)
	defer p.unplug()
	s := p.states[1]
	residents, err := s.Residents(1, storage.Resident{}, 1)
	if err != nil || len(residents) != 1 {
		t.Fatal(residents, err)
	}
	var writes sync.WaitGroup
	var delivered, moved error
	fsys.call = func() {
		writes.Go(func() { delivered = p.deliverSummary("meanwhile") })
		writes.Go(func() { moved = s.Move([]storage.Move{{Resident: residents[0], To: residents[0].Extents}}) })
		if a, err := s.Account(1); err != nil || a.Messages != 2 {
			t.Errorf("during the copy: %d messages, error %v", a.Messages, err)
		}
	}
	err = storage.Vacuum(t.Context(), s)
	writes.Wait()
	if err := errors.Join(err, delivered, moved, p.wrong(t.Context(), p.said.hashes)); err != nil {
		t.Fatal(err)
	}
}

func TestVacuumKeepsInstalledSnapshot(t *testing.T) {
	chunks, hashes := copied(t, 12)
	fsys := &midVacuum{FS: durabletest.NewDisk()}
	p := withDeletedRows(t, fsys)
	defer p.unplug()
	fsys.call = func() {
		if err := p.install(chunks, "meta"); err != nil {
			t.Error(err)
		}
	}
	if err := storage.Vacuum(t.Context(), p.states[1]); !errors.Is(err, covey.InUse) {
		t.Errorf("got %v, want covey.InUse", err)
	}
	checkNoVacuumFiles(t, fsys)
	if err := p.wrong(t.Context(), hashes); err != nil {
		t.Error(err)
	}
}

func TestVacuumCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	fsys := &midVacuum{FS: durabletest.NewDisk(), call: cancel}
	p := withDeletedRows(t, fsys)
	defer p.unplug()
	if err := storage.Vacuum(ctx, p.states[1]); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v, want context.Canceled", err)
	}
	checkNoVacuumFiles(t, fsys)
	if err := p.deliverSummary("later"); err != nil {
		t.Error(err)
	}
}

func TestIdleShardKeepsNoWAL(t *testing.T) {
	disk := durabletest.NewDisk()
	p := withDeletedRows(t, disk)
	defer p.unplug()
	if err := p.checkpoint(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	if wal, err := durable.ReadFile(disk, "/node/shards/1.db-wal", 1<<30); err != nil || len(wal) > 0 {
		t.Errorf("the WAL has %d bytes, error %v", len(wal), err)
	}
}
