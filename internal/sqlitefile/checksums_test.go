package sqlitefile

import (
	"errors"
	"syscall"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/sqlitefile/pagesum"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

func TestVacuumAddsAndKeepsChecksums(t *testing.T) {
	const rows = 500 // more than SQLite's cache holds, so that other pages are written before page 1
	d := withRows(t, Create, rows)
	for i, step := range []struct{ add, want bool }{{false, false}, {true, true}, {false, true}} {
		must(t, d.vacuum(step.add))
		d.wantSound(rows)
		conn := d.connect()
		if got, err := Checksummed(conn); err != nil || got != step.want {
			t.Errorf("vacuum %d: got checksums %v, error %v; want %v", i, got, err, step.want)
		}
		must(t, conn.Close())
	}
}

func TestPowerCutsInConversion(t *testing.T) {
	before := withRows(t, Create, 3)
	for op, done := 0, false; !done; op++ {
		for seed := range uint64(4) {
			d := before.clone()
			d.StopAfter(op)
			done = d.vacuum(true) == nil
			d.Crash(seed)
			d.wantSound(3)
			if !done {
				must(t, d.vacuum(true))
			}
			if d.format() != pagesum.Checksummed {
				t.Fatalf("power cut at operation %d: no checksums", op)
			}
		}
	}
}

func TestPowerCutsInCreation(t *testing.T) {
	for op, done := 0, false; !done; op++ {
		for seed := range uint64(8) {
			d := mount(t, durabletest.NewDisk())
			d.StopAfter(op)
			done = CreateChecksummed(d, dbPath) == nil
			d.Crash(seed)
			must(t, errors.Join(CreateChecksummed(d, dbPath), d.verify()))
			if d.format() != pagesum.Checksummed {
				t.Fatalf("power cut at operation %d: no checksums", op)
			}
		}
	}
}

func TestCreateKeepsExistingDatabase(t *testing.T) {
	d := withRows(t, Create, 3)
	must(t, CreateChecksummed(d, dbPath))
	d.wantSound(3)
}

func TestCreateDropsWALOfLostDatabase(t *testing.T) {
	d := withRows(t, CreateChecksummed, 3)
	must(t, execute(d.connect(), "CREATE TABLE other (a)"))
	d = d.clone()
	must(t, errors.Join(d.Remove(dbPath), CreateChecksummed(d, dbPath)))
	if n, err := d.query("SELECT count(*) FROM sqlite_schema"); err != nil || n != 0 {
		t.Errorf("got %d tables, error %v; want none", n, err)
	}
}

func TestCreateOnFullDisk(t *testing.T) {
	disk := durabletest.NewDisk()
	disk.SetFree(0)
	if err := CreateChecksummed(disk, dbPath); !errors.Is(err, covey.DiskFull) || !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("got %v, want a full disk", err)
	}
}
