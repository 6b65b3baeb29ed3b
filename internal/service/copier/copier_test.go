package copier

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inventory"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

var ann, bob = transfer.Account{ID: 7, Shard: 1}, transfer.Account{ID: 8, Shard: 2}

// A fixture copies from Ann to Bob. It writes mail as "A:xy B:z", with one letter for each message.
type fixture struct {
	t      *testing.T
	shards *mailboxtest.Cluster
	server *transfer.Server
	mail   *transfer.Client
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func run(t *testing.T, name string, test func(*fixture)) {
	t.Run(name, func(t *testing.T) {
		pagesize.Set(t, 2)
		shards := mailboxtest.New(t, 2)
		synctest.Test(t, func(t *testing.T) {
			server := transfertest.Server(shards)
			test(&fixture{t, shards, server, transfer.NewClient(server.Serve)})
		})
	})
}

func (f *fixture) apply(a transfer.Account, cmd storage.Command) *storage.Result {
	return must(f.shards.Propose(f.t.Context(), a.Shard, cmd))
}

func (f *fixture) box(a transfer.Account, name string) storage.Mailbox {
	return f.apply(a, storage.CreateMailbox{Account: a.ID, Name: name, IfMissing: true}).Mailbox
}

// add stores mail. The messages of the folder "deleted" are expunged, and those of "later" and "edited" have
// another date and prefix.
func (f *fixture) add(a transfer.Account, mail string) {
	for folder := range strings.FieldsSeq(mail) {
		name, letters, _ := strings.Cut(folder, ":")
		box := f.box(a, name)
		m := transfer.NewMessage{Date: time.Unix(1e9, 0), Prefix: []byte("X: 1\r\n"), Flags: covey.Flags{System: covey.Seen | covey.Deleted}}
		switch name {
		case "later":
			m.Date = time.Unix(2e9, 0)
		case "edited":
			m.Prefix = []byte("X: 2\r\n")
		}
		w := f.mail.NewAppender(a, box)
		for _, letter := range letters {
			must(0, w.Add(f.t.Context(), m, strings.NewReader("\r\n"+strings.Repeat(".", 300)+string(letter))))
		}
		must(0, w.Flush(f.t.Context()))
		if name == "deleted" {
			f.apply(a, storage.Expunge{Account: a.ID, Mailbox: box.ID, UIDs: []storage.UIDRange{{First: 1, Last: 99}}, Retain: storage.Retention{Time: time.Now()}})
		}
	}
}

func (f *fixture) expect(want string) {
	f.t.Helper()
	got := ""
	source := f.mail.Source(bob)
	for _, folder := range must(source.Folders(f.t.Context())) {
		got += " " + folder.Name + ":"
		must(0, source.Messages(f.t.Context(), folder, func(m *transfer.Message) error {
			text := must(io.ReadAll(must(m.Open())))
			got += string(text[len(text)-1:])
			return nil
		}))
	}
	if strings.TrimSpace(got) != want {
		f.t.Errorf("Bob has %q, want %q", got, want)
	}
}

// copy returns the first letters of the outcomes, sorted. If adjust is not nil, it changes the first message.
func (f *fixture) copy(via *transfer.Client, o Options, adjust func(*Message)) (string, error) {
	var source []Folder
	for i, box := range must(Mailboxes(f.t.Context(), f.mail, ann)) {
		list := FromMailbox(via, ann, box, func(_ *storage.Message, m *Message) (bool, error) {
			if adjust != nil && i == 0 && m.Key == 1 {
				adjust(m)
			}
			return true, nil
		})
		source = append(source, Folder{Name: box.Name, Messages: list, KeepEmpty: true, Subscribed: true, Use: box.Use})
	}
	var states []byte
	o.Report = func(_ *Folder, _ *Message, o Outcome) error {
		states = append(states, "SPMF"[o.State])
		return nil
	}
	err := Copy(f.t.Context(), via, source, bob, o)
	slices.Sort(states)
	return string(states), err
}

func role(r Role) func(*Message) { return func(m *Message) { m.Role = r } }

func unreadable(err error) func(*Message) {
	return func(m *Message) { m.Body = func() io.Reader { return iotest.ErrReader(err) } }
}

func TestRules(t *testing.T) {
	onlyA := func(_ *storage.Message, c *inventory.Copy) bool { return c.Folder == "A" }
	for _, tt := range []struct {
		name, ann, bob string
		options        Options
		adjust         func(*Message)
		states, want   string
	}{
		{"pages", "A:abcde B:fghi C:", "", Options{}, nil, "SSSSSSSSS", "A:abcde B:fghi C:"},
		{"renamed folder", "A:abcde", "B:edcba", Options{}, nil, "PPPPP", "B:edcba"},
		{"twins", "A:xxx", "A:x", Options{}, nil, "PSS", "A:xxx"},
		{"twin in an earlier folder", "A:x B:x", "B:x", Options{}, nil, "PS", "A:x B:x"},
		{"dry run", "A:xy B:", "A:x", Options{DryRun: true}, nil, "PS", "A:x"},
		{"candidates", "A:xy", "A:x B:y", Options{Candidate: onlyA}, nil, "PS", "A:xy B:y"},
		{"planned UIDs", "A:abcd", "A:b", Options{PlanUIDs: true}, nil, "PSSS", "A:bacd"},
		{"deletions kept", "A:abcd", "deleted:abc", Options{KeepDeletions: true}, nil, "PPPS", "A:d deleted:"},
		{"whole message", "A:xy", "edited:x later:y", Options{}, nil, "PS", "A:x edited:x later:y"},
		{"body only", "A:x", "edited:x", Options{Compare: BodyOnly}, nil, "P", "edited:x"},
		{"same delivery", "A:xy B:x", "A:x later:y", Options{Compare: SameDelivery}, nil, "PPS", "A:xy later:y"},
		{"excluded", "A:x B:x", "A:x", Options{}, role(Excluded), "S", "A:x B:x"},
		{"settled twin", "A:xx", "A:x", Options{}, role(Settled), "PS", "A:xx"},
		{"settled and gone", "A:x", "", Options{}, role(Settled), "P", ""},
		{"compared", "A:x", "", Options{}, role(Compared), "M", ""},
		{"compared and found", "A:x", "A:x", Options{}, role(Compared), "P", "A:x"},
		{"bad message", "A:xy", "A:z", Options{}, unreadable(covey.Corrupt), "FS", "A:zy"},
		{"bad disk", "A:xy", "", Options{LocalSource: true}, unreadable(covey.Internal), "FS", "A:y"},
		{"rejected folder", "A:x B:y", "B:", Options{MaxFolders: 1, Created: func(*Folder, error) error { return nil }}, nil, "FS", "B:y"},
	} {
		run(t, tt.name, func(f *fixture) {
			f.add(ann, tt.ann)
			f.add(bob, tt.bob)
			if got, err := f.copy(f.mail, tt.options, tt.adjust); got != tt.states || err != nil {
				f.t.Errorf("outcomes %q, error %v; want %q", got, err, tt.states)
			}
			f.expect(tt.want)
		})
	}
}

func TestDeletedMailAndSpecialUse(t *testing.T) {
	for _, keep := range []bool{false, true} {
		run(t, fmt.Sprint("keep ", keep), func(f *fixture) {
			f.apply(ann, storage.CreateMailbox{Account: ann.ID, Name: "A", Use: storage.Archive})
			f.apply(ann, storage.CreateMailbox{Account: ann.ID, Name: "B", Use: storage.Junk})
			f.add(ann, "A:abcd")
			f.add(bob, "deleted:abc Junk:")
			must(f.copy(f.mail, Options{KeepDeletions: keep}, nil))
			boxes := must(Mailboxes(f.t.Context(), f.mail, bob))
			retained := must(f.mail.RetainedTotal(f.t.Context(), bob)).Messages
			if a := boxes[0]; (retained > 0) != keep || (a.Deleted > 0) != keep || a.Unseen > 0 {
				f.t.Errorf("%d retained messages, and the folder %+v", retained, a)
			}
			if boxes[0].Use != storage.Archive || boxes[1].Use != storage.NoUse || !boxes[0].Subscribed {
				f.t.Errorf("folders: %+v", boxes)
			}
		})
	}
}

func TestOutageEndsTheCopy(t *testing.T) {
	for _, has := range []string{"A:", "A:x"} {
		run(t, has, func(f *fixture) {
			f.add(ann, "A:xy")
			f.add(bob, has)
			if got, err := f.copy(f.mail, Options{}, unreadable(covey.Unavailable)); got != "" || !errors.Is(err, covey.Unavailable) {
				f.t.Errorf("outcomes %q, error %v", got, err)
			}
			f.expect(has)
		})
	}
}

func TestShortListingIsNoticed(t *testing.T) {
	run(t, "", func(f *fixture) {
		f.add(ann, "A:abcd")
		box := f.box(ann, "A")
		f.apply(ann, storage.Expunge{Account: ann.ID, Mailbox: box.ID, UIDs: []storage.UIDRange{{First: 2, Last: 2}}})
		f.add(ann, "A:ef")
		for listed, ok := range map[int]bool{2: false, 3: true, 4: true, 5: false} {
			if err := checkListed(f.t.Context(), f.mail, ann, box, listed); (err == nil) != ok {
				f.t.Errorf("%d listed: %v", listed, err)
			}
		}
	})
}

func TestVerifier(t *testing.T) {
	for _, tt := range []struct {
		name, ann, bob string
		v              Verifier
		missing        int
	}{
		{"complete", "A:abcde B:a", "C:aedcba", Verifier{}, 0},
		{"gaps", "A:abcde B:f", "A:acdxyz", Verifier{}, 3},
		{"twins", "A:xx B:x", "A:x", Verifier{}, 2},
		{"elsewhere", "A:xy", "A:x B:y", Verifier{Below: "B"}, 1},
		{"changed", "A:xy", "deleted:x edited:y", Verifier{}, 2},
		{"same delivery", "A:xxyz", "A:x deleted:aby later:z", Verifier{Compare: SameDelivery}, 1},
	} {
		run(t, tt.name, func(f *fixture) {
			ctx, v := f.t.Context(), tt.v
			v.Mail, v.From, v.To = f.mail, ann, bob
			f.add(ann, tt.ann)
			f.add(bob, tt.bob)
			must(v.Mark(ctx))
			if got := must(v.Missing(ctx)); got != tt.missing || must(v.Mark(ctx)) != (got > 0) {
				f.t.Errorf("%d missing, want %d, and unverified mail only then", got, tt.missing)
			}
			f.add(ann, "A:c")
			if !must(v.Mark(ctx)) || must(v.Missing(ctx)) != tt.missing+1 {
				f.t.Error("a late message is not missing")
			}
		})
	}
}

// The first copy stalls with each of its requests in turn on the way to the shard. It continues
// while the second one is about to store.
func TestStalledCopyStoresNothingTwice(t *testing.T) {
	for n, stalled := int64(1), true; stalled; n++ {
		run(t, fmt.Sprint(n), func(f *fixture) {
			f.add(ann, "A:abb")
			f.add(bob, "A:")
			var requests atomic.Int64
			resume := make(chan struct{})
			first := transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
				if shard == bob.Shard && requests.Add(1) >= n {
					<-resume
				}
				return f.server.Serve(ctx, shard, request)
			})
			var copying sync.WaitGroup
			copying.Go(func() {
				if _, err := f.copy(first, Options{}, nil); err != nil && !errors.Is(err, covey.InUse) {
					f.t.Error(err)
				}
			})
			synctest.Wait()
			stalled = requests.Load() >= n
			wake := sync.OnceFunc(func() {
				close(resume)
				copying.Wait()
			})
			listings := 0
			must(f.copy(f.mail, Options{}, func(*Message) {
				listings++
				if listings == 2 { // it has read Bob's account
					wake()
				}
			}))
			f.expect("A:abb")
		})
	}
}

func TestRunningCopyRejectsAnother(t *testing.T) {
	run(t, "", func(f *fixture) {
		f.add(ann, "A:ab")
		must(f.copy(f.mail, Options{}, func(*Message) {
			f.add(bob, "A:z") // other mail is not affected
			if _, err := f.copy(f.mail, Options{}, nil); !errors.Is(err, covey.InUse) {
				f.t.Errorf("the second copy returned %v", err)
			}
			must(f.copy(f.mail, Options{DryRun: true}, nil))
		}))
		f.expect("A:zzzab")
		must(0, f.mail.Records(f.t.Context(), bob, func(r storage.Record) error { return fmt.Errorf("record %q is left", r.Key) }))
	})
}

// Rejoin lists each queued message as a Folder. These two have the same size and date.
func TestFoldersOfOneNameSurviveALostResponse(t *testing.T) {
	run(t, "", func(f *fixture) {
		ctx := f.t.Context()
		f.add(ann, "A:x B:y")
		var source []Folder
		for _, box := range must(Mailboxes(ctx, f.mail, ann)) {
			source = append(source, Folder{Name: "C", Messages: FromMailbox(f.mail, ann, box, nil)})
		}
		imports := 0
		f.shards.Lose(func(_ covey.ShardID, cmd storage.Command) bool {
			_, isImport := cmd.(storage.Import)
			if isImport {
				imports++
			}
			return isImport && imports == 2
		})
		must(0, Copy(ctx, f.mail, source, bob, Options{Report: func(_ *Folder, _ *Message, o Outcome) error { return o.Err }}))
		f.expect("C:xy")
	})
}

// The copy stalls after it has found the message missing, and Bob recovers it in webmail.
func TestUndeleteStopsAStalledCopy(t *testing.T) {
	run(t, "", func(f *fixture) {
		f.add(ann, "A:x")
		f.add(bob, "A: deleted:x")
		undelete := func() error {
			f.shards.Advance(time.Minute)
			_, err := f.shards.Service.Account(bob.ID, bob.Shard, 0).Undelete(f.t.Context(), func(*storage.Retained) bool { return true })
			return err
		}
		if _, err := f.copy(f.mail, Options{Progress: undelete}, nil); !errors.Is(err, covey.InUse) {
			f.t.Errorf("the copy returned %v, want InUse", err)
		}
		f.expect("A: deleted:x")
		must(0, f.mail.Records(f.t.Context(), bob, func(r storage.Record) error { return fmt.Errorf("record %q is left", r.Key) }))
	})
}

// An undelete whose outcome is unknown keeps the lock, which must not hold up the user's next attempt.
func TestUndeleteTakesTheLockFromAnother(t *testing.T) {
	run(t, "", func(f *fixture) {
		ctx := f.t.Context()
		f.add(bob, "deleted:x")
		account := f.shards.Service.Account(bob.ID, bob.Shard, 0)
		all := func(*storage.Retained) bool { return true }
		f.shards.Fail(func(_ covey.ShardID, cmd storage.Command) error {
			if _, ok := cmd.(storage.Undelete); ok {
				return covey.Unknown
			}
			return nil
		})
		_, err := account.Undelete(ctx, all)
		if locks := must(account.Records(ctx, storage.ImportRecord)); len(locks) != 1 {
			f.t.Errorf("%d locks after the error %v, want 1", len(locks), err)
		}
		f.shards.Fail(nil)
		must(account.Undelete(ctx, all))
		f.expect("deleted:x")
	})
}
