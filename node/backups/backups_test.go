package backups

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer/transfertest"
)

// A testCluster is three schedulers that share a directory and a clock, and have no mail.
type testCluster struct {
	t     *testing.T
	nodes []*scheduler
	dest  string
	repo  *backup.Repository
	key   *backup.Key

	mu      sync.Mutex // guards texts
	texts   map[string]string
	id      covey.ClusterID
	level   uint32
	now     time.Time
	secrets []peer.Secret
	dead    covey.NodeID
	dumpErr error
	parents []directory.Ancestor
	joined  time.Time // when the third node joined
}

func (c *testCluster) Cluster() (covey.ClusterID, uint32) { return c.id, 1 }
func (c *testCluster) Level() uint32                      { return c.level }
func (c *testCluster) Confirm(context.Context) error      { return nil }

func (c *testCluster) Nodes() []directory.Node {
	return []directory.Node{{ID: 1}, {ID: 2}, {ID: 3, Joined: c.joined}}
}

func (c *testCluster) Text(name string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.texts[name]
}

func (c *testCluster) SetText(_ context.Context, name, value string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.texts[name] = value
	return nil
}

func newSecret(t *testing.T) peer.Secret {
	t.Helper()
	s, err := peer.NewSecret(rand.Reader)
	must(t, err)
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newTestCluster returns a cluster with an hourly schedule that was set on node b at 10:20.
func newTestCluster(t *testing.T) *testCluster {
	c := &testCluster{
		t: t, dest: filepath.Join(t.TempDir(), "backups"), texts: map[string]string{}, id: covey.ClusterID{1}, level: directory.LevelBackup,
		now: time.Date(2026, 3, 1, 10, 20, 0, 0, time.UTC), secrets: []peer.Secret{newSecret(t)},
	}
	mail := transfertest.Server(mailboxtest.New(t, 1)).Serve
	for i, name := range []string{"a", "b", "c"} {
		c.nodes = append(c.nodes, &scheduler{Service: New(Config{
			Directory: c, Node: covey.NodeID(i + 1), Hostname: name, Transfer: mail, Logger: slog.New(slog.DiscardHandler),
			Secrets: func() []peer.Secret { return c.secrets }, Dead: func(id covey.NodeID) bool { return id == c.dead },
			Leads: func() bool { return i == 0 }, Now: func() time.Time { return c.now },
			Dump: func(_ context.Context, fn func(*directory.Dump) error) error {
				if c.dumpErr != nil {
					return c.dumpErr
				}
				return fn(&directory.Dump{Head: &directory.DumpHead{Cluster: c.id.String(), Shards: 1, Version: "1", Ancestors: c.parents}})
			},
		})})
	}
	var err error
	c.key, err = backup.NewKey()
	must(t, err)
	c.repo, err = backup.Create(t.Context(), backup.NewDirStore(c.dest), c.key)
	must(t, err)
	c.set(admin.BackupRequest{
		Target:  &admin.BackupTarget{Destination: c.dest, Repository: c.repo.ID()},
		Secrets: &admin.BackupSecrets{Key: c.key.Marshal(), SecretKey: "hunter2"},
	})
	return c
}

func (c *testCluster) set(r admin.BackupRequest) {
	c.t.Helper()
	_, err := c.nodes[1].Set(c.t.Context(), r)
	must(c.t, err)
}

// advance moves the clock, gives every live node its turn, and returns the status.
func (c *testCluster) advance(d time.Duration) admin.BackupStatus {
	c.now = c.now.Add(d)
	for range 4 {
		for _, n := range c.nodes {
			if n.cfg.Node == c.dead {
				continue
			}
			if n.step(c.t.Context()); n.job != nil {
				<-n.job.done
				n.step(c.t.Context())
			}
		}
		c.now = c.now.Add(turnDelay)
	}
	return c.nodes[2].Status()
}

func (c *testCluster) wantRuns(want int) {
	c.t.Helper()
	if runs, err := c.repo.Runs(c.t.Context()); err != nil || len(runs) != want {
		c.t.Fatalf("at %v: %d runs, %v; want %d", c.now, len(runs), err, want)
	}
}

func TestScheduleMovesToAnotherNode(t *testing.T) {
	c := newTestCluster(t)
	if s := c.advance(0); s.LastGood == nil || s.LastGood.Node != "b" || s.Next.UTC().Format(time.TimeOnly) != "11:00:00" {
		t.Fatalf("after the first run: %+v", s)
	}
	c.advance(30 * time.Minute)
	c.wantRuns(1)

	must(t, c.nodes[1].claim(t.Context()))
	c.now = c.now.Add(10 * time.Minute)
	must(t, c.nodes[1].claim(t.Context()))
	if c.nodes[0].myTurn(c.mustSetting()) || c.nodes[0].Status().RunningOn != "b" {
		t.Error("the run in progress on b is ignored")
	}
	c.dead = 2
	if s := c.advance(0); s.LastGood.Node != "a" || len(s.Problems) > 0 {
		t.Errorf("after b died during its run: %+v", s)
	}
	c.wantRuns(2)

	c.set(admin.BackupRequest{Every: new(int64(day)), At: new(int64(2*3600 + 1800))})
	if s := c.advance(0); s.Next.UTC().Format(time.DateTime) != "2026-03-02 02:30:00" {
		t.Errorf("the daily run is due at %v", s.Next)
	}
}

func (c *testCluster) mustSetting() *setting {
	set, err := c.nodes[0].setting()
	must(c.t, err)
	return set
}

func TestOnlyTheStoredRepositoryIsUsed(t *testing.T) {
	c := newTestCluster(t)
	c.advance(0)
	c.dead = 2
	must(t, errors.Join(os.Rename(c.dest, c.dest+".away"), os.Mkdir(c.dest, 0o700)))
	if s := c.advance(3 * time.Hour); s.Missed != 3 || s.LastFailure != nil || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "node b is down") {
		t.Errorf("with the directory on a dead node: %+v", s)
	}
	// Create fails unless the directory is still empty.
	other, err := backup.Create(t.Context(), backup.NewDirStore(c.dest), c.key)
	must(t, err)
	c.dead = 0
	if s := c.advance(time.Hour); s.LastFailure == nil || s.LastFailure.Node != "b" || !strings.Contains(s.LastFailure.Error, other.ID()) {
		t.Errorf("with another repository in its place: %+v", s)
	}
	must(t, errors.Join(os.RemoveAll(c.dest), os.Rename(c.dest+".away", c.dest)))
	if s := c.advance(time.Minute); s.Missed != 0 || len(s.Problems) > 0 {
		t.Errorf("after the directory is back: %+v", s)
	}
	c.wantRuns(2)
}

func TestFailedRunIsReportedAndRetried(t *testing.T) {
	c := newTestCluster(t)
	c.dumpErr = errors.New("no quorum")
	if s := c.advance(0); s.LastGood != nil || len(s.Problems) != 1 || !strings.Contains(s.Problems[0], "no quorum") {
		t.Errorf("after a failure: %+v", s)
	}
	must(t, c.nodes[0].Report(t.Context(), admin.BackupOutcome{Run: "manual", Finished: c.now}))
	if s := c.advance(time.Hour); s.LastGood.Run != "manual" || s.Missed == 0 {
		t.Errorf("a manual run hides the broken schedule: %+v", s)
	}
	c.dumpErr = nil
	if s := c.advance(time.Minute); !s.LastGood.Scheduled || len(s.Problems) > 0 {
		t.Errorf("after the retry: %+v", s)
	}
}

func TestFullDestinationIsPruned(t *testing.T) {
	c := newTestCluster(t)
	c.advance(0)
	c.advance(time.Hour)
	c.wantRuns(2)
	c.set(admin.BackupRequest{Keep: new("0s")})
	c.dumpErr = covey.DiskFull
	c.advance(time.Hour)
	c.wantRuns(1)
}

func TestRestoredClusterIsPaused(t *testing.T) {
	c := newTestCluster(t)
	c.advance(0)
	c.id = covey.ClusterID{2}
	c.set(admin.BackupRequest{Every: new(int64(60))})
	if s := c.advance(time.Hour); s.State != admin.BackupPaused || !s.Inherited || s.LastGood != nil || len(s.Problems) > 0 {
		t.Errorf("after a restore: %+v", s)
	}
	c.wantRuns(1)
	c.set(admin.BackupRequest{State: admin.BackupOn})
	c.advance(0)
	c.wantRuns(2)
	c.set(admin.BackupRequest{State: admin.BackupPaused})
	c.advance(time.Hour)
	c.wantRuns(2)
}

func TestSecretsAreSealedAndSurviveRotation(t *testing.T) {
	c := newTestCluster(t)
	for _, secret := range []string{"AGE-SECRET", "hunter2", base64.StdEncoding.EncodeToString(c.key.Marshal())[:120]} {
		if text := c.Text(SettingText); strings.Contains(text, secret) || strings.Contains(string(c.mustSetting().Sealed), secret) {
			t.Errorf("the setting contains %q", secret)
		}
	}
	c.secrets = []peer.Secret{newSecret(t), c.secrets[0]}
	c.advance(0)
	c.secrets = c.secrets[:1]
	if got, err := c.nodes[2].Secrets(); err != nil || got.SecretKey != "hunter2" {
		t.Errorf("after the rotation: %v", err)
	}
	c.secrets = []peer.Secret{newSecret(t)}
	if _, err := c.nodes[2].Secrets(); !errors.Is(err, covey.Denied) {
		t.Errorf("with an unrelated secret: %v", err)
	}
}

func TestSettingWaitsForTheUpgrade(t *testing.T) {
	c := newTestCluster(t)
	c.level--
	if _, err := c.nodes[0].Set(t.Context(), admin.BackupRequest{State: admin.BackupOff}); err == nil || !strings.Contains(err.Error(), "finish the upgrade") {
		t.Errorf("got %v", err)
	}
}

func FuzzSetting(f *testing.F) {
	f.Add(`{"destination":"/x","every":3600,"at":60,"keep":"30d"}`)
	f.Add(`{"every":0}`)
	f.Fuzz(func(t *testing.T, text string) {
		now := time.Unix(1_800_000_000, 0)
		if s, _ := parseSetting(text); s != nil {
			if wait := s.slotAfter(now).Sub(now); wait <= 0 || wait > s.interval() {
				t.Errorf("the next run is in %v", wait)
			}
		}
	})
}
