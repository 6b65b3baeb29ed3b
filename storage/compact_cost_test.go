package storage_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

func on() bool { return true }

func tomorrow() time.Time { return time.Now().Add(25 * time.Hour) }

// marker is the text by which message n can be found in the log.
func marker(n int) []byte { return fmt.Appendf(nil, "<marker %d>", n) }

// deliverText delivers messages from to to-1 to shard 1. They have 4,000 bytes, and compress to
// about a third. Message n gets UID n+1, and has its marker in the body and the summary.
func (m *machine) deliverText(from, to int) {
	m.t.Helper()
	for n := from; n < to; n++ {
		random := rand.New(rand.NewPCG(1, uint64(n)))
		body := marker(n)
		for len(body) < 4000 {
			body = append(body, "acgt"[random.IntN(4)])
		}
		m.propose(1, storage.Deliver{
			ID: covey.DeliveryID{Node: 1, Seq: uint64(n)}, Time: noon, Recipients: []storage.Recipient{{Account: 1, Mailbox: "INBOX"}},
			Summary: marker(n), Body: storage.Body{Inline: body, Size: int64(len(body))},
		})
	}
}

// purge deletes those of the messages below count for which the function returns true.
func (m *machine) purge(count int, which func(n int) bool) {
	m.t.Helper()
	var uids []storage.UIDRange
	for n := range count {
		if which(n) {
			uids = append(uids, storage.UIDRange{First: covey.UID(n + 1), Last: covey.UID(n + 1)})
		}
	}
	m.propose(1, storage.Expunge{Account: 1, Mailbox: 1, UIDs: uids})
}

// inLog reports whether any segment contains the text, after decompression.
func (m *machine) inLog(text []byte) bool {
	m.t.Helper()
	for _, s := range m.log.Segments() {
		p := make([]byte, s.Size)
		if err := m.log.Read(seglog.Extent{Segment: s.Number, Length: uint32(s.Size)}, p); err != nil {
			m.t.Fatal(err)
		}
		if bytes.Contains(p, text) {
			return true
		}
	}
	return false
}

func (m *machine) checkBodies(want int) {
	m.t.Helper()
	s := m.states[1]
	for _, err := range append(s.Check(m.t.Context()), storage.CheckBodies(m.t.Context(), s, m.log)...) {
		m.t.Error(err)
	}
	if total, err := s.LiveTotal(); total.Extents != int64(want) || total.Bytes != 4000*int64(want) || err != nil {
		m.t.Errorf("live total is %+v (error %v), want %d messages", total, err, want)
	}
}

func (m *machine) compact(opts storage.CompactOptions) storage.CompactResult {
	m.t.Helper()
	r, err := m.c.Compact(m.t.Context(), opts)
	if err != nil {
		m.t.Fatal(err)
	}
	return r
}

func withCompactor(t *testing.T, cfg storage.CompactorConfig) *machine {
	m := startMachine(t, durabletest.NewDisk(), t.TempDir())
	t.Cleanup(m.close)
	m.countingCompactor(cfg)
	return m
}

func TestCompressionWaitsADay(t *testing.T) {
	t.Parallel()
	now, compression, free := time.Now(), false, int64(1<<30)
	m := withCompactor(t, storage.CompactorConfig{
		Compression: func() bool { return compression }, Now: func() time.Time { return now },
		Space: func() (int64, bool) { return free, false },
	})
	m.deliverText(0, 100)
	compressed := func() int {
		m.passes(2)
		return m.c.Usage().Compressed
	}
	now = now.Add(48 * time.Hour)
	if n := compressed(); n != 0 {
		t.Errorf("%d segments were compressed with compression off", n)
	}
	now, compression = time.Now().Add(23*time.Hour), true
	if n := compressed(); n != 0 {
		t.Errorf("%d segments were compressed on their first day", n)
	}
	now = tomorrow()
	if n, u := compressed(), m.c.Usage(); n != u.Segments-1 || u.Live != 400_000 || 2*u.CompressedDisk > u.CompressedSize {
		t.Errorf("after a day the usage is %+v", u)
	}
	m.deliverText(100, 200)
	now, free = time.Now(), 200_000
	if n := compressed(); n != m.c.Usage().Segments-1 {
		t.Errorf("with more new mail than free space, the usage is %+v", m.c.Usage())
	}
	m.checkBodies(200)
}

// Segments with much dead space are compacted until a fifth is left. Those with little are not
// copied, however old they are.
func TestDeadSpaceStaysUnderAFifth(t *testing.T) {
	t.Parallel()
	for _, compression := range []bool{false, true} {
		m := withCompactor(t, storage.CompactorConfig{Now: tomorrow, Compression: func() bool { return compression }})
		m.deliverText(0, 600)
		m.passes(1)
		m.purge(600, func(n int) bool { return n < 150 && n%10 == 0 || n >= 150 && n%5 < 2 })
		m.passes(4)
		u := m.c.Usage()
		if u.Dead > u.Disk/5+20_000 || u.Dead < u.Disk/8 {
			t.Errorf("compression %v: usage is %+v, want a fifth of it dead", compression, u)
		}
		if size := m.log.Totals().Size; 4*size > 5*u.Live+4*(64<<10) {
			t.Errorf("compression %v: %d bytes of log for %d bytes of mail", compression, size, u.Live)
		}
		for number := uint64(1); number <= 9; number++ {
			if _, ok := m.log.Segment(number); !ok {
				t.Errorf("compression %v: segment %d was copied for a tenth of its size", compression, number)
			}
		}
		newest := m.log.Newest()
		if m.passes(2); m.log.Newest() != newest {
			t.Errorf("compression %v: compaction does not end", compression)
		}
		m.checkBodies(405)
	}
}

// The copies of a compressed segment are larger than the segment. They must be compressed before
// more are made, and with compression off they must not be made at all.
func TestFullDiskJudgesPhysicalBytes(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		stillOn bool
		tenths  int
	}{{false, 4}, {true, 4}, {true, 1}} {
		compression, short := true, false
		var m *machine
		var capacity, peak int64
		m = withCompactor(t, storage.CompactorConfig{
			Compression: func() bool { return compression },
			Space: func() (int64, bool) {
				if !short {
					return 1 << 30, false
				}
				used := m.log.Totals().Disk + m.log.Newest().Spare
				peak = max(peak, used)
				return capacity - used, true
			},
		})
		m.deliverText(0, 300)
		before := m.compact(storage.CompactOptions{}).After
		m.purge(300, func(n int) bool { return n%10 < test.tenths })
		// The reserve, which is what a full node has free, is a little larger than a segment.
		capacity, compression, short = before+(68<<10), test.stillOn, true
		m.passes(50)
		newest, after := m.log.Newest(), m.log.Totals().Disk
		want := before + 4<<10
		if test.stillOn {
			want = before - before*int64(test.tenths)/20
		}
		if m.passes(2); after > want || m.log.Newest() != newest {
			t.Errorf("%+v: the log went from %d to %d bytes, and then from %+v to %+v", test, before, after, newest, m.log.Newest())
		}
		if peak > capacity+(64<<10) { // the disk in memory does not refuse to preallocate a segment
			t.Errorf("%+v: %d bytes were used on a disk of %d", test, peak, capacity)
		}
		m.checkBodies(300 - 30*test.tenths)
	}
}

// Each attempt to compress without enough space would fill the disk for a moment.
func TestCompressionBacksOffWithoutSpace(t *testing.T) {
	free := int64(1 << 10)
	var need int64
	m := withCompactor(t, storage.CompactorConfig{
		Compression: on, Space: func() (int64, bool) { return free, true }, NeedSpace: func(n int64) { need = n },
	})
	m.deliverText(0, 100)
	if err := m.c.Pass(t.Context()); !errors.Is(err, covey.DiskFull) {
		t.Fatalf("the first pass returned %v", err)
	}
	if m.passes(2); need < 60<<10 {
		t.Errorf("the compactor asks for %d bytes, want a segment", need)
	}
	free = 68 << 10
	if m.passes(20); m.c.Usage().Compressed < 5 || need != 0 {
		t.Errorf("with more space the usage is %+v, and the compactor asks for %d bytes", m.c.Usage(), need)
	}
}

func TestEraseContinuesBelowItsFirstSegment(t *testing.T) {
	m := withCompactor(t, storage.CompactorConfig{})
	m.deliverText(0, 50)
	m.purge(50, func(n int) bool { return n == 49 })
	ctx, cancel := context.WithCancel(t.Context())
	opts := storage.CompactOptions{Erase: true}
	opts.Sealed = func(before uint64) {
		opts.Before = before
		cancel()
	}
	if _, err := m.c.Compact(ctx, opts); !errors.Is(err, context.Canceled) {
		t.Fatalf("error %v", err)
	}
	m.deliverText(50, 100)
	m.compact(opts)
	if first := m.log.Segments()[0].Number; first != opts.Before || m.inLog(marker(49)) {
		t.Errorf("the log starts at segment %d, want %d without the purged message", first, opts.Before)
	}
}

func TestCompactNow(t *testing.T) {
	m := withCompactor(t, storage.CompactorConfig{Compression: on})
	m.deliverText(0, 200)
	m.purge(200, func(n int) bool { return n%5 < 2 })
	last := map[storage.CompactStep]storage.CompactProgress{}
	r := m.compact(storage.CompactOptions{Progress: func(p storage.CompactProgress) { last[p.Step] = p }})
	u := m.c.Usage()
	if r.Compacted == 0 || r.Compressed == 0 || len(r.Skipped) > 0 || r.After != u.Disk || 4*r.After > r.Before {
		t.Errorf("result %+v, usage %+v", r, u)
	}
	if u.Compressed != u.Segments-1 || u.Dead > u.Disk/9 {
		t.Errorf("usage is %+v, want every sealed segment compressed and a tenth dead", u)
	}
	if p := last[storage.StepCompress]; last[storage.StepCompact].Total == 0 || p.Done != p.Total {
		t.Errorf("progress ended with %+v", last)
	}
	if spare := m.log.Newest().Spare; spare > 4<<10 { // a sixteenth of a segment stays allocated for deletions
		t.Errorf("%d bytes are preallocated, which a full disk needs for other things", spare)
	}
	if again := m.compact(storage.CompactOptions{}); again.Compacted+again.Compressed > 0 {
		t.Errorf("a second run did %+v", again)
	}
	m.checkBodies(120)
}

func TestErase(t *testing.T) {
	m := withCompactor(t, storage.CompactorConfig{Compression: on})
	m.deliverText(0, 100)
	purged := []int{3, 99} // 99 is in the active segment
	m.passes(1)
	m.purge(100, func(n int) bool { return slices.Contains(purged, n) })
	for range 2 { // the second time, the purged message is in a compressed segment of copies
		if !m.inLog(marker(purged[0])) {
			t.Fatal("the marker is not found before the erasure")
		}
		if r := m.compact(storage.CompactOptions{Erase: true}); len(r.Skipped) > 0 {
			t.Errorf("skipped %+v", r.Skipped)
		}
		for _, n := range purged {
			if m.inLog(marker(n)) {
				t.Errorf("message %d is still in the log", n)
			}
		}
		purged = []int{40}
		m.purge(100, func(n int) bool { return n == 40 })
	}
	if r := m.compact(storage.CompactOptions{Erase: true}); r.Compacted > 1 {
		t.Errorf("an erasure with nothing new to erase rewrote %d segments", r.Compacted)
	}
	m.checkBodies(97)
}

func TestEraseNamesWhatItSkips(t *testing.T) {
	m := withCompactor(t, storage.CompactorConfig{})
	m.deliverText(0, 100)
	m.purge(100, func(n int) bool { return n == 0 })
	hold := m.log.Hold(1)
	extents, err := m.states[1].Body(50)
	if err != nil {
		t.Fatal(err)
	}
	m.disk.Flip(fmt.Sprintf("/log/%016x.log", extents[0].Segment), int64(extents[0].Offset), 1)
	r := m.compact(storage.CompactOptions{Erase: true, Wait: time.Nanosecond})
	want := []storage.SkippedSegment{
		{Number: 1, Reason: "a snapshot, backup or repair is using it"},
		{Number: extents[0].Segment, Reason: "it has a corrupt message that has not been repaired"},
	}
	if !slices.Equal(r.Skipped, want) {
		t.Errorf("skipped %+v, want %+v", r.Skipped, want)
	}
	hold.Release()
	if r = m.compact(storage.CompactOptions{Erase: true, Wait: time.Nanosecond}); len(r.Skipped) != 1 || m.inLog(marker(0)) {
		t.Errorf("after the hold was released, skipped %+v", r.Skipped)
	}
}

// The intact parts of a repaired body stay where they are, so the segment's usage need not change
// after the compactor has noted the corruption.
func TestEraseAfterARepair(t *testing.T) {
	now := time.Now()
	m := withCompactor(t, storage.CompactorConfig{Now: func() time.Time { return now }})
	m.deliverText(0, 10)
	m.purge(10, func(n int) bool { return n == 0 })
	extents, err := m.states[1].Body(5)
	if err != nil {
		t.Fatal(err)
	}
	erase := storage.CompactOptions{Erase: true, Wait: time.Nanosecond}
	for _, skipped := range []int{1, 0} {
		m.disk.Flip("/log/0000000000000001.log", int64(extents[0].Offset), 1) // the second time repairs it
		if r := m.compact(erase); len(r.Skipped) != skipped {
			t.Errorf("skipped %+v, want %d segments", r.Skipped, skipped)
		}
		now = now.Add(3 * time.Second)
	}
	m.checkBodies(9)
}

// An erasure is the operator's way to replace a file that is down to one copy of its block table.
func TestEraseRewritesASegmentWithACorruptTable(t *testing.T) {
	m := withCompactor(t, storage.CompactorConfig{Compression: on})
	m.deliverText(0, 10)
	erase := storage.CompactOptions{Erase: true}
	m.compact(erase)
	m.disk.Flip(fmt.Sprintf("/log/%016x.log", m.log.Segments()[0].Number), 50, 1)
	m.compact(erase)
	if errs := seglog.Check(seglog.Config{Dir: "/log", FS: m.disk}); errs != nil {
		t.Error(errs)
	}
	m.checkBodies(10)
}

// While a pass is copying, the disk watcher must not turn the free space back into the reserve.
func TestFullDiskKeepsItsSpaceDuringAPass(t *testing.T) {
	var needs []int64
	m := withCompactor(t, storage.CompactorConfig{
		Space: func() (int64, bool) { return 1 << 20, true }, NeedSpace: func(n int64) { needs = append(needs, n) },
	})
	m.deliverAndDelete(3)
	if m.passes(1); len(needs) != 2 || needs[0] < 280_000 || needs[1] != 0 {
		t.Errorf("the compactor asked for %d bytes, want space for all copies and then none", needs)
	}
}

// With compression off, erasing would leave the log at its uncompressed size.
func TestEraseChecksSpaceFirst(t *testing.T) {
	t.Parallel()
	compression := true
	m := withCompactor(t, storage.CompactorConfig{
		Compression: func() bool { return compression }, Space: func() (int64, bool) { return 200 << 10, false },
	})
	m.deliverText(0, 200)
	m.compact(storage.CompactOptions{})
	compression = false
	if r, err := m.c.Compact(t.Context(), storage.CompactOptions{Erase: true}); !errors.Is(err, covey.DiskFull) || r.Compacted > 0 {
		t.Errorf("result %+v, error %v", r, err)
	}
	compression = true
	m.compact(storage.CompactOptions{Erase: true})
}

// The power fails before every few file operations of an erasure, which is then run again.
func TestEraseCrash(t *testing.T) {
	t.Parallel()
	disk := durabletest.NewDisk()
	m := startMachine(t, disk, t.TempDir())
	m.deliverText(0, 40)
	m.purge(40, func(n int) bool { return n == 20 })
	m.close()
	erase := storage.CompactOptions{Erase: true}
	for n := 0; ; n += 3 {
		d := disk.Clone()
		r := startMachine(t, d, copyFiles(t, m.dir))
		r.countingCompactor(storage.CompactorConfig{Compression: on})
		d.StopAfter(n)
		_, err := r.c.Compact(t.Context(), erase)
		crashed := copyFiles(t, r.dir)
		r.close()
		d.Crash(uint64(n))
		r = startMachine(t, d, crashed)
		r.checkBodies(39)
		if err != nil {
			r.countingCompactor(storage.CompactorConfig{Compression: on})
			r.compact(erase)
			r.checkBodies(39)
		}
		if r.inLog(marker(20)) || t.Failed() {
			t.Fatalf("after a crash before operation %d (%v), mail is lost or not erased", n, err)
		}
		if r.close(); err == nil {
			if n < 20 {
				t.Errorf("an erasure made only %d operations", n)
			}
			return
		}
	}
}

func TestRunCompressesInTheBackground(t *testing.T) {
	tick, asked := make(chan time.Time), make(chan struct{}, 1)
	m := withCompactor(t, storage.CompactorConfig{Tick: tick, CompressAfter: -1, Compression: func() bool {
		select {
		case asked <- struct{}{}:
		default:
		}
		return true
	}})
	m.deliverText(0, 60)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- m.c.Run(ctx) }()
	tick <- noon
	// One tick is enough for all segments. The compactor asks before each, including the last.
	for t := m.log.Totals(); t.Compressed < t.Segments-2; t = m.log.Totals() {
		<-asked
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	m.checkBodies(60)
}

// The compactor must notice when a shard's state is replaced, since its bodies are then elsewhere.
func TestCompactorFollowsAReopenedShard(t *testing.T) {
	m := withCompactor(t, storage.CompactorConfig{})
	m.deliverText(0, 50)
	m.passes(1)
	m.deliverText(50, 100)
	if err := m.states[1].Close(); err != nil {
		t.Fatal(err)
	}
	var err error
	if m.states[1], err = storage.Open(storage.Config{Shard: 1, Path: m.dir + "/shard1", Log: m.log}); err != nil {
		t.Fatal(err)
	}
	if m.passes(1); m.c.Usage().Live != 400_000 {
		t.Errorf("usage is %+v", m.c.Usage())
	}
	m.checkBodies(100)
}
