package migrate

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

// A fakeSource is an old server whose mail a test edits between passes.
type fakeSource struct{ folders []*fakeFolder }

type fakeFolder struct {
	transfer.Folder
	messages []*fakeMessage
	err      error
}

type fakeMessage struct {
	transfer.Message
	text    string
	openErr error
}

func (s *fakeSource) folder(name string, validity uint32) *fakeFolder {
	f := &fakeFolder{Folder: transfer.Folder{Name: name, UIDValidity: validity, Subscribed: true, Ref: fmt.Sprint(len(s.folders), name)}}
	s.folders = append(s.folders, f)
	return f
}

// add adds a message whose key and subject are name.
func (f *fakeFolder) add(uid covey.UID, name string) *fakeMessage {
	m := &fakeMessage{text: "Subject: " + name + "\r\n\r\ntext\r\n"}
	m.UID, m.Key, m.Where, m.Date = uid, name, name, time.Unix(1_600_000_000, 0)
	if f.messages = append(f.messages, m); uid != 0 {
		f.UIDNext = max(f.UIDNext, uid+1)
	}
	return m
}

func (f *fakeFolder) remove(name string) {
	f.messages = slices.DeleteFunc(f.messages, func(m *fakeMessage) bool { return m.Key == name })
}

func (s *fakeSource) Folders(context.Context) (list []transfer.Folder, _ error) {
	for _, f := range s.folders {
		list = append(list, f.Folder)
	}
	return list, nil
}

func (s *fakeSource) Messages(_ context.Context, folder transfer.Folder, fn func(*transfer.Message) error) error {
	f := s.folders[slices.IndexFunc(s.folders, func(f *fakeFolder) bool { return f.Ref == folder.Ref })]
	slices.SortStableFunc(f.messages, func(a, b *fakeMessage) int { return int(a.UID-1) - int(b.UID-1) }) // UID 0 last
	for _, fake := range f.messages {
		m := fake.Message
		m.Open = func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(fake.text)), fake.openErr }
		if err := fn(&m); err != nil {
			return err
		}
	}
	return f.err
}

// An account is an account in an in-memory cluster.
type account struct {
	Destination
	t         *testing.T
	migrating bool
	requests  int // if positive, the number of requests until the connection is lost
}

func newAccount(t *testing.T) *account {
	a := &account{t: t}
	server := transfertest.Server(mailboxtest.New(t, 1))
	a.Destination = Destination{Account: transfer.Account{ID: 7, Shard: 1}}
	var mu sync.Mutex // guards a.requests during a pass, which renews its lock concurrently
	a.Client = transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		if a.requests < 0 {
			return nil, errKilled
		}
		response, err := server.Serve(ctx, shard, request)
		if a.requests == 1 {
			a.requests = -1
			return nil, errKilled
		}
		a.requests = max(a.requests-1, 0)
		return response, err
	})
	return a
}

var errKilled = covey.Errorf(covey.Internal, "killed")

func (a *account) try(src transfer.Source, o Options) (Report, error) {
	o.Migrating = a.migrating
	o.SetMigrating = func(_ context.Context, on bool) error { a.migrating = on; return nil }
	return Import(a.t.Context(), a.Destination, src, o)
}

// pass runs a pass and compares its counts, except for Found and Bytes.
func (a *account) pass(src transfer.Source, o Options, want Counts) Report {
	a.t.Helper()
	r, err := a.try(src, o)
	if err != nil {
		a.t.Fatal(err)
	}
	want.Found, want.Bytes = want.Imported+want.Present+want.Skipped+want.Failed, r.Bytes
	if r.Counts != want {
		a.t.Fatalf("counts %+v, want %+v\n%v\n%v", r.Counts, want, r.Problems, r.Notes)
	}
	return r
}

func (a *account) boxes() map[string]storage.Mailbox {
	a.t.Helper()
	p := pass{to: a.Destination}
	if err := p.listBoxes(a.t.Context()); err != nil {
		a.t.Fatal(err)
	}
	return p.boxes
}

func (a *account) do(cmd storage.Command) {
	a.t.Helper()
	if _, err := a.apply(a.t.Context(), cmd); err != nil {
		a.t.Fatal(err)
	}
}

func (a *account) deliver(folder, subject string) {
	a.t.Helper()
	upload, err := a.Client.Upload(a.t.Context(), a.Account.Shard, strings.NewReader("Subject: "+subject+"\r\n\r\ntext\r\n"))
	if err != nil {
		a.t.Fatal(err)
	}
	a.do(storage.Append{Account: a.Account.ID, Mailbox: folder, Time: time.Now(), Date: time.Now(), Summary: upload.Summary, Heading: upload.Heading, Body: upload.Body})
}

// expect compares all folders. A message is written as UID:subject, followed by its flags.
func (a *account) expect(want map[string]string) {
	a.t.Helper()
	src, got := a.Client.Source(a.Account), map[string]string{}
	folders, err := src.Folders(a.t.Context())
	if err != nil {
		a.t.Fatal(err)
	}
	for _, f := range folders {
		var list []string
		err := src.Messages(a.t.Context(), f, func(m *transfer.Message) error {
			r, _ := m.Open()
			text, err := io.ReadAll(r)
			subject, _, _ := strings.Cut(strings.TrimPrefix(string(text), "Subject: "), "\r")
			entry := fmt.Sprintf("%d:%s", m.UID, subject)
			for i, letter := range "SRFTD" {
				if m.Flags.System&(1<<i) != 0 {
					entry += "+" + string(letter)
				}
			}
			list = append(list, strings.Join(append([]string{entry}, m.Flags.Keywords...), "+"))
			return err
		})
		if err != nil {
			a.t.Fatal(err)
		}
		if !f.Missing {
			got[f.Name] = strings.Join(list, " ")
		}
	}
	if d := cmp.Diff(want, got); d != "" {
		a.t.Fatalf("folders (-want +got):\n%s", d)
	}
}

func expectNote(t *testing.T, r Report, text string) {
	t.Helper()
	if !strings.Contains(strings.Join(r.Notes, "\n"), text) {
		t.Errorf("no note contains %q: %q", text, r.Notes)
	}
}

func only(uid covey.UID) []storage.UIDRange { return []storage.UIDRange{{First: uid, Last: uid}} }
