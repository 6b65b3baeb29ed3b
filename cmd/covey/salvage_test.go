package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"zombiezen.com/go/sqlite"
	"zombiezen.com/go/sqlite/sqlitex"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/sqlitefile"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A salvageSite is a single node with alice in shard 1, which the tests damage, and bob in shard 2.
type salvageSite struct {
	t          *testing.T
	data       string
	node       *node.Node
	repository string
	key        string
	sent       int
}

var salvageAlice, salvageBob = transfer.Account{ID: 1, Shard: 1}, transfer.Account{ID: 2, Shard: 2}

func newSalvageSite(t *testing.T) *salvageSite {
	s := &salvageSite{t: t, data: t.TempDir(), repository: t.TempDir(), key: filepath.Join(t.TempDir(), "key")}
	s.start()
	s.run(0, "compact") // otherwise the layout of a new shard depends on how soon the test stops the node
	s.run(0, "domain", "add", "example.org")
	for _, address := range []string{"alice@example.org", "bob@example.org"} {
		_, err := call(t.Context(), dataFlags{Data: s.data}, ops.UserAdd, admin.UserRequest{Address: address, Hash: &cheapHash})
		s.check(err)
	}
	return s
}

func (s *salvageSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *salvageSite) start() {
	cfg := node.DefaultConfig(s.data, 0)
	cfg.Outbound.Disabled, cfg.Outbound.Resolver = true, []string{noResolver}
	cfg.Node.Hostname, cfg.Listen = "mail.example.org", node.ListenConfig{}
	cfg.Cluster.Shards, cfg.Limits.DiskReserve, cfg.Limits.SegmentSize = 2, 1<<20, 1<<20
	s.node = startNode(s.t, cfg)
}

func (s *salvageSite) stop() { s.check(s.node.Stop()) }

func (s *salvageSite) run(status int, args ...string) result {
	s.t.Helper()
	r := covey(s.t, "", append(args, "--data", s.data)...)
	s.t.Logf("covey %s\n%s%s", strings.Join(args, " "), r.out, r.err)
	if r.code != status {
		s.t.Fatalf("got status %d, want %d", r.code, status)
	}
	return r
}

func (s *salvageSite) backUp(status int) string {
	s.t.Helper()
	r := s.run(status, "backup", "run", "--to", s.repository, "--key-file", s.key)
	return r.out + r.err
}

// restore replaces the stopped node with one from the latest run.
func (s *salvageSite) restore() {
	s.data = s.t.TempDir()
	wantText(s.t, s.run(0, "restore", "--from", s.repository, "--key-file", s.key).err, "is incomplete")
	s.start()
}

func (s *salvageSite) export(status int, user string) (r exportResult) {
	s.t.Helper()
	s.check(json.Unmarshal([]byte(s.run(status, "export", user+"@example.org", s.t.TempDir(), "--json").out), &r))
	return r
}

func (s *salvageSite) wantMessages(user string, want int) {
	s.t.Helper()
	if got := s.export(0, user).Exported; got != want {
		s.t.Errorf("%s has %d messages, want %d", user, got, want)
	}
}

func (s *salvageSite) deliver(a transfer.Account, n int) {
	ctx, client := s.t.Context(), admin.NewClient(s.data)
	defer client.Close()
	mail := transfer.NewClient(client.Transfer)
	results, err := mail.Apply(ctx, a.Shard, storage.ImportMailbox{Account: a.ID, Name: storage.Inbox, Time: time.Now()})
	s.check(err)
	w := mail.NewAppender(a, results[0].Mailbox)
	for range n {
		s.sent++
		m := transfer.NewMessage{Date: time.Now(), Prefix: []byte("Received: by mail.example.org\r\n")}
		s.check(w.Add(ctx, m, strings.NewReader(fmt.Sprintf("Subject: %d\r\n\r\nHello.\r\n", s.sent))))
	}
	s.check(w.Flush(ctx))
}

func (s *salvageSite) shardFile() string { return filepath.Join(s.data, "shards", "0001.db") }

// sql runs a statement on the stopped node's first shard, and returns the number that it selects.
func (s *salvageSite) sql(statement string) (n int64) {
	conn, err := sqlitefile.Open(s.shardFile(), "")
	s.check(err)
	defer conn.Close()
	s.check(sqlitex.ExecuteTransient(conn, statement, &sqlitex.ExecOptions{ResultFunc: func(row *sqlite.Stmt) error {
		n = row.ColumnInt64(0)
		return nil
	}}))
	return n
}

// zeroPage overwrites the page whose number a query selects.
func (s *salvageSite) zeroPage(query string) {
	page, size := s.sql(query), s.sql("PRAGMA page_size")
	f, err := os.OpenFile(s.shardFile(), os.O_WRONLY, 0)
	s.check(err)
	_, err = f.WriteAt(make([]byte, size), (page-1)*size)
	s.check(errors.Join(err, f.Close()))
}

func TestSalvageCorruptPack(t *testing.T) {
	servertest.TakesLong(t)
	s := newSalvageSite(t)
	s.deliver(salvageAlice, 200)
	s.run(0, "compact")
	s.stop()
	s.sql("UPDATE pack_data SET data = substr(data, 2) WHERE id = (SELECT id FROM pack WHERE first = 65)")
	stopped := s.export(1, "alice")
	s.start()
	for _, r := range []exportResult{stopped, s.export(1, "alice")} {
		if r.Exported != 200 || r.Salvaged != 64 || len(r.Failures) != 1 || r.Failures[0].Message != "UIDs 65 to 128" {
			t.Errorf("got %+v, want all messages, and those of one pack salvaged", r)
		}
	}
	wantText(t, s.backUp(1), "is incomplete", `added at delivery of UIDs 65 to 128 in folder "INBOX" of alice@example.org`)
	s.stop()
	s.restore()
	s.wantMessages("alice", 200)
}

func TestSalvageDamagedPage(t *testing.T) {
	servertest.TakesLong(t)
	s := newSalvageSite(t)
	s.deliver(salvageAlice, 500)
	s.stop()
	const leaf = " FROM dbstat WHERE name = 'message' AND pagetype = 'leaf' LIMIT 1 OFFSET 1"
	rows := int(s.sql("SELECT ncell" + leaf))
	s.zeroPage("SELECT pageno" + leaf)
	stopped := s.export(1, "alice")
	s.start()
	for _, r := range []exportResult{stopped, s.export(1, "alice")} {
		// A lookup of the row on either side of the page reads it too.
		if r.Exported+r.Failed != 500 || r.Failed < rows || r.Failed > rows+2 || len(r.Failures) != 1 {
			t.Fatalf("got %+v, want all but the %d messages of one page", r, rows)
		}
	}
	wantText(t, s.backUp(1), fmt.Sprint(stopped.Exported, " messages"), stopped.Failures[0].Message+` in folder "INBOX" of alice@example.org`)
}

// These are the steps with which the operator of a single node gets back to a working server.
func TestRecoverFromUnusableShard(t *testing.T) {
	servertest.TakesLong(t)
	prepare := func(t *testing.T, page string) *salvageSite {
		s := newSalvageSite(t)
		s.deliver(salvageAlice, 3)
		s.backUp(0)
		s.deliver(salvageAlice, 2)
		s.deliver(salvageBob, 4)
		s.stop()
		s.zeroPage(page)
		s.start()
		return s
	}
	t.Run("cannot be opened", func(t *testing.T) {
		s := prepare(t, "SELECT 1")
		wantText(t, s.backUp(1), "new mail and other changes of alice@example.org", "covey restore")
		wantText(t, s.run(1, "export", "alice@example.org", t.TempDir()).err, "alice@example.org cannot be read", "--from")
		s.stop()
		wantText(t, s.run(1, "export", "alice@example.org", t.TempDir()).err, "alice@example.org cannot be read", "--from")
		s.wantMessages("bob", 4)
		s.restore()
		s.wantMessages("alice", 3)
		s.wantMessages("bob", 4)
	})
	t.Run("cannot be loaded", func(t *testing.T) {
		s := prepare(t, "SELECT rootpage FROM sqlite_schema WHERE name = 'delivered'")
		s.stop()
		if r := s.export(1, "alice"); r.Exported != 5 {
			t.Errorf("got %+v, want all 5 messages", r)
		}
	})
	t.Run("stopped by a command", func(t *testing.T) {
		s := prepare(t, "SELECT rootpage FROM sqlite_schema WHERE name = 'expunged'")
		s.deliver(salvageAlice, 1) // only in the log
		client := admin.NewClient(s.data)
		defer client.Close()
		expunge := storage.Expunge{Account: 1, Mailbox: 1, UIDs: []storage.UIDRange{{First: 1, Last: 1}}}
		if _, err := transfer.NewClient(client.Transfer).Apply(t.Context(), 1, expunge); err == nil {
			t.Fatal("the command did not stop the shard")
		}
		wantText(t, s.backUp(1), "new mail and other changes of alice@example.org")
		s.stop()
		exported := s.export(1, "alice")
		s.restore()
		s.run(0, "import", "maildir", "alice@example.org", exported.Path)
		s.wantMessages("alice", 6)
		s.wantMessages("bob", 4)
	})
}
