package scenarios

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey/backup/s3/s3test"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/test/process"
)

const backupBucket = "s3://" + s3test.Bucket + "/mail"

var backupUsers = []string{"alice", "bob", "carol", "dave"}

// threeNodes starts a cluster in the subdirectories 0, 1 and 2 of dir, and waits until every shard
// has three replicas.
func threeNodes(t *testing.T, dir string) []*process.Node {
	t.Helper()
	var nodes []*process.Node
	first := "" // peer address
	for i := range 3 {
		env := []string{"COVEY_CLUSTER_SHARDS=4", fmt.Sprintf("COVEY_NODE_HOSTNAME=n%d.example.org", i)}
		if i > 0 {
			env = append(env, "COVEY_CLUSTER_JOIN="+first, "COVEY_CLUSTER_SECRET_FILE="+filepath.Join(dir, "0", "cluster.secret"))
		}
		nodes = append(nodes, process.Start(t, covey, filepath.Join(dir, fmt.Sprint(i)), env...))
		if i == 0 {
			first = coveyJSON[admin.Status](t, nodes[0], "status").Peers[0].Address
		}
	}
	awaitSettled(t, 3, nodes...)
	return nodes
}

// coveyJSON runs a command that must succeed, and decodes its output.
func coveyJSON[T any](t *testing.T, n *process.Node, args ...string) (v T) {
	t.Helper()
	out, err := n.Covey(t.Context(), "", append(args, "--json")...)
	if err == nil {
		err = json.Unmarshal([]byte(out), &v)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return v
}

// A sentMessage is a message that a node has acknowledged.
type sentMessage struct{ user, subject, text string }

// A mailLoad sends mail to several nodes until it is stopped.
type mailLoad struct {
	stop func()

	mu   sync.Mutex // guards sent
	sent []sentMessage
}

func startMailLoad(t *testing.T, nodes []*process.Node) *mailLoad {
	var senders sync.WaitGroup
	done := make(chan struct{})
	l := &mailLoad{stop: sync.OnceFunc(func() { close(done); senders.Wait() })}
	t.Cleanup(l.stop)
	for i, n := range nodes {
		senders.Go(func() {
			for seq := 0; ; seq++ {
				select {
				case <-done:
					return
				case <-time.After(10 * time.Millisecond):
					l.send(n, fmt.Sprintf("%d-%d", i, seq), seq)
				}
			}
		})
	}
	return l
}

// send sends one message to two users, and records it if it is acknowledged.
func (l *mailLoad) send(n *process.Node, subject string, seq int) {
	lines := 10
	if seq%100 == 7 {
		lines = 5000 // large enough to be stored in chunks
	}
	text := fmt.Sprintf("From: x@example.net\r\nMessage-ID: <%s@example.net>\r\nSubject: %[1]s\r\n\r\n", subject) +
		strings.Repeat(fmt.Sprintf("%x\r\n", sha256.Sum256([]byte(subject))), lines)
	first, second := backupUsers[seq%len(backupUsers)], backupUsers[(seq+1)%len(backupUsers)]
	c, err := mailclient.Server{Addr: n.Addr("smtp")}.Connect()
	if err != nil {
		return
	}
	defer c.Close()
	if _, err := c.Ask("EHLO client.example.net", "MAIL FROM:<x@example.net>", "RCPT TO:<"+first+"@example.org>", "RCPT TO:<"+second+"@example.org>", "DATA", text+"."); err != nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = append(l.sent, sentMessage{first, subject, text}, sentMessage{second, subject, text})
}

func (l *mailLoad) acknowledged() []sentMessage {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.sent)
}

// await waits for n more deliveries.
func (l *mailLoad) await(t *testing.T, n int) {
	t.Helper()
	want := len(l.acknowledged()) + n
	waitFor(t, "more mail", func() string {
		if got := len(l.acknowledged()); got < want {
			return fmt.Sprintf("%d of %d deliveries", got, want)
		}
		return ""
	})
}

// awaitBackup waits until the backup status that n reports satisfies a condition, and returns it.
func awaitBackup(t *testing.T, n *process.Node, what string, ok func(admin.BackupStatus) bool) (s admin.BackupStatus) {
	t.Helper()
	waitFor(t, what, func() string {
		if s = coveyJSON[admin.BackupStatus](t, n, "backup", "set"); ok(s) {
			return ""
		}
		text, _ := json.Marshal(s)
		return string(text)
	})
	return s
}

// The schedule continues on another node when the node that ran it is killed, and after the secret
// that seals its key has been replaced.
func TestBackupScheduleSurvivesItsNode(t *testing.T) {
	s3test.Start(t).Setenv(t)
	dir := t.TempDir()
	nodes := threeNodes(t, dir)
	if err := nodes[0].AddUsers(t.Context(), "example.org", backupUsers...); err != nil {
		t.Fatal(err)
	}
	startMailLoad(t, nodes[:1]).await(t, 20)
	coveyJSON[admin.BackupStatus](t, nodes[1], "backup", "set", "--to", backupBucket, "--key-file", filepath.Join(dir, "key"), "--every", "2s")
	awaitBackup(t, nodes[0], "a run on n1", func(s admin.BackupStatus) bool { return s.LastGood != nil && s.LastGood.Node == "n1.example.org" })
	if _, err := nodes[0].Covey(t.Context(), "", "secret", "rotate"); err != nil {
		t.Fatal(err)
	}
	nodes[1].Kill()
	killed := time.Now()
	last := awaitBackup(t, nodes[2], "a run on another node", func(s admin.BackupStatus) bool {
		return s.LastGood.Started.After(killed) && s.LastGood.Node != "n1.example.org"
	}).LastGood
	t.Logf("%s completed a run %v after n1 was killed", last.Node, last.Finished.Sub(killed))
	for _, n := range []*process.Node{nodes[0], nodes[2]} {
		metrics := command(t, "", "curl", "-sS", "http://"+n.Addr("metrics")+"/metrics")
		if !strings.Contains(metrics, "\ncovey_backup_last_success_timestamp_seconds 1.") {
			t.Errorf("%s does not export the time of the last backup", n.Data)
		}
	}
	if out, err := nodes[2].Covey(t.Context(), "", "backup", "verify"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// If no live node sees the repository, none creates another, and status reports the missed runs.
func TestBackupDirectoryLostWithItsNode(t *testing.T) {
	dir := t.TempDir()
	nodes := threeNodes(t, dir)
	dest := filepath.Join(dir, "backups")
	coveyJSON[admin.BackupStatus](t, nodes[1], "backup", "set", "--to", dest, "--key-file", filepath.Join(dir, "key"), "--every", "2s")
	awaitBackup(t, nodes[0], "the first run", func(s admin.BackupStatus) bool { return s.LastGood != nil })
	nodes[1].Kill()
	if err := os.Rename(dest, dest+".lost"); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(dest, 0o700); err != nil { // like an unmounted mount point
		t.Fatal(err)
	}
	awaitBackup(t, nodes[0], "missed runs", func(s admin.BackupStatus) bool { return s.Missed > 0 })
	if out, err := nodes[2].Covey(t.Context(), "", "status"); err != nil || !strings.Contains(out, "missed") {
		t.Errorf("status does not report missed runs: %v\n%s", err, out)
	}
	if files, err := os.ReadDir(dest); err != nil || len(files) > 0 {
		t.Errorf("the empty mount point now has %v, %v", files, err)
	}
}
