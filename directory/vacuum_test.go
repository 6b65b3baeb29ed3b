package directory

import (
	"errors"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage/seglog"
)

// plugWith opens a directory on the disk and applies the commands that it lacks.
func plugWith(t *testing.T, disk *durabletest.Disk, cmds []seglog.Command) *plugged {
	t.Helper()
	p, err := plug(disk)
	if err == nil {
		err = p.apply(cmds)
	}
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPowerCutsInVacuum(t *testing.T) {
	cmds, before := history(60), durabletest.NewDisk()
	p := plugWith(t, before, cmds[:40])
	p.unplug()
	p = plugWith(t, before.Clone(), cmds)
	want := dump(t, p.State)
	p.unplug()
	step := 1
	if servertest.Quick() {
		step = 5
	}
	for op, done := 0, false; !done; op += step {
		disk := before.Clone()
		p := plugWith(t, disk, cmds[:50])
		disk.StopAfter(op)
		done = p.Vacuum(t.Context()) == nil
		p.unplug()
		disk.Crash(seedOf(op))
		p = plugWith(t, disk, cmds[40:])
		got, err := dump(t, p.State), errors.Join(p.Check(t.Context())...)
		p.unplug()
		if err != nil || got != want {
			t.Fatalf("power cut at operation %d: same rows %v, error %v", op, got == want, err)
		}
	}
}

func TestVacuumFailureLeavesDirectoryWorking(t *testing.T) {
	cmds, disk := history(60), durabletest.NewDisk()
	p := plugWith(t, disk, cmds[:30])
	defer p.unplug()
	for i, fault := range []durabletest.Fault{{Op: durabletest.Write, Match: "*vacuum"}, {Op: durabletest.Rename}} {
		fault.Err = syscall.ENOSPC
		disk.Inject(fault)
		if err := p.Vacuum(t.Context()); !errors.Is(err, covey.DiskFull) {
			t.Fatalf("got %v, want a full disk", err)
		}
		if err := p.apply(cmds[:40+10*i]); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := p.Snapshot(); err != nil {
		t.Fatal(err)
	}
	if err := p.apply(cmds); err != nil { // these changes cannot reach the database file yet
		t.Fatal(err)
	}
	if err := p.Vacuum(t.Context()); !errors.Is(err, covey.InUse) {
		t.Errorf("while a snapshot is copied: %v, want covey.InUse", err)
	}
	if err := errors.Join(p.Check(t.Context())...); err != nil {
		t.Error(err)
	}
}
