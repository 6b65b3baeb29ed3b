package repair

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/folder"
)

var errBadPage = damage.Mark(errors.New("bad page"))

func ledgerIn(dir string) *Ledger {
	return OpenLedger(&folder.Folder{FS: durable.OS(), Dir: dir}, slog.New(slog.DiscardHandler))
}

func TestOnlyDamageIsRecorded(t *testing.T) {
	l := ledgerIn(t.TempDir())
	l.Report(1, nil)
	l.Failed(1, covey.Errorf(covey.Corrupt, "schema version 99 is too new"))
	l.Report(2, errBadPage)
	if l.Damaged(1) || !l.Damaged(2) {
		t.Errorf("got %+v, want only shard 2", l.all())
	}
}

func TestOnlyALaterCheckEndsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := ledgerIn(t.TempDir())
		l.Report(1, errBadPage)
		began := <-time.After(time.Second)
		l.Report(2, errBadPage)
		l.Passed(1, began)
		l.Passed(2, began)
		if l.Damaged(1) || !l.Damaged(2) {
			t.Errorf("got %+v, want only shard 2", l.all())
		}
		l.move(2, found, dropping)
		l.Passed(2, began.Add(time.Hour))
		if !l.Damaged(2) {
			t.Error("a check has canceled the drop of a replica that was removed")
		}
	})
}

func TestDailyLimitSurvivesRestarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		l := ledgerIn(dir)
		for _, to := range []stage{dropping, copying} {
			l.Report(1, errBadPage)
			if l.all()[1].tooSoon() {
				t.Fatalf("the limit keeps the first repair from reaching %s", to)
			}
			if err := l.advance(1, to); err != nil {
				t.Fatal(err)
			}
			l = ledgerIn(dir)
		}
		l.Report(1, errBadPage)
		<-time.After(minInterval - time.Second)
		if !l.all()[1].tooSoon() {
			t.Error("a second repair may start within a day")
		}
		<-time.After(time.Second)
		if l.all()[1].tooSoon() {
			t.Error("the limit lasts longer than a day")
		}
	})
}

func TestRepairIsShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := ledgerIn(t.TempDir())
		registry := prometheus.NewRegistry()
		registry.MustRegister(l.Collectors()...)
		want := func(want string) {
			t.Helper()
			metrics, err := registry.Gather()
			if err != nil {
				t.Fatal(err)
			}
			got := fmt.Sprint(metrics[0].Metric[0].Gauge.GetValue(), metrics[1].Metric[0].Gauge.GetValue())
			for _, r := range l.Describe(1) {
				got += " " + r.State
			}
			if got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		want("0 0")
		l.Report(1, errBadPage)
		want("1 0 damaged")
		l.move(1, found, copying)
		want("1 0 copying")
		l.move(1, copying, repaired)
		want("0 1 repaired")
		<-time.After(minInterval)
		want("0 0 repaired")
		<-time.After(shownFor)
		want("0 0")
	})
}

func TestRecoveryCancelsTheDropOfTheDirectory(t *testing.T) {
	dir := t.TempDir()
	l := ledgerIn(dir)
	l.Report(covey.DirectoryShard, errBadPage)
	if err := errors.Join(l.advance(covey.DirectoryShard, dropping), Startup{Ledger: ledgerIn(dir)}.Cancel()); err != nil {
		t.Fatal(err)
	}
	if e := ledgerIn(dir).all()[covey.DirectoryShard]; e.Stage != found || e.tooSoon() {
		t.Errorf("got %+v, want a finding whose repair can start again", e)
	}
}

func TestFlippedBitChangesNoRecord(t *testing.T) {
	stored := record{Shards: map[covey.ShardID]entry{1: {Stage: dropping, Cause: "<bad> page"}}, Peers: []string{"mail2:7000"}}.encode()
	if _, err := decodeRecord(stored); err != nil {
		t.Fatal(err)
	}
	for bit := range 8 * len(stored) {
		b := bytes.Clone(stored)
		b[bit/8] ^= 1 << (bit % 8)
		if r, err := decodeRecord(b); err == nil && !bytes.Equal(r.encode(), stored) {
			t.Errorf("accepted %s", b)
		}
	}
}

func TestOneRemovalAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r removals
		wantStarted := func(want map[covey.ShardID]covey.NodeID) {
			t.Helper()
			if got := r.start(); !maps.Equal(got, want) {
				t.Fatalf("started %v, want %v", got, want)
			}
		}
		r.request(1, 7)
		r.request(1, 8)
		r.request(2, 8)
		wantStarted(map[covey.ShardID]covey.NodeID{1: 7, 2: 8})
		r.request(1, 8)
		wantStarted(nil)
		r.finish(1, errChanging)
		if queued, err := r.request(1, 7); queued || !errors.Is(err, errChanging) {
			t.Fatalf("during the backoff: queued %v, error %v", queued, err)
		}
		<-time.After(minBackoff)
		r.request(1, 7)
		wantStarted(map[covey.ShardID]covey.NodeID{1: 7})
	})
}

func FuzzDecode(f *testing.F) {
	f.Add(report{0: true, 3: false}.encode())
	f.Add(record{Shards: map[covey.ShardID]entry{1: {Stage: found}}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, err := decodeReport(b); err == nil {
			if again, err := decodeReport(r.encode()); err == nil && !maps.Equal(again, r) {
				t.Errorf("%v became %v", r, again)
			}
		}
		if r, err := decodeRecord(b); err == nil {
			if _, err := decodeRecord(r.encode()); err != nil {
				t.Errorf("%+v cannot be read again: %v", r, err)
			}
		}
	})
}
