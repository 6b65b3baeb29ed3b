package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/migrate/maildir"
	"github.com/covey-mail/covey/migrate/mbox"
	"github.com/covey-mail/covey/transfer"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A fakeSource has the same messages in every folder.
type fakeSource struct {
	names    []string
	messages []transfer.Message
}

func (s fakeSource) Folders(context.Context) (list []transfer.Folder, _ error) {
	for i, name := range s.names {
		list = append(list, transfer.Folder{Name: name, UIDValidity: uint32(100 + i), UIDNext: 50, Subscribed: i%2 == 0, Messages: len(s.messages)})
	}
	return list, nil
}

func (s fakeSource) Messages(_ context.Context, _ transfer.Folder, fn func(*transfer.Message) error) error {
	for _, m := range s.messages {
		if err := fn(&m); err != nil {
			return err
		}
	}
	return nil
}

// message returns a message whose content ends with err, if that is not nil.
func message(uid covey.UID, flags covey.Flags, text string, err error) transfer.Message {
	return transfer.Message{UID: uid, Flags: flags, Date: time.Unix(1e9-int64(uid), 0), UIDL: fmt.Sprint("uidl.", uid), Where: fmt.Sprint("UID ", uid),
		Open: func() (io.ReadCloser, error) {
			if err != nil {
				return io.NopCloser(io.MultiReader(strings.NewReader(text), iotest.ErrReader(err))), nil
			}
			return io.NopCloser(strings.NewReader(text)), nil
		}}
}

// describe lists what a format must keep.
func describe(t *testing.T, s transfer.Source, format Format) (lines []string) {
	folders, err := s.Folders(t.Context())
	check(t, err)
	for _, f := range folders {
		n := 0
		check(t, s.Messages(t.Context(), f, func(m *transfer.Message) error {
			check(t, m.Err)
			r, err := m.Open()
			check(t, err)
			defer r.Close()
			text, err := io.ReadAll(r)
			n++
			line := fmt.Sprintf("%s %d %v %d %q", f.Name, n, m.Flags, m.Date.Unix(), text)
			if format == Maildir {
				line += fmt.Sprint(f.UIDValidity, f.UIDNext, f.Subscribed, m.UID, f.Name == "INBOX" && m.UIDL == fmt.Sprint("uidl.", m.UID))
			}
			lines = append(lines, line)
			return err
		}))
	}
	slices.Sort(lines)
	return lines
}

func reopen(t *testing.T, path string, format Format) transfer.Source {
	if format == Maildir {
		s, err := maildir.Open(path, maildir.Options{})
		check(t, err)
		t.Cleanup(func() { s.Close() })
		return s
	}
	s, err := mbox.Open(path, mbox.Options{})
	check(t, err)
	t.Cleanup(func() { s.Close() })
	return s
}

func TestRoundTrip(t *testing.T) {
	source := fakeSource{
		names: []string{"INBOX", "INBOX/Sub", "..", "../../out", ".", "a.b", "a/b", `a\2eb`, "~/~x", "Büro & Co", "cur", "x.mbox/y", Incomplete},
		messages: []transfer.Message{
			message(3, covey.NewFlags(31, "$Junk", "work"), "X-Gmail-Labels: Inbox\r\n\r\nFrom x\r\n>From y\r\r\n\r\n", nil),
			message(7, covey.Flags{}, "Subject: only a header\r\n", nil),
		},
	}
	for _, format := range []Format{Maildir, Mbox} {
		parent := t.TempDir()
		path := filepath.Join(parent, "a", "b")
		report, err := Run(t.Context(), source, path, Options{Format: format})
		if check(t, err); report.Exported != 2*len(source.names) || report.Failed != 0 {
			t.Errorf("%s: %+v", format, report)
		}
		if diff := cmp.Diff(describe(t, source, format), describe(t, reopen(t, path, format), format)); diff != "" {
			t.Errorf("%s: %s", format, diff)
		}
		for _, dir := range []string{parent, filepath.Dir(path)} {
			if entries, _ := os.ReadDir(dir); len(entries) != 1 {
				t.Errorf("%s wrote outside its directory: %v", format, entries)
			}
		}
		if _, err := Run(t.Context(), source, path, Options{Format: format}); !errors.Is(err, covey.Exists) {
			t.Errorf("%s: exporting again: %v", format, err)
		}
	}
}

func TestWhatCannotBeExportedIsReported(t *testing.T) {
	var keywords []string
	for i := range 27 {
		keywords = append(keywords, fmt.Sprintf("k%02d", i))
	}
	long := strings.Repeat("ä", 126)
	source := fakeSource{names: []string{long + "1", long + "2"}, messages: []transfer.Message{
		message(1, covey.Flags{}, "A: 1\r\n\r\n"+strings.Repeat("x", 100<<10), covey.Errorf(covey.Corrupt, "bad checksum")),
		message(2, covey.NewFlags(0, keywords...), "A: 2\r\n", nil),
	}}
	for format, wantNotes := range map[Format]int{Maildir: 4, Mbox: 2} {
		path := t.TempDir()
		report, err := Run(t.Context(), source, path, Options{Format: format})
		if check(t, err); report.Exported != 2 || report.Failed != 2 || report.Failures[0].Message != "UID 1" || len(report.Notes) != wantNotes {
			t.Errorf("%s: %+v", format, report)
		}
		if got := describe(t, reopen(t, path, format), Mbox); len(got) != 2 || !strings.HasSuffix(got[0], `"A: 2\r\n"`) {
			t.Errorf("%s: %.300q", format, got)
		}
	}
}

func TestAnInterruptedExportIsMarked(t *testing.T) {
	source := fakeSource{names: []string{"INBOX"}, messages: []transfer.Message{message(1, covey.Flags{}, "A: 1\r\n", covey.Unavailable)}}
	path := t.TempDir()
	if _, err := Run(t.Context(), source, path+"/x.mbox", Options{Format: Mbox, Folder: "inbox"}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("to a file: %v", err)
	}
	if _, err := Run(t.Context(), source, path, Options{Format: Maildir}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("to a directory: %v", err)
	}
	_, err := os.Stat(filepath.Join(path, Incomplete))
	check(t, err)
}

func TestOneFolder(t *testing.T) {
	source := fakeSource{names: []string{"A", "A/B", "AB"}, messages: []transfer.Message{message(1, covey.Flags{}, "A: 1\r\n", nil)}}
	dir := t.TempDir()
	check(t, os.Symlink("elsewhere", dir+"/link.mbox"))
	for _, c := range []struct {
		folder, path string
		exported     int
		err          error
	}{{"A", "tree", 2, nil}, {"A", "a.mbox", 1, nil}, {"A", "a.mbox", 0, covey.Exists}, {"A", "link.mbox", 0, covey.Exists},
		{"Drafts", "unused", 0, nil}, {"B", "none", 0, covey.NotFound}} {
		report, err := Run(t.Context(), source, filepath.Join(dir, c.path), Options{Format: Mbox, Folder: c.folder})
		if !errors.Is(err, c.err) || report.Exported != c.exported {
			t.Errorf("%s to %s: %+v, %v", c.folder, c.path, report, err)
		}
	}
}

func TestSalvagedMessages(t *testing.T) {
	damaged := covey.Errorf(covey.Corrupt, "bad page")
	source := fakeSource{names: []string{"INBOX"}}
	for uid := covey.UID(1); uid <= 5; uid++ {
		m := message(uid, covey.Flags{}, "Subject: x\r\n\r\n", nil)
		if uid != 4 {
			m.Salvaged, m.Err = true, damaged
		}
		source.messages = append(source.messages, m)
	}
	source.messages = append(source.messages, transfer.Message{Where: "UIDs 6 to 9", Err: damaged})
	got, err := Run(t.Context(), source, t.TempDir(), Options{Format: Mbox})
	check(t, err)
	want := []Failure{{"INBOX", "UIDs 1 to 3", damaged.Error(), true}, {"INBOX", "UID 5", damaged.Error(), true}, {"INBOX", "UIDs 6 to 9", damaged.Error(), false}}
	if got.Exported != 5 || got.Salvaged != 4 || got.Failed != 1 || !slices.Equal(got.Failures, want) {
		t.Errorf("got %+v, want 5 exported, 4 salvaged, 1 failed and %+v", got, want)
	}
}
