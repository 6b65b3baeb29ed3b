package main

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFolderMap(t *testing.T) {
	t.Parallel()
	var m folderMap
	for _, rule := range []string{"Sent Items=Sent", "a=b=c", "Work/= Job/ ", "Sent Items=Sent"} {
		if err := m.add(rule); err != nil {
			t.Error(err)
		}
	}
	for _, rule := range []string{"", "Work", "=Job", "Old=", "Work=Other"} {
		if m.add(rule) == nil {
			t.Errorf("%q was accepted", rule)
		}
	}
	if want := (folderMap{"Sent Items": "Sent", "a=b": "c", "Work": "Job"}); !maps.Equal(m, want) {
		t.Errorf("got %q, want %q", m, want)
	}
}

func TestImportMapsFoldersAndSkipsMassDeletion(t *testing.T) {
	t.Parallel()
	data, dir := "--data="+serve(t), t.TempDir()
	ok(t, "", "domain", "add", "example.org", data)
	ok(t, "alice@example.org {PLAIN}long-password\n", "user", "import", "-", data)
	for _, name := range []string{"Post", "Old, paid; done"} {
		text := "From a@example.org Thu Jan  1 00:00:01 2015\nSubject: " + name + "\n\ntext\n"
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pass := func(want string, flags ...string) {
		t.Helper()
		r := covey(t, "", append([]string{"import", "mbox", "alice@example.org", dir, "--more", data}, flags...)...)
		if r.code != 0 || !strings.Contains(r.out, want) {
			t.Fatalf("want %q in %+v", want, r)
		}
	}
	pass("\nBills ", "--map", "Post=INBOX", "--map=Old, paid; done=Bills")
	if err := os.Remove(filepath.Join(dir, "Old, paid; done")); err != nil {
		t.Fatal(err)
	}
	pass("\nINBOX ")
	pass("1 deletion skipped")
	pass("1 deleted", "--allow-mass-delete")
}
