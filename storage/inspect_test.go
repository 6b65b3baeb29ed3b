package storage

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/internal/testenv/inspecttest"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestInspect(t *testing.T) {
	t.Parallel()
	inspecttest.Run(t, openInspected)
}

func TestDamagedPages(t *testing.T) {
	servertest.TakesLong(t)
	t.Parallel()
	inspecttest.RunDamage(t, openInspected)
}

func openInspected(t *testing.T, fsys durable.FS, path string) inspecttest.Machine {
	log, err := seglog.Open(seglog.Config{Dir: "/log", FS: durabletest.NewDisk(), SegmentSize: 64 << 10})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	var reported atomic.Bool
	s := open(t, Config{Path: path, FS: fsys, Log: log, Damaged: func(error) { reported.Store(true) }})
	marker := Abort{Upload: covey.DeliveryID{Seq: 7}}
	return inspecttest.Machine{
		Database: inspector{s}, Marker: Encode(marker), Snapshot: s.Snapshot, Close: s.Close, Restore: s.Restore, Reported: reported.Load,
		Mark:   func() { s.Apply([]seglog.Command{entry(s.Applied()+1, marker)}) },
		Vacuum: func(ctx context.Context) error { return Vacuum(ctx, s) },
		Change: func() {
			n := s.Applied()
			chunk := Chunk{Upload: covey.DeliveryID{Node: 2}, N: uint32(n), Time: noon, Data: []byte("x")}
			s.Apply([]seglog.Command{deliver(n+1, 1), deliver(n+2, covey.AccountID(n+2)), entry(n+3, chunk)})
			if _, _, _, err := s.View(1, 1); err != nil {
				t.Error(err)
			}
		},
	}
}

func TestCheckOfCopyFinds(t *testing.T) {
	t.Parallel()
	s := open(t, Config{Path: filepath.Join(t.TempDir(), "shard")})
	s.Apply([]seglog.Command{deliver(1, 1), deliver(2, 1)})
	d := s.m.t.(*database)
	d.change("UPDATE body SET refs = 5").run()
	d.change("DELETE FROM resident").run()
	d.accountIDs.add(9)
	s.m.uidIndex(1).uids[0].Last++
	s.m.uploads.pending++
	s.m.outgoing.waiting++
	found, err := inspect.Check(t.Context(), inspector{s}, inspecttest.Fits)
	for _, want := range []string{"wrong reference count", "index of segment", "2 in memory", "cached UIDs", "1 pending", "outbound queue totals"} {
		if err != nil || !strings.Contains(fmt.Sprint(found), want) {
			t.Errorf("got %v, error %v; want %q", found, err, want)
		}
	}
}

type segmentRecorder struct {
	BodyLog
	read []uint64
}

func (r *segmentRecorder) Read(e seglog.Extent, _ []byte) error {
	r.read = append(r.read, e.Segment)
	return nil
}

func TestCheckBodiesListsSegmentsInPages(t *testing.T) {
	pagesize.Set(t, 2)
	s := open(t, Config{Path: filepath.Join(t.TempDir(), "shard")})
	deliverTo := func(segments ...uint64) {
		for _, segment := range segments {
			c := deliver(s.Applied()+1, 1)
			c.Place.Segment = segment
			s.Apply([]seglog.Command{c})
		}
	}
	deliverTo(2, 3, 4, 5, 8)
	if _, err := s.Checkpoint(); err != nil {
		t.Fatal(err)
	}
	deliverTo(1, 3, 7, 9) // not in the table yet
	if page, more, err := listSegments(s, 3); !slices.Equal(page, []uint64{3, 4}) || !more || err != nil {
		t.Errorf("got page %v, more %t, error %v; want [3 4] and more", page, more, err)
	}
	var log segmentRecorder
	found := CheckBodies(t.Context(), s, &log)
	if want := []uint64{1, 2, 3, 3, 4, 5, 7, 8, 9}; len(found) > 0 || !slices.Equal(log.read, want) {
		t.Errorf("read from segments %v and found %v, want %v and nothing", log.read, found, want)
	}
}

func TestDigestCoversSchema(t *testing.T) {
	t.Parallel()
	const (
		separate  = "compared separately, so that a marker does not change the digest"
		migration = "speeds up a lookup, and depends on when the replica was migrated"
		location  = "describes this node's log"
		installed = "records how this replica was built"
	)
	extents := [2]string{"x'01010101'", "x'01010102'"}
	delivered := func(time int64) string { return fmt.Sprintf("x'%x'", appendDelivered(nil, &delivery{time: time})) }
	inspecttest.Covers(t, contentsDefinition(), inspecttest.Schema{
		SQL: strings.Join(schema(), ";"),
		Excluded: map[string]string{
			"meta.one": "constant", "outgoing_total.one": "constant",
			"meta.applied": separate, "meta.hash": separate,
			"meta.last_bare": migration, "count.listed": migration, "message.arrived": migration,
			"message.arrival":  "a row ID",
			"resident.segment": location, "resident.body": location,
			"segment.number": location, "segment.bytes": location, "segment.extents": location,
			"installed.one": installed, "installed.meta": installed,
		},
		Values: map[string][2]string{
			"meta.described_upto": {"1", "2"},
			"body.heading":        {"NULL", "x'01'"},
			"body.extents":        extents,
			"chunk.extent":        extents,
			"delivered.delivery":  {delivered(1), delivered(2)},
			"heard.until":         {"3", "4"},
			"heard.places":        {"x'000000000000000000'", "x'010000000000000000'"},
		},
	})
}

// These databases have the same mail in different schemas. Nodes of different releases compare their
// digests, so the value may change only together with the version.
func TestDigestOfReleasedDatabases(t *testing.T) {
	t.Parallel()
	const want = "48b68db02187579b6a7f97ac627d428b"
	for _, version := range []string{"3", "4", "9", "10"} {
		d := inspecttest.Digest(t, inspector{open(t, ofVersion(t, version))})
		if d.Version != 1 || d.Sum() != want {
			t.Errorf("schema %s: got digest %s of version %d, want %s of version 1", version, d.Sum(), d.Version, want)
		}
	}
}
