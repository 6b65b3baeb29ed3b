package node

import (
	"log/slog"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/forecast"
)

func diskUsageOf(t *testing.T, n *Node) admin.DiskUsage {
	t.Helper()
	return *call(t, n, ops.NodeStatus, admin.Empty{}).Peers[0].Disk
}

func TestDiskUsageFollowsMail(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	if u := diskUsageOf(t, n); u.Mail != 0 || u.Databases == 0 || u.Forecast() != "needs 3 days of history" {
		t.Errorf("a new node: %+v", u)
	}
	send(t, n, "to be deleted")
	sent := diskUsageOf(t, n)
	if sent.Mail == 0 || sent.Retained != 0 || sent.MailOnDisk+sent.Dead < sent.Mail {
		t.Errorf("with one message: %+v", sent)
	}
	pop(t, n).say("DELE 1", "+OK", "QUIT", "+OK")
	if u := diskUsageOf(t, n); u.Mail != sent.Mail || u.Retained < sent.Mail {
		t.Errorf("after deleting %d bytes: %+v", sent.Mail, u)
	}
	_, metrics := get(t, n, "/metrics")
	if strings.Contains(metrics, "\ncovey_disk_retained_plain_bytes 0\n") || strings.Contains(metrics, "covey_disk_until_full_seconds") {
		t.Error("the metrics have no retained mail, or a forecast without history")
	}
}

func TestStatusHasDiskUsageOfOtherNodes(t *testing.T) {
	t.Parallel()
	a, b, _ := twoNodes(t, func(*Config) {})
	reported := func() (nodes int) {
		for _, p := range call(t, a, ops.NodeStatus, admin.Empty{}).Peers {
			if p.Disk != nil && p.Disk.Databases > 0 {
				nodes++
			}
		}
		return nodes
	}
	servertest.WaitFor(t, "both nodes report", func() bool { return reported() == 2 })
	if err := b.Stop(); err != nil {
		t.Fatal(err)
	}
	if got := reported(); got != 1 {
		t.Errorf("%d nodes report while one is stopped, want 1", got)
	}
}

func TestForecastSurvivesRestartAndWarns(t *testing.T) {
	t.Parallel()
	const gib = 1 << 30
	cfg, sys := config(t.TempDir()), realSystem()
	var free atomic.Int64
	free.Store(10*gib + cfg.Limits.DiskReserve/16)
	sys.Free = func(string) (int64, error) { return free.Load(), nil }
	n := runOn(t, cfg, sys)
	var samples []forecast.Sample
	for days := int64(7); days >= 0; days-- {
		samples = append(samples, forecast.Sample{Time: time.Now().Add(-time.Duration(days) * 24 * time.Hour), Free: (10 + days) * gib})
	}
	n.disk.history.Store(&samples)
	if err := n.Stop(); err != nil {
		t.Fatal(err)
	}

	n = runOn(t, cfg, sys)
	s := call(t, n, ops.NodeStatus, admin.Empty{})
	if u := s.Peers[0].Disk; u.HistoryDays != 7 || u.DaysUntilFull == nil || math.Abs(*u.DaysUntilFull-10) > 0.11 {
		t.Fatalf("got %+v, want 10 days", u)
	}
	if !slices.ContainsFunc(s.Problems, func(p string) bool { return strings.Contains(p, "mail.example.org will be full in 10 days") }) {
		t.Errorf("no warning among %q", s.Problems)
	}
	if _, metrics := get(t, n, "/metrics"); !strings.Contains(metrics, "\ncovey_disk_until_full_seconds 8") {
		t.Error("the metrics do not have about 864,000 seconds")
	}
	free.Store(0)
	servertest.WaitFor(t, "the forecast says that the disk is full", func() bool { return diskUsageOf(t, n).Forecast() == "full now" })
}

func TestDiskRecordsUsableSpaceUnlessFull(t *testing.T) {
	const reserve = 64 << 10
	var free int64 = 10 * reserve
	d, err := openDisk(certFolder(t), func(string) (int64, error) { return free, nil }, reserve, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	d.record(now)
	free = 0
	if err := d.refresh(); err != nil {
		t.Fatal(err)
	}
	d.record(now.Add(time.Hour))
	if want := []forecast.Sample{{Time: now, Free: 10*reserve - reserve/16}}; !slices.Equal(d.samples(), want) {
		t.Errorf("got %v, want %v", d.samples(), want)
	}
}
