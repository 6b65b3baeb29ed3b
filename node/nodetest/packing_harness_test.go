package nodetest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/sqlitefile"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pausePacking leaves a node enough disk space for mail, but too little for the packing job.
func pausePacking(n *Node) { n.freeBytes.Store(3 * n.Config.Limits.DiskReserve) }

func resumePacking(n *Node) { n.freeBytes.Store(0) }

// A fullInbox has more messages than one step converts or packs.
type fullInbox struct {
	user    string
	shard   covey.ShardID
	fetched []mailclient.Response
}

const fullInboxSize = 5 << 6

func newFullInbox(t *testing.T, n *Node) fullInbox {
	t.Helper()
	box := fullInbox{user: Users()[0], shard: n.Shard(Users()[0])}
	for i := range 5 {
		noError(t, n.Send(box.user, fmt.Sprint("message", i)))
	}
	runIMAP(t, n, box.user, append([]string{"SELECT INBOX"}, slices.Repeat([]string{"COPY 1:* INBOX", "NOOP"}, 6)...)...)
	box.fetched = box.fetch(t, n)
	if len(box.fetched) < fullInboxSize {
		t.Fatalf("fetched %d messages, want %d", len(box.fetched), fullInboxSize)
	}
	return box
}

func (b fullInbox) fetch(t *testing.T, n *Node) (list []mailclient.Response) {
	t.Helper()
	WaitFor(t, "the inbox can be read", func() bool { // its leader may change
		d, err := n.Login(b.user)
		if err != nil {
			return false
		}
		defer d.Close()
		if _, err = d.IMAP("EXAMINE INBOX"); err == nil {
			list, err = d.IMAP("FETCH 1:* (UID INTERNALDATE ENVELOPE BODY.PEEK[])")
		}
		return err == nil
	})
	return list
}

func (b fullInbox) wantUnchanged(t *testing.T, n *Node) {
	t.Helper()
	if diff := cmp.Diff(b.fetched, b.fetch(t, n)); diff != "" {
		t.Fatalf("the inbox has changed (-want +got):\n%.2000s", diff)
	}
	if problems := MustRun(t, n, ops.NodeCheck, admin.Empty{}).Problems; len(problems) > 0 {
		t.Fatalf("the check found %q", problems)
	}
}

func shardFile(n *Node, id covey.ShardID) string {
	return filepath.Join(n.Config.Node.Data, "shards", fmt.Sprintf("%04d.db", id))
}

// queryShard returns the first column of a query's result. The node must be stopped.
func queryShard(t *testing.T, n *Node, id covey.ShardID, query string) (rows []string) {
	t.Helper()
	conn, err := sqlitefile.Open(shardFile(n, id), "")
	noError(t, err)
	defer conn.Close()
	noError(t, sqlitex.ExecuteTransient(conn, query, &sqlitex.ExecOptions{ResultFunc: func(row *sqlite.Stmt) error {
		value := make([]byte, row.ColumnLen(0))
		row.ColumnBytes(0, value)
		rows = append(rows, string(value))
		return nil
	}}))
	return rows
}

func wantSchema(t *testing.T, n *Node, want string, shards ...covey.ShardID) {
	t.Helper()
	for _, id := range shards {
		if got := queryShard(t, n, id, "PRAGMA user_version")[0]; got != want {
			t.Errorf("shard %d has schema %s, want %s", id, got, want)
		}
	}
}

// editShard stops a node, changes one of its shards, and starts it again.
func editShard(t *testing.T, n *Node, id covey.ShardID, edit func(*testing.T, storage.State)) {
	t.Helper()
	n.Stop()
	st, err := storage.Open(storage.Config{Shard: id, Path: shardFile(n, id)})
	noError(t, err)
	edit(t, st)
	_, err = st.Checkpoint()
	noError(t, err)
	noError(t, st.Close())
	n.Start()
}

func convertPartly(t *testing.T, st storage.State) {
	if done, err := storage.Convert(st); done || err != nil {
		t.Fatalf("the first step of the conversion: done %v, error %v", done, err)
	}
}

func packPartly(t *testing.T, st storage.State) {
	for done := false; !done; {
		var err error
		done, err = storage.Convert(st)
		noError(t, err)
	}
	packer := storage.NewPacker(st, storage.PackOptions{})
	for packed := 0; packed == 0; _, packed = packer.Progress() {
		if done, err := packer.Step(); done || err != nil {
			t.Fatalf("a step toward the first pack: done %v, error %v", done, err)
		}
	}
}

// newBackup creates a repository, and returns a function that adds a run to it.
func newBackup(t *testing.T, n *Node) func() (*backup.RunResult, *backup.Reader, error) {
	t.Helper()
	key, err := backup.NewKey()
	noError(t, err)
	repo, err := backup.Create(t.Context(), backup.NewDirStore(t.TempDir()), key)
	noError(t, err)
	return func() (*backup.RunResult, *backup.Reader, error) {
		client := admin.NewClient(n.Config.Node.Data)
		defer client.Close()
		result, err := repo.Run(t.Context(), backup.Cluster{Mail: transfer.NewClient(client.Transfer), Directory: client.DumpDirectory}, backup.RunOptions{})
		if err != nil {
			return nil, nil, err
		}
		run, err := repo.OpenRun(t.Context(), time.Time{})
		return result, run, err
	}
}

func backUpNode(t *testing.T, n *Node) *backup.Reader {
	t.Helper()
	_, run, err := newBackup(t, n)()
	noError(t, err)
	return run
}

func restoredNode(t *testing.T, run *backup.Reader) *Node {
	t.Helper()
	n := New(t, Options{Shards: 2}).Node()
	n.Config.Cluster.SecretFile = "" // the backup has the secret
	_, err := node.Restore(t.Context(), run, node.RestoreOptions{Data: n.Config.Node.Data, Limits: n.Config.Limits})
	noError(t, err)
	n.Start()
	return n
}

func wantMention(t *testing.T, what string, got any, parts ...string) {
	t.Helper()
	text := fmt.Sprintf("%+v", got)
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%s does not mention %q: %s", what, part, text)
		}
	}
}
