package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
)

func TestImportAndExportCalendars(t *testing.T) {
	t.Parallel()
	dir := serveWith(t, func(cfg *node.Config) { cfg.Limits.SegmentSize = 1 << 20 })
	data, radicale := "--data="+dir, t.TempDir()
	ok(t, "", "domain", "add", "example.org", data)
	ok(t, "al@example.org {PLAIN}long-password\nbo@example.org {PLAIN}long-password\n", "user", "import", "-", data)
	deliverByTransfer(t, dir, "al@example.org", "Subject: mail\r\n\r\n")
	write := func(name, text string) {
		path := filepath.Join(radicale, "collection-root", name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	const event = "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:1\nDTSTART:20270301T100000Z\nSUMMARY:Dentist\nEND:VEVENT\nEND:VCALENDAR\n"
	write("al@example.org/w/.Radicale.props", `{"tag": "VCALENDAR", "D:displayname": "Work"}`)
	write("al@example.org/w/1.ics", event)
	write("al@example.org/empty/.Radicale.props", `{"tag": "VADDRESSBOOK"}`)
	write("bo/.Radicale.props", "{}")
	incomplete := func(want string, args ...string) {
		t.Helper()
		if r := covey(t, "", append(args, data)...); r.code != 1 || !strings.Contains(r.out+r.err, want) {
			t.Errorf("%v: want %q in %+v", args, want, r)
		}
	}
	all := []string{"import", "radicale", radicale, "--domain=example.org"}
	incomplete("add --domain", "import", "radicale", radicale, "--dry-run")
	incomplete("unknown account", "import", "calendars", "nobody@example.org", radicale)
	wantText(t, ok(t, "", append(all, data)...), `al@example.org: calendar "Work": 1 imported`)
	write("al@example.org/w/1.ics", strings.Replace(event, "Dentist", "Doctor", 1))
	incomplete("w/1.ics: Doctor: A different version", all...)
	wantText(t, ok(t, "", append(all, "--replace", data)...), "1 replaced")

	repository, key := t.TempDir(), filepath.Join(t.TempDir(), "key")
	if r := covey(t, "", "backup", "run", "--to", repository, "--key-file", key, data); r.code != 0 {
		t.Fatal(r.err)
	}
	for _, from := range [][]string{{"maildir", data}, {"mbox", "--data", crashedCopy(t, dir)}, {"mbox", data, "--from", repository, "--key-file", key}} {
		out := t.TempDir()
		wantText(t, ok(t, "", append([]string{"export", "al@example.org", out, "--format"}, from...)...), `1 item of calendar "Work"`)
		got := decoded[objectImportSummary](t, "bo@example.org "+out, "import", "calendars", "--list=-", data).Accounts[0]
		if c := got.Collections; len(c) != 2 || c[0].Name != "w" || c[0].Imported+c[0].Present != 1 || len(got.Ignored) > 0 {
			t.Errorf("%v: %+v", from, got)
		}
		if text := ok(t, "", "import", from[0], "bo@example.org", out, "--dry-run", data); strings.Contains(text, "calendars-") || !strings.Contains(text, "1 found") {
			t.Errorf("%v: importing the mail:\n%s", from, text)
		}
	}
	if r := decoded[exportResult](t, "", "export", "al@example.org", t.TempDir(), "--folder=INBOX", data); len(r.Collections.Files) > 0 {
		t.Errorf("the export of one folder has %+v", r.Collections)
	}
}
