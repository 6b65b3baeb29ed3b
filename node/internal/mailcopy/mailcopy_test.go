package mailcopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

const folder = "ann@example.org"

// A fixture has a real directory and in-memory shards. Ann leaves, and Bob is her colleague.
type fixture struct {
	t        *testing.T
	dir      *directory.Service
	shards   *mailboxtest.Cluster
	mail     *transfer.Client
	copying  *transfer.Client
	ann, bob directory.Account
	added    int

	beforeWrite  func()       // runs before each request of the copy that changes a shard; may be nil
	beforeRetain func()       // may be nil
	review       func() error // stands for Config.ReviewScheduled; may be nil
	denied       error        // the result of Config.Authorize
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, dir: directorytest.New(t), shards: mailboxtest.New(t, directorytest.Shards)}
	f.mail = transfertest.Client(f.shards)
	f.ann, f.bob = directorytest.Add(t, f.dir, "ann@example.org", ""), directorytest.Add(t, f.dir, "bob@example.org", "")
	f.check(f.dir.SetAccount(t.Context(), f.ann.Address, nil, new(true)))
	f.add(f.ann, "INBOX", "one", "twin", "twin")
	f.add(f.ann, "Work/2025", "twin", "large "+strings.Repeat("0123456789\r\n", 30_000))
	f.add(f.ann, "Empty")
	f.add(f.bob, "INBOX", "one")
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) apply(a directory.Account, cmd storage.Command) *storage.Result {
	f.t.Helper()
	r, err := f.shards.Propose(f.t.Context(), a.Shard, cmd)
	f.check(err)
	return r
}

// add stores messages, each with its own date and keyword.
func (f *fixture) add(a directory.Account, name string, texts ...string) {
	f.t.Helper()
	w := f.mail.NewAppender(mailOf(a), f.apply(a, storage.CreateMailbox{Account: a.ID, Name: name, Time: time.Now(), IfMissing: true}).Mailbox)
	for _, text := range texts {
		f.added++
		m := transfer.NewMessage{Date: time.Unix(1e9+int64(f.added), 0), Flags: covey.Flags{System: covey.Seen, Keywords: []string{fmt.Sprint("k", f.added%100)}}}
		f.check(w.Add(f.t.Context(), m, strings.NewReader("Subject: test\r\n\r\n"+text+"\r\n")))
	}
	f.check(w.Flush(f.t.Context()))
}

// contents describes the folders below a prefix and their messages.
func (f *fixture) contents(a directory.Account, prefix string) (list []string) {
	f.t.Helper()
	source := f.mail.Source(mailOf(a))
	folders, err := source.Folders(f.t.Context())
	f.check(err)
	for _, box := range folders {
		name, ok := strings.CutPrefix(box.Name, prefix)
		if !ok || box.NoSelect || box.Missing {
			continue
		}
		list = append(list, name)
		f.check(source.Messages(f.t.Context(), box, func(m *transfer.Message) error {
			r, _ := m.Open() // never fails
			text, err := io.ReadAll(r)
			list = append(list, fmt.Sprintf("%s: %.30q %d %v %d", name, text, len(text), m.Flags, m.Date.Unix()))
			return err
		}))
	}
	slices.Sort(list)
	return list
}

func (f *fixture) expectComplete() {
	f.t.Helper()
	if diff := cmp.Diff(f.contents(f.ann, ""), f.contents(f.bob, folder+"/")); diff != "" {
		f.t.Errorf("the copy differs (-source +copy):\n%s", diff)
	}
}

func (f *fixture) request(remove bool) {
	f.t.Helper()
	f.check(f.dir.StartMailCopy(f.t.Context(), directory.MailCopy{From: f.ann.ID, To: f.bob.ID, Folder: folder, Remove: remove}))
}

// client returns the copy's client. A new one would wait for the lock of a failed attempt.
func (f *fixture) client() *transfer.Client {
	if f.copying != nil {
		return f.copying
	}
	server := transfertest.Server(f.shards)
	mail := transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		if f.beforeWrite != nil && transfer.Writes(request) {
			f.beforeWrite()
		}
		return server.Serve(ctx, shard, request)
	})
	mail.RetryTimeout = 0
	f.copying = mail
	return mail
}

// run makes one attempt on a node that has just become the leader.
func (f *fixture) run() {
	s := New(Config{
		Directory: f.dir, Mail: f.client(), Leads: func() bool { return true }, Explain: error.Error, Logger: slog.New(slog.DiscardHandler),
		Authorize: func(context.Context, directory.MailCopy, directory.Account, directory.Account) error { return f.denied },
		ReviewScheduled: func(context.Context, covey.ShardID) error {
			if f.review == nil {
				return nil
			}
			return f.review()
		},
		Retain: func(ctx context.Context, a directory.Account, _ directory.MailCopy) error {
			if f.beforeRetain != nil {
				f.beforeRetain()
			}
			_, err := f.dir.RetainAccount(ctx, a.Address)
			return err
		},
	})
	if err := s.runAll(f.t.Context(), time.Now()); err != nil {
		f.t.Error(err)
	}
}

// expect checks the outcome, and that the account exists unless the copy says otherwise.
func (f *fixture) expect(state directory.CopyState, problem string) {
	f.t.Helper()
	c, err := f.dir.MailCopyOf(f.ann.ID)
	if err != nil || c.State != state || !strings.Contains(c.Problem, problem) {
		f.t.Fatalf("copy %+v, %v; want state %d and the problem %q", c, err, state, problem)
	}
	if _, err := f.dir.ByID(f.t.Context(), f.ann.ID); (err != nil) != (state == directory.CopyRemoved) {
		f.t.Fatalf("in state %d, looking up the account returns %v", state, err)
	}
}

func TestRepeatAddsOnlyWhatIsMissing(t *testing.T) {
	f := newFixture(t)
	f.request(false)
	f.run()
	f.expect(directory.CopyVerified, "")
	f.expectComplete()

	f.apply(f.bob, storage.RenameMailbox{Account: f.bob.ID, From: folder + "/Work", To: "Projects", Time: time.Now()})
	f.add(f.ann, "INBOX", "new")
	before := len(f.contents(f.bob, ""))
	f.request(true)
	f.run()
	f.expect(directory.CopyRemoved, "")
	messages := slices.DeleteFunc(f.contents(f.bob, ""), func(s string) bool { return !strings.Contains(s, "Subject") })
	if len(messages) != 7 || len(f.contents(f.bob, "")) <= before {
		t.Errorf("the colleague has %q, want one message of his own and six copies", messages)
	}
}

// The node fails at each command in turn, either before or after the shard has applied it.
func TestResumesWithoutDuplicates(t *testing.T) { synctest.Test(t, resumesWithoutDuplicates) }

func resumesWithoutDuplicates(t *testing.T) {
	for n, failed := int64(1), true; failed; n++ {
		f := newFixture(t)
		var commands atomic.Int64
		f.shards.Lose(func(covey.ShardID, storage.Command) bool { return commands.Load() == n && n%2 == 0 })
		f.shards.Fail(func(covey.ShardID, storage.Command) error {
			if at := commands.Add(1); at > n || at == n && n%2 == 1 {
				return covey.Errorf(covey.Unavailable, "no leader")
			}
			return nil
		})
		f.request(true)
		f.run()
		c, err := f.dir.MailCopyOf(f.ann.ID)
		f.check(err)
		failed = c.Running() // the last command only releases the lock
		waits := c.State == directory.CopyWaiting && strings.Contains(c.Problem, "unavailable")
		if (failed || commands.Load() > n) && !waits {
			t.Fatalf("after command %d failed: copy %+v, want it to wait for an unavailable mailbox", n, c)
		}
		_, gone := f.dir.ByID(t.Context(), f.ann.ID)
		f.shards.Fail(nil)
		f.shards.Lose(nil)
		if gone == nil {
			f.expect(directory.CopyWaiting, "unavailable")
		} else {
			f.expectComplete()
		}
		f.run()
		f.expect(directory.CopyRemoved, "")
		f.expectComplete()
	}
}

// A former leader stalls just before it stores messages, and continues after its successor has finished.
func TestTwoLeadersStoreEachMessageOnce(t *testing.T) {
	for stallAt := int64(1); stallAt <= 5; stallAt++ {
		f := newFixture(t)
		f.request(false)
		var writes atomic.Int64
		f.beforeWrite = func() {
			if writes.Add(1) == stallAt {
				f.apply(f.bob, storage.ChangeRecords{Account: f.bob.ID, Changes: []storage.RecordChange{{Op: storage.DropRecords, Kind: storage.ImportRecord}}}) // the lock times out
				f.run()
			}
		}
		f.run()
		f.expect(directory.CopyVerified, "")
		f.expectComplete()
	}
}

func TestMailThatArrivesMeanwhileIsCopied(t *testing.T) {
	f := newFixture(t)
	var arrived atomic.Bool
	f.beforeWrite = func() {
		if !arrived.Swap(true) {
			f.add(f.ann, "INBOX", "during the copy")
		}
	}
	f.beforeRetain = func() {
		f.expectComplete()
		f.add(f.ann, "Late", "just before the removal")
		f.beforeWrite = func() {
			r, _ := f.dir.RetainedByID(f.ann.ID)
			if _, err := f.dir.PurgeAccount(t.Context(), r); !errors.Is(err, directory.ErrCopying) {
				t.Errorf("purge during the last comparison: %v", err)
			}
		}
	}
	f.request(true)
	f.run()
	f.expect(directory.CopyRemoved, "")
	f.expectComplete()

	r, err := f.dir.RetainedByID(f.ann.ID)
	f.check(err)
	_, err = f.dir.PurgeAccount(t.Context(), r)
	f.check(err)
	f.check(New(Config{Directory: f.dir}).runAll(t.Context(), time.Now().Add(2*reportTTL)))
	if list, err := f.dir.MailCopies(); len(list) > 0 || err != nil {
		t.Errorf("after the purge: %+v, %v", list, err)
	}
}

func TestAccountStaysUnlessTheCopyIsVerified(t *testing.T) {
	for _, tt := range []struct {
		name    string
		prepare func(*fixture)
		state   directory.CopyState
		problem string
	}{
		{"quota", func(f *fixture) {
			f.check(f.dir.SetAccount(f.t.Context(), f.bob.Address, new(int64(100_000)), nil))
		}, directory.CopyFailed, "raise the quota"},
		{"full disk", func(f *fixture) { f.shards.Full.Store(true) }, directory.CopyWaiting, "disk space"},
		{"enabled again", func(f *fixture) {
			f.beforeWrite = func() { _ = f.dir.SetAccount(f.t.Context(), f.ann.Address, nil, new(false)) }
		}, directory.CopyFailed, "enabled again"},
		{"colleague recovered", func(f *fixture) {
			_, err := f.dir.RetainAccount(f.t.Context(), f.bob.Address)
			f.check(err)
			f.run()
			_, err = f.dir.ReviveAccount(f.t.Context(), f.bob.ID, covey.Address{})
			f.check(err)
		}, directory.CopyFailed, "restored"},
		{"cluster restored", func(f *fixture) {
			f.check(f.dir.SetRestoredFrom(f.t.Context(), &directory.DumpHead{Cluster: "old"}))
		}, directory.CopyFailed, "restored"},
		{"authority lost", func(f *fixture) {
			f.denied = covey.Errorf(covey.Denied, "not an admin")
		}, directory.CopyFailed, "not an admin"},
		{"folder too deep", func(f *fixture) {
			f.add(f.ann, strings.Repeat("a/", storage.MaxNameDepth-1)+"a", "deep")
		}, directory.CopyFailed, "levels"},
		{"corrupt message", func(f *fixture) {
			r, err := f.shards.Local(f.ann.Shard)
			f.check(err)
			box := f.apply(f.ann, storage.CreateMailbox{Account: f.ann.ID, Name: "INBOX", IfMissing: true}).Mailbox
			f.check(r.Messages(f.t.Context(), storage.Query{Mailbox: box.ID, UIDs: []storage.UIDRange{{First: 1, Last: 1}}, Extents: true}, func(m *storage.Message) error {
				f.shards.Damage(m.Extents[0])
				return nil
			}))
		}, directory.CopyFailed, "1 message could not be copied"},
		{"queued mail", func(f *fixture) {
			f.apply(f.bob, storage.Deliver{
				ID: covey.DeliveryID{Node: 7, Boot: 1, Seq: 1}, Time: time.Now(), Body: storage.Body{Inline: []byte("\r\n"), Size: 2},
				Rest: []storage.Rest{{Shard: f.ann.Shard, Account: f.ann.ID, Mailbox: storage.Inbox}},
			})
		}, directory.CopyWaiting, "still queued"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := newFixture(t)
			f.request(true)
			tt.prepare(f)
			f.run()
			f.expect(tt.state, tt.problem)
			if got := f.contents(f.bob, folder); tt.name == "quota" && len(got) > 0 {
				t.Errorf("copied beyond the quota: %q", got)
			}
		})
	}
}

func TestCanceledCopyRemovesNothing(t *testing.T) {
	f := newFixture(t)
	f.request(true)
	c, err := f.dir.MailCopyOf(f.ann.ID)
	f.check(err)
	f.beforeWrite = func() { _ = f.dir.DeleteMailCopy(t.Context(), c) }
	f.run()
	_, err = f.dir.ByID(t.Context(), f.ann.ID)
	f.check(err)
	if c, err := f.dir.MailCopyOf(f.ann.ID); !errors.Is(err, covey.NotFound) {
		t.Errorf("the request is back: %+v, %v", c, err)
	}
}

func TestCopyWaitsForScheduledMail(t *testing.T) {
	f := newFixture(t)
	f.check(f.dir.SetRestoredFrom(t.Context(), &directory.DumpHead{Cluster: "old"})) // an earlier restore does not matter
	f.request(true)
	f.review = func() error { return covey.Errorf(covey.Unavailable, "no leader") }
	for range 2 {
		f.run()
		if err := f.dir.CheckNotCopying(f.ann.ID); !errors.Is(err, directory.ErrCopying) {
			t.Fatalf("the account can be purged without a review: %v", err)
		}
	}
	f.denied = covey.Errorf(covey.Denied, "not an admin") // too late to matter
	f.review = func() error {
		f.add(f.ann, "Drafts", "scheduled")
		return nil
	}
	f.run()
	f.expect(directory.CopyRemoved, "")
	f.expectComplete()
}

func TestColleagueOfRunningCopyIsInUse(t *testing.T) {
	f := newFixture(t)
	f.request(true)
	if err := f.dir.CheckNotReceiving(f.bob.ID); !errors.Is(err, covey.InUse) {
		t.Errorf("during the copy: %v", err)
	}
	f.run()
	f.check(f.dir.CheckNotReceiving(f.bob.ID))
}

func TestTwinsKeepTheirFolders(t *testing.T) {
	pagesize.Set(t, 2)
	f := newFixture(t)
	f.request(false)
	f.run()
	f.add(f.ann, "Clients", "twin")
	f.beforeRetain = func() { f.add(f.ann, "Work/2025", "twin") }
	f.request(true)
	f.run()
	f.expect(directory.CopyRemoved, "")
	f.expectComplete()
}

// The copier is told that everything is stored, but the colleague's copies vanish.
func TestVerificationReadsTheColleaguesMail(t *testing.T) {
	pagesize.Set(t, 2)
	f := newFixture(t)
	f.add(f.bob, folder+"/INBOX")
	box := f.apply(f.bob, storage.CreateMailbox{Account: f.bob.ID, Name: folder + "/INBOX", IfMissing: true}).Mailbox
	f.beforeWrite = func() {
		f.apply(f.bob, storage.Expunge{Account: f.bob.ID, Mailbox: box.ID, UIDs: []storage.UIDRange{{First: 3, Last: 99}}})
	}
	f.request(true)
	f.run()
	f.expect(directory.CopyWaiting, "keep changing")
}

// Bob files the verified copies elsewhere, and then Ann receives a message of the same size as one of them.
func TestLateMessageDoesNotRepeatTheCopy(t *testing.T) {
	f := newFixture(t)
	f.beforeRetain = func() {
		f.apply(f.bob, storage.RenameMailbox{Account: f.bob.ID, From: folder, To: "Filed", Time: time.Now()})
		f.add(f.ann, "INBOX", "two")
	}
	f.request(true)
	f.run()
	f.expect(directory.CopyRemoved, "")
	if got := f.contents(f.bob, folder+"/"); len(got) != 2 {
		t.Errorf("got %q, want only INBOX and the late message", got)
	}
}

func TestLateTwinOfDeletedCopiesIsVerified(t *testing.T) {
	f := newFixture(t)
	f.beforeRetain = func() {
		f.apply(f.bob, storage.DeleteMailbox{Account: f.bob.ID, Name: folder + "/INBOX"})
		f.apply(f.bob, storage.DeleteMailbox{Account: f.bob.ID, Name: folder + "/Work/2025"})
		f.add(f.ann, "Late", "twin")
	}
	f.request(true)
	f.run()
	f.expect(directory.CopyRemoved, "")
	f.expectComplete()
}
