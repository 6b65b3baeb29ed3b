package mailbox_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/storage"
)

// indexable is enough for an account to get an index.
const indexable = 1000

// write puts n messages of several kinds into a mailbox; that with number i has the word
// number<i>x.
func write(t *testing.T, a *mailbox.Account, name string, from, n int) {
	t.Helper()
	for i := from; i < from+n; i++ {
		word := fmt.Sprintf("number%dx", i)
		msg := "Subject: =?utf-8?q?Gr=C3=BC=C3=9Fe?= " + fmt.Sprint(i%7) + "\r\n"
		switch i % 4 {
		case 0:
			msg += "\r\nplain words, " + word
		case 1:
			msg += "Content-Type: text/html\r\n\r\n<p class=hidden>some <b>num</b>" + word[3:] + "</p>"
		case 2:
			msg += "Content-Transfer-Encoding: base64\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n" +
				base64.StdEncoding.EncodeToString([]byte("настройки 設定方法 "+word))
		case 3:
			msg += "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\nsee there\r\n--b\r\n" +
				"Content-Type: image/png; name=\"" + word + ".png\"\r\n\r\nPNG\r\n--b--"
		}
		appendTo(t, a, name, msg)
	}
}

// run starts the indexer in a bubble of synctest. The function that it returns lets it
// finish what it was asked for.
func run(t *testing.T, c *mailboxtest.Cluster) (settle func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.Service.RunIndexer(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return func() {
		<-time.After(time.Minute)
		synctest.Wait()
	}
}

func find(t *testing.T, v *mailbox.View, text string, scope textindex.Scope) textindex.Found {
	t.Helper()
	n, err := message.NewNeedle(text)
	if err != nil {
		t.Fatal(err)
	}
	f, err := v.FindText(t.Context(), v.Span(1, v.Len()), n, scope)
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// scan reads all messages of a view, as a search without an index does.
func scan(t *testing.T, v *mailbox.View, text string, scope textindex.Scope) (uids []covey.UID) {
	t.Helper()
	n, err := message.NewNeedle(text)
	if err != nil {
		t.Fatal(err)
	}
	if err := v.Messages(t.Context(), storage.Query{Summary: true}, func(m *storage.Message) error {
		sum, err := message.Decode(m.Summary)
		if err != nil {
			return err
		}
		src := message.Source{Prefix: len(m.Prefix), Open: func() (io.ReaderAt, error) { return v.Content(t.Context(), m) }}
		match := sum.MatchText
		if scope == textindex.Body {
			match = sum.MatchBody
		}
		ok, err := match(src, n)
		if ok {
			uids = append(uids, m.UID)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	return uids
}

func within(rs []storage.UIDRange, uid covey.UID) bool {
	return slices.ContainsFunc(rs, func(r storage.UIDRange) bool { return r.First <= uid && uid <= r.Last })
}

// compare holds what the index says against a scan.
func compare(t *testing.T, v *mailbox.View, text string, scope textindex.Scope) {
	t.Helper()
	f, uids := find(t, v, text, scope), scan(t, v, text, scope)
	for seq := uint32(1); seq <= v.Len(); seq++ {
		uid := v.UID(seq)
		has := slices.Contains(uids, uid)
		if sure := within(f.Sure, uid); sure && !has || has && !sure && !within(f.Check, uid) && !within(f.Rest, uid) {
			t.Errorf("%q, scope %d, UID %d: %t, found %+v", text, scope, uid, has, f)
			return
		}
	}
}

func rangesOf(uids ...covey.UID) (rs []storage.UIDRange) {
	for i := 0; i < len(uids); i += 2 {
		rs = append(rs, storage.UIDRange{First: uids[i], Last: uids[i+1]})
	}
	return rs
}

// TestFindText: an account is indexed from its first search on; what comes later is read
// until there is more of it, and what moves is known where it goes.
func TestFindText(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		a := account(c)
		write(t, a, "INBOX", 1, indexable+100)
		settle := run(t, c)
		v := open(t, a, "INBOX")
		settle()
		if files, err := c.Disk.ReadDir("/1.text"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("there is an index before anybody searched: %v, %v", files, err)
		}
		if f := find(t, v, "number17x", textindex.All); !cmp.Equal(f.Rest, rangesOf(1, indexable+100)) {
			t.Errorf("the first search: %+v", f)
		}
		settle()
		for i := range 4 {
			uid := covey.UID(700 + i)
			if f := find(t, v, fmt.Sprintf("UMBER%dX", uid), textindex.All); !cmp.Equal(f.Sure, rangesOf(uid, uid)) || f.Check != nil || f.Rest != nil {
				t.Errorf("message %d: %+v", uid, f)
			}
		}
		rnd := rand.New(rand.NewPCG(1, 1))
		for _, text := range []string{"hidden", "方法", "настрой", "grüße 3", "png", "subject", "multipart", "plain words", "e t"} {
			compare(t, v, text, textindex.Scope(2*rnd.IntN(2)))
		}

		write(t, a, "INBOX", 5000, 10)
		if _, err := v.Poll(t.Context(), mailbox.PollOptions{Expunge: true, Sync: true}); err != nil {
			t.Fatal(err)
		}
		if f := find(t, v, "number5001x", textindex.All); f.Sure != nil || !cmp.Equal(f.Rest, rangesOf(indexable+101, indexable+110)) {
			t.Errorf("new messages: %+v", f)
		}
		if _, err := v.Copy(t.Context(), rangesOf(301, 700), "Archive"); err != nil {
			t.Fatal(err)
		}
		archive := open(t, a, "Archive")
		if f := find(t, archive, "number302x", textindex.All); !cmp.Equal(f.Rest, rangesOf(1, 400)) {
			t.Errorf("copied messages, first: %+v", f)
		}
		settle()
		if f := find(t, archive, "number302x", textindex.All); !cmp.Equal(f.Sure, rangesOf(2, 2)) || f.Rest != nil {
			t.Errorf("copied messages: %+v", f)
		}
		compare(t, v, "number5001x", textindex.All)
	})
}

// TestIndexGoes: the files of an index go when nobody needs them, or mail needs the disk.
func TestIndexGoes(t *testing.T) {
	for name, change := range map[string]func(t *testing.T, c *mailboxtest.Cluster){
		"account removed": func(t *testing.T, c *mailboxtest.Cluster) {
			if err := account(c).Drop(t.Context()); err != nil {
				t.Fatal(err)
			}
		},
		"disk full":    func(_ *testing.T, c *mailboxtest.Cluster) { c.Free.Store(0) },
		"not searched": func(_ *testing.T, c *mailboxtest.Cluster) { c.Advance(31 * 24 * time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := mailboxtest.New(t, 1)
				write(t, account(c), "INBOX", 1, indexable)
				settle := run(t, c)
				find(t, open(t, account(c), "INBOX"), "word", textindex.All)
				settle()
				if files, err := c.Disk.ReadDir("/1.text"); err != nil || len(files) < 2 {
					t.Fatalf("no index: %v, %v", files, err)
				}
				change(t, c)
				for range 11 {
					settle()
				}
				if files, err := c.Disk.ReadDir("/1.text"); err != nil || len(files) > 0 {
					t.Errorf("left: %v, %v", files, err)
				}
			})
		})
	}
}

// TestSmallAccounts write no index.
func TestSmallAccounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		write(t, account(c), "INBOX", 1, indexable-1)
		settle := run(t, c)
		v := open(t, account(c), "INBOX")
		find(t, v, "word", textindex.All)
		settle()
		if f := find(t, v, "word", textindex.All); !cmp.Equal(f.Rest, rangesOf(1, indexable-1)) {
			t.Errorf("found %+v", f)
		}
		if files, err := c.Disk.ReadDir("/1.text"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("written: %v, %v", files, err)
		}
	})
}

// TestDamagedIndex: it is noticed, told of nobody's search, and made anew.
func TestDamagedIndex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		write(t, account(c), "INBOX", 1, indexable)
		settle := run(t, c)
		v := open(t, account(c), "INBOX")
		find(t, v, "word", textindex.All)
		settle()
		files, err := c.Disk.ReadDir("/1.text")
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			file, err := c.Disk.Open("/1.text/"+f.Name(), os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := file.WriteAt([]byte("damage"), 30); err != nil {
				t.Fatal(err)
			}
			if err := file.Close(); err != nil {
				t.Fatal(err)
			}
			if f := find(t, v, "number9x", textindex.All); !cmp.Equal(f.Rest, rangesOf(1, indexable)) {
				t.Errorf("in a damaged index: %+v", f)
			}
			settle()
			if f := find(t, v, "number9x", textindex.All); !cmp.Equal(f.Sure, rangesOf(9, 9)) {
				t.Errorf("after the damage: %+v", f)
			}
		}
	})
}

// TestRemovedWhileIndexed: an account may go, and the indexer end, at any moment.
func TestRemovedWhileIndexed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		a := account(c)
		write(t, a, "INBOX", 1, indexable+500)
		v := open(t, a, "INBOX")
		for wait := time.Duration(1); wait < 200*time.Millisecond; wait *= 4 {
			ctx, cancel := context.WithTimeout(t.Context(), wait)
			find(t, v, "word", textindex.All)
			c.Service.RunIndexer(ctx)
			cancel()
		}
		settle := run(t, c)
		find(t, v, "word", textindex.All)
		if err := a.Drop(t.Context()); err != nil {
			t.Fatal(err)
		}
		settle()
		if files, err := c.Disk.ReadDir("/1.text"); err == nil && len(files) > 0 {
			t.Errorf("left: %v", files)
		}
	})
}

func TestRemoveIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := mailboxtest.New(t, 1)
		write(t, account(c), "INBOX", 1, indexable)
		v, settle := open(t, account(c), "INBOX"), run(t, c)
		find(t, v, "word", textindex.All)
		settle()
		if err := durable.WriteFile(c.Disk, "/1.text/0000000000000063.index.tmp", []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := c.Service.RemoveIndexes(t.Context()); err != nil {
			t.Fatal(err)
		}
		crashed := c.Disk.Clone()
		crashed.Crash(0)
		if files, err := crashed.ReadDir("/1.text"); err != nil || len(files) > 0 {
			t.Errorf("left: %v, %v", files, err)
		}
		if found := find(t, v, "word", textindex.All); len(found.Rest) == 0 || len(found.Sure) > 0 {
			t.Errorf("without an index: %+v", found)
		}
		settle()
		compare(t, v, "word", textindex.All)
		if found := find(t, v, "word", textindex.All); len(found.Rest) > 0 {
			t.Errorf("the index was not rebuilt: %+v", found)
		}
	})
}
