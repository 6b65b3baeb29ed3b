package main

import (
	"context"
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/test/process"
	"github.com/covey-mail/covey/transfer"
)

// cheapHash saves the time that hashing a password takes.
var cheapHash = "{SSHA256}" + base64.StdEncoding.EncodeToString(make([]byte, 40))

// backedUp runs a node whose accounts alice and bob have one message each, shares alice's mailbox with
// bob, and backs the node up. It returns the data directory and the flags that select the backup.
func backedUp(t *testing.T) (data string, from []string) {
	data, files := serve(t), t.TempDir()
	ok(t, "", "domain", "add", "example.org", "--data", data)
	ok(t, "", "cluster", "set", "--quota", "1GiB", "--data", data)
	client := admin.NewClient(data)
	defer client.Close()
	mail := transfer.NewClient(client.Transfer)
	for i, address := range []string{"alice@example.org", "bob@example.org"} {
		if _, err := ops.UserAdd.Call(t.Context(), client, admin.UserRequest{Address: address, Hash: &cheapHash}); err != nil {
			t.Fatal(err)
		}
		shard := core.ShardID(i + 1)
		up, err := mail.Upload(t.Context(), shard, strings.NewReader("Subject: for "+address+"\r\n\r\nHello.\r\n"))
		if err == nil {
			_, err = mail.Apply(t.Context(), shard, storage.Append{
				Account: core.AccountID(shard), Mailbox: "INBOX", Time: time.Now(), Date: time.Now(), Summary: up.Summary, Heading: up.Heading, Body: up.Body,
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	ok(t, "", "user", "share", "alice@example.org", "bob@example.org", "--read-only", "--send-as", "--data", data)
	dest, key := filepath.Join(files, "backup"), filepath.Join(files, "key")
	if r := covey(t, "", "backup", "run", "--to", dest, "--key-file", key, "--data", data); r.code != 0 {
		t.Fatal(r.err)
	}
	return data, []string{"restore", "--from", dest, "--key-file", key}
}

// A disk that was sized for compressed mail must be enough to restore that mail.
func TestRestoreCompressesAsItGoes(t *testing.T) {
	t.Parallel()
	running, from := backedUp(t)
	client := admin.NewClient(running)
	defer client.Close()
	mail := transfer.NewClient(client.Transfer)
	up, err := mail.Upload(t.Context(), 1, strings.NewReader("Subject: large\r\n\r\n"+strings.Repeat("The same line again.\r\n", 200_000)))
	if err == nil {
		_, err = mail.Apply(t.Context(), 1, storage.Append{Account: 1, Mailbox: "INBOX", Time: time.Now(), Date: time.Now(), Summary: up.Summary, Body: up.Body})
	}
	if err != nil {
		t.Fatal(err)
	}
	covey(t, "", "backup", "run", "--to", from[2], "--key-file", from[4], "--data", running)
	data := filepath.Join(t.TempDir(), "new")
	src, err := (&restoreCmd{From: from[2], repositoryFlags: repositoryFlags{KeyFile: from[4]}, dataFlags: dataFlags{Data: data}}).openRun(t.Context(), stdio{})
	if err != nil {
		t.Fatal(err)
	}
	waited := false
	report, err := node.Restore(t.Context(), src, node.RestoreOptions{
		Data: data, Limits: node.LimitsConfig{DiskReserve: 1 << 20, SegmentSize: 1 << 20, CompactEvery: node.Duration(10 * time.Millisecond)},
		Progress: func(p backup.Progress) {
			if p.Bytes > 4<<20 {
				servertest.WaitFor(t, "a compressed segment", func() bool {
					_, compressed := process.Segments(data)
					return compressed > 0
				})
				waited = true
			}
		},
	})
	if err != nil || report.Messages != 3 || !waited {
		t.Errorf("restored %d messages, error %v; saw compression: %v", report.Messages, err, waited)
	}
}

func TestRestoreCluster(t *testing.T) {
	t.Parallel()
	running, from := backedUp(t)
	data := filepath.Join(t.TempDir(), "new")
	wrongKey := filepath.Join(t.TempDir(), "key")
	if _, err := backup.CreateKey(wrongKey); err != nil {
		t.Fatal(err)
	}
	wantText(t, fails(t, "", append(from[:3:3], "--key-file", wrongKey, "--data", data)...), "wrong key")
	wantText(t, fails(t, "", append(from, "--data", data, "--at", "2001-01-01")...), "no backup run at or before")
	wantText(t, ok(t, "", append(from, "--data", data, "--dry-run")...), "would restore 2 accounts, 2 messages")
	for _, command := range [][]string{{"backup", "list"}, {"backup", "verify"}, {"backup", "prune", "--keep", "30d"}} {
		ok(t, "", append(command, from[1:]...)...) // without a data directory
	}
	if exists(data) {
		t.Error("the data directory was created")
	}
	wantText(t, fails(t, "", append(from, "--data", running)...), "not empty", "--account")
	wantText(t, fails(t, "", append(from, "--data", running, "--lost-shards")...), "no shard is lost")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	src, err := (&restoreCmd{From: from[2], repositoryFlags: repositoryFlags{KeyFile: from[4]}, dataFlags: dataFlags{Data: data}}).openRun(ctx, stdio{})
	if err != nil {
		t.Fatal(err)
	}
	small := node.LimitsConfig{DiskReserve: 1 << 20}
	if _, err := node.Restore(ctx, src, node.RestoreOptions{Data: data, Limits: small, Progress: func(backup.Progress) { cancel() }}); err == nil {
		t.Fatal("the restore was not interrupted")
	}
	cfg := node.DefaultConfig(data, 0)
	cfg.Node.Hostname, cfg.Listen, cfg.Outbound.Disabled, cfg.Limits.DiskReserve = "mail.example.org", node.ListenConfig{}, true, 1<<20
	if _, err := node.Start(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "has not finished") {
		t.Fatalf("start after an interrupted restore: %v", err)
	}

	r := covey(t, "", append(from, "--data", data, "--shards", "1", "--at", src.Info().ID)...)
	wantText(t, r.out+r.err, "restored 2 accounts, 2 messages", "with 1 shard", "covey queue release --all --data", "--config FILE", "--port-offset")
	startNode(t, cfg)
	wantText(t, ok(t, "", "cluster", "set", "--data", data), "1.0 GiB")
	shares, err := call(t.Context(), dataFlags{Data: data}, ops.UserShares, admin.Name{})
	if want := (admin.Share{Address: "alice@example.org", Delegate: "bob@example.org", ReadOnly: true, SendAs: true}); err != nil || len(shares) != 1 || shares[0] != want {
		t.Errorf("restored shares: %+v, error %v", shares, err)
	}
	wantText(t, covey(t, "", "status", "--data", data).out, "restored from a backup")
	wantText(t, covey(t, "", append(from, "--data", data, "--account", "bob@example.org")...).out, "restored 0 messages", "1 already there")
	if ids := runningClusters(t.Context(), dataFlags{Data: data}); len(ids) != 2 || ids[1] != src.Info().Cluster.String() {
		t.Errorf("clusters of the restored node: %q", ids)
	}

	// Both clusters give the next ID to different accounts.
	if _, err := call(t.Context(), dataFlags{Data: running}, ops.UserAdd, admin.UserRequest{Address: "ceo@example.org", Hash: &cheapHash}); err != nil {
		t.Fatal(err)
	}
	owners, err := src.FindAccounts(t.Context(), "id:2")
	if err == nil {
		intern := owners[0].Dumped
		intern.ID, intern.Created = 3, intern.Created.Add(-time.Hour)
		_, err = call(t.Context(), dataFlags{Data: data}, ops.RestoreAccount, admin.RestoreAccountRequest{Account: intern, Address: "intern@example.org"})
	}
	if err != nil {
		t.Fatal(err)
	}

	// Both clusters now write to the repository, the rehearsal last.
	for _, dir := range []string{running, data} {
		ok(t, "", "backup", "run", "--to", from[2], "--key-file", from[4], "--data", dir)
	}
	original, empty := src.Info().Cluster.String()[:shortClusterID], filepath.Join(t.TempDir(), "empty")
	wantText(t, covey(t, "", append(from, "--data", running, "--account", "bob@example.org", "--dry-run")...).err, "of cluster "+original)
	wantText(t, fails(t, "", append(from, "--data", empty, "--dry-run")...), "--cluster "+original)
	wantText(t, fails(t, "", append([]string{"export", "bob@example.org", empty}, from[1:]...)...), "--cluster "+original)
	wantText(t, covey(t, "", append(from, "--data", empty, "--dry-run", "--cluster", original)...).err, "of cluster "+original)
	for _, name := range []string{"ceo@example.org", "ceo@example.org", "id:3"} {
		r := covey(t, "", append(from, "--data", data, "--cluster", original, "--account", name)...)
		wantText(t, r.out+r.err, "into ceo@example.org")
	}

	secret, _ := os.ReadFile(filepath.Join(running, "cluster.secret"))
	if restored, err := os.ReadFile(filepath.Join(data, "cluster.secret")); err != nil || string(restored) != string(secret) {
		t.Errorf("the cluster secret differs: %v", err)
	}
}

func TestRestoreFollowsTheAccount(t *testing.T) {
	t.Parallel()
	data, from := backedUp(t)
	restore := func(args ...string) string {
		r := covey(t, "", append(append(from, "--data", data), args...)...)
		return r.out + r.err
	}
	ok(t, "", "user", "rename", "alice@example.org", "carol@example.org", "--data", data)
	for _, name := range []string{"alice@example.org", "carol@example.org", "id:1"} {
		wantText(t, restore("--account", name), "into carol@example.org; 1 already there")
	}
	for _, migrating := range []bool{true, false} {
		if _, err := call(t.Context(), dataFlags{Data: data}, ops.UserSet, admin.UserRequest{Address: "bob@example.org", Migrating: &migrating}); err != nil {
			t.Fatal(err)
		}
		if text := restore("--account", "bob@example.org"); strings.Contains(text, "being migrated") != migrating {
			t.Errorf("migrating is %v: %s", migrating, text)
		}
	}
	ok(t, "", "user", "remove", "bob@example.org", "--yes", "--data", data)
	wantText(t, restore("--account", "bob@example.org", "--dry-run"), "would restore the account bob@example.org")
	wantText(t, restore("--account", "bob@example.org"), "restored the account bob@example.org", "1 already there")

	ok(t, "", "user", "remove", "bob@example.org", "--purge", "--yes", "--data", data)
	if _, err := call(t.Context(), dataFlags{Data: data}, ops.UserAdd, admin.UserRequest{Address: "bob@example.org", Hash: &cheapHash}); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"bob@example.org", "id:2"} {
		wantText(t, restore("--account", name), "previous owner", "--account id:2 --into")
	}
	wantText(t, restore("--account", "bob@example.org", "--into", "carol@example.org"), "restored 1 message", "into carol@example.org")
	wantText(t, restore("--account", "id:2", "--into", "robert@example.org"), "restored the account robert@example.org", "restored 1 message")
	wantText(t, restore("--account", "id:1", "--into", "typo@example.org"), "no such account")
	wantText(t, restore("--account", "nobody@example.org"), "has no account nobody@example.org")
}
