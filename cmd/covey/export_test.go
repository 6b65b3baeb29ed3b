package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// deliverByTransfer puts a message in an account's inbox, and returns the account.
func deliverByTransfer(t *testing.T, dir, address, text string) admin.Account {
	t.Helper()
	client := admin.NewClient(dir)
	defer client.Close()
	found, err := ops.FindAccount.Call(t.Context(), client, admin.Name{Name: address})
	if err != nil {
		t.Fatal(err)
	}
	mail, a := transfer.NewClient(client.Transfer), transfer.Account{ID: found.Current.ID, Shard: found.Current.Shard}
	results, err := mail.Apply(t.Context(), a.Shard, storage.ImportMailbox{Account: a.ID, Name: storage.Inbox, Time: time.Now()})
	if err != nil || results[0].Err != nil {
		t.Fatal(results, err)
	}
	w := mail.NewAppender(a, results[0].Mailbox)
	if err := errors.Join(w.Add(t.Context(), transfer.NewMessage{Date: time.Now()}, strings.NewReader(text)), w.Flush(t.Context())); err != nil {
		t.Fatal(err)
	}
	return *found.Current
}

// crashedCopy copies a running node's directory. That is what a crash leaves: the mail is only in the log.
func crashedCopy(t *testing.T, dir string) string {
	t.Helper()
	crashed := t.TempDir()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() || strings.Contains(d.Name(), "reserve") {
			return err
		}
		to := filepath.Join(crashed, strings.TrimPrefix(path, dir))
		data, err := os.ReadFile(path)
		return errors.Join(err, os.MkdirAll(filepath.Dir(to), 0o700), os.WriteFile(to, data, 0o600))
	})
	if err != nil {
		t.Fatal(err)
	}
	return crashed
}

func TestExport(t *testing.T) {
	t.Parallel()
	dir, out := serveWith(t, func(cfg *node.Config) { cfg.Limits.SegmentSize = 1 << 20 }), t.TempDir()
	ok(t, "", "domain", "add", "example.org", "--data", dir)
	ok(t, "secret-1\n", "user", "add", "joe@example.org", "--data", dir)
	first := deliverByTransfer(t, dir, "joe@example.org", "Subject: first owner\r\n\r\n")
	ok(t, "", "user", "remove", "joe@example.org", "--yes", "--data", dir)
	id := "id:" + strconv.FormatUint(uint64(first.ID), 10)
	if text := fails(t, "", "export", "joe@example.org", out, "--data", dir); !strings.Contains(text, id) {
		t.Errorf("a removed account by its address: %s", text)
	}
	ok(t, "secret-2\n", "user", "add", "joe@example.org", "--data", dir)
	deliverByTransfer(t, dir, "joe@example.org", "Subject: second owner\r\n\r\n")

	wantText(t, ok(t, "", "export", "joe@example.org", filepath.Join(t.TempDir(), "all.mbox"), "--data", dir), "a directory with one mbox file per folder")
	wantText(t, ok(t, "", "export", "joe@example.org", filepath.Join(t.TempDir(), "in.mbox"), "--folder", "INBOX", "--data", dir), "an mbox file")
	wantText(t, ok(t, "", "export", "joe@example.org", filepath.Join(t.TempDir(), "all.mbox"), "--format", "maildir", "--data", dir), "a Maildir")
	wantText(t, ok(t, "", "user", "set", "joe@example.org", "--forward", "joe@example.net", "--data", dir), "forwards to joe@example.net and keeps a copy")

	crashed := crashedCopy(t, dir)
	repository, key := filepath.Join(out, "backup"), filepath.Join(out, "key")
	if r := covey(t, "", "backup", "run", "--to", repository, "--key-file", key, "--data", dir); r.code != 0 {
		t.Fatal(r.err)
	}
	for _, from := range [][]string{{"--data", dir}, {"--data", crashed}, {"--data", crashed, "--from", repository, "--key-file", key}} {
		for name, want := range map[string]string{id: "first owner", "joe@example.org": "second owner"} {
			path := t.TempDir()
			result := decoded[exportResult](t, "", append([]string{"export", name, path}, from...)...)
			files, _ := filepath.Glob(path + "/cur/*")
			if result.Exported != 1 || len(files) != 1 {
				t.Fatalf("%s %v: %+v, files %v", name, from, result, files)
			}
			if text, _ := os.ReadFile(files[0]); !strings.Contains(string(text), want) {
				t.Errorf("%s %v: %q, want %q", name, from, text, want)
			}
		}
	}
	ok(t, "", "user", "remove", "joe@example.org", "--yes", "--data", dir)
	ok(t, "secret-3\n", "user", "add", "joe@example.org", "--data", dir)
	if text := fails(t, "", "export", "joe@example.org", t.TempDir(), "--data", dir, "--from", repository, "--key-file", key); !strings.Contains(text, "different owner") {
		t.Errorf("a backup of the previous owner: %s", text)
	}
}
