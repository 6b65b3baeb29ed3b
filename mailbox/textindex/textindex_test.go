package textindex_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/testenv/durabletest"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/storage"
)

var today = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func steady() error { return nil }

// A letter is a message with the texts that a search would look into.
type letter struct {
	uid   covey.UID
	body  covey.BodyID
	texts [2][]string // by message.Place, folded
}

func read(t testing.TB, uid covey.UID, msg string) letter {
	t.Helper()
	s, err := message.Parse(strings.NewReader(msg))
	if err != nil {
		t.Fatal(err)
	}
	l := letter{uid: uid, body: covey.BodyID(uid) + 1000}
	src := message.Source{Open: func() (io.ReaderAt, error) { return strings.NewReader(msg), nil }}
	if err := s.Texts(src, func(at message.Region, text []byte) bool {
		l.texts[at] = append(l.texts[at], string(text))
		return true
	}); err != nil {
		t.Fatal(err)
	}
	return l
}

func (l letter) message(box textindex.Mailbox) textindex.Message {
	return textindex.Message{Mailbox: box, UID: l.uid, Body: l.body, Texts: func(fn func(message.Region, []byte) bool) error {
		for at, texts := range l.texts {
			for _, text := range texts {
				if !fn(message.Region(at), []byte(text)) {
					return nil
				}
			}
		}
		return nil
	}}
}

func (l letter) has(needle string, scope textindex.Scope) bool {
	in := func(text string) bool { return strings.Contains(text, needle) }
	return scope != textindex.Body && slices.ContainsFunc(l.texts[0], in) || scope != textindex.Header && slices.ContainsFunc(l.texts[1], in)
}

var alphabets = []string{"abcdefghijklmnopqrstuvwxyz0123456789", "абвгдежзийклмнопрстуфхцчшщ", "設定方法日本語文字漢会議名前変更カタナひらがな", "กขคงจฉชซ", "äöüßéèç", "가나다라마바사", "אבגדהוז"}

// words are some thousand, of several scripts, some of them long.
func words(rnd *rand.Rand, n int) []string {
	out := make([]string, n)
	for i := range out {
		letters := []rune(alphabets[max(0, rnd.IntN(2*len(alphabets))-len(alphabets))])
		size := 1 + rnd.IntN(9)
		if rnd.IntN(40) == 0 {
			size = 20 + rnd.IntN(200)
		}
		var b strings.Builder
		for range size {
			b.WriteRune(letters[min(rnd.IntN(len(letters)), rnd.IntN(len(letters)))])
		}
		out[i] = b.String()
	}
	return out
}

func compose(rnd *rand.Rand, words []string, size int) string {
	var b strings.Builder
	word := func() string { return words[min(rnd.IntN(len(words)), rnd.IntN(len(words)), rnd.IntN(len(words)))] }
	fmt.Fprintf(&b, "From: %s <%x@example.org>\r\nSubject: %s %s\r\nContent-Type: text/plain; charset=utf-8\r\n\r\n", word(), rnd.Uint32(), word(), word())
	for n := b.Len() + size; b.Len() < n; {
		b.WriteString(word())
		b.WriteString([...]string{" ", " ", " ", " ", ", ", ".\r\n", "-", "", "—"}[rnd.IntN(9)])
	}
	return b.String()
}

func index(fs durable.FS) textindex.Index {
	return textindex.Index{FS: fs, Dir: "/shards/0001.text", Account: 7}
}

var inbox = textindex.Mailbox{ID: 3, Validity: 99}

func ranges(letters []letter) (rs []storage.UIDRange) {
	for _, l := range letters {
		if n := len(rs); n > 0 && rs[n-1].Last+1 == l.uid {
			rs[n-1].Last++
			continue
		}
		rs = append(rs, storage.UIDRange{First: l.uid, Last: l.uid})
	}
	return rs
}

// update brings the index of one mailbox up to date, a few messages a Commit.
func update(t testing.TB, x textindex.Index, letters []letter, step int) {
	t.Helper()
	for n := 0; n == 0 || n < len(letters); n += step {
		if err := tryUpdate(x, letters, min(len(letters), n+step)); err != nil {
			t.Fatal(err)
		}
	}
}

func tryUpdate(x textindex.Index, letters []letter, until int) error {
	u, err := x.Begin(steady)
	if err != nil {
		return err
	}
	u.Keep([]textindex.Mailbox{inbox})
	missing := u.Messages(inbox, ranges(letters))
	for _, l := range letters[:until] {
		if contains(missing, l.uid) {
			if err := u.Add(l.message(inbox)); err != nil {
				return err
			}
		}
	}
	return u.Commit(today)
}

func contains(rs []storage.UIDRange, uid covey.UID) bool {
	return slices.ContainsFunc(rs, func(r storage.UIDRange) bool { return r.First <= uid && uid <= r.Last })
}

// check compares an answer with a scan; all messages are to be known to the index.
func check(t testing.TB, x textindex.Index, letters []letter, needle string, scope textindex.Scope) (sure, maybe int) {
	t.Helper()
	f, err := x.Find(context.Background(), textindex.Query{Mailbox: inbox, UIDs: ranges(letters), Needle: needle, Scope: scope})
	if err != nil {
		t.Fatalf("find %q: %v", needle, err)
	}
	for _, l := range letters {
		has, is, may, rest := l.has(needle, scope), contains(f.Sure, l.uid), contains(f.Check, l.uid), contains(f.Rest, l.uid)
		if has && !is && !may || !has && is || is && may || rest {
			t.Fatalf("%q in %d, scope %d: %t; sure %t, to check %t, not known %t", needle, l.uid, scope, has, is, may, rest)
		}
		if is {
			sure++
		}
		if may {
			maybe++
		}
	}
	return sure, maybe
}

// TestLikeScan looks for parts of what is there, in texts of several scripts.
func TestLikeScan(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	vocabulary := words(rnd, 3000)
	var letters []letter
	for i := range 1500 {
		size := 1000
		if i%500 == 7 {
			size = 200_000 // several pieces
		}
		letters = append(letters, read(t, covey.UID(2*i+1+i/100), compose(rnd, vocabulary, size)))
	}
	x := index(durabletest.NewDisk())
	update(t, x, letters, 140)
	sure, maybe := 0, 0
	for range 600 {
		l := letters[rnd.IntN(len(letters))]
		texts := l.texts[rnd.IntN(2)]
		text := []rune(texts[rnd.IntN(len(texts))])
		size := 1 + rnd.IntN(12)
		if rnd.IntN(4) == 0 {
			size = 1 + rnd.IntN(60)
		}
		i := rnd.IntN(max(1, len(text)-size))
		s, m := check(t, x, letters, string(text[i:min(len(text), i+size)]), textindex.Scope(rnd.IntN(3)))
		sure, maybe = sure+s, maybe+m
	}
	if sure == 0 || maybe == 0 {
		t.Errorf("%d sure, %d to check: nothing was tried", sure, maybe)
	}
	for needle, want := range map[string]int{"nosuchword": 0, "x-nowhere: ": 0, "請求書": 0} {
		if s, m := check(t, x, letters, needle, textindex.All); s+m != want {
			t.Errorf("%q: %d messages, want none", needle, s+m)
		}
	}
}

// TestExpunged: what is gone is not found, falls out of the files, and moved messages are
// not read again.
func TestExpunged(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	vocabulary := words(rnd, 500)
	var letters []letter
	for i := range 400 {
		letters = append(letters, read(t, covey.UID(i+1), fmt.Sprintf("Subject: number%d\r\n\r\n%s", i+1, compose(rnd, vocabulary, 500))))
	}
	disk := durabletest.NewDisk()
	x := index(disk)
	update(t, x, letters, 100)
	before := octetsIn(t, disk, x.Dir)
	rest := slices.DeleteFunc(slices.Clone(letters), func(l letter) bool { return l.uid%4 != 0 })
	update(t, x, rest, len(rest))
	if after := octetsIn(t, disk, x.Dir); after > before/2 {
		t.Errorf("%d octets with %d messages, %d with %d", before, len(letters), after, len(rest))
	}
	if s, _ := check(t, x, rest, "number8", textindex.All); s != 4 { // 8, 80, 84, 88
		t.Errorf("number8: in %d messages, want 4", s)
	}

	archive := textindex.Mailbox{ID: 4, Validity: 100}
	u, err := x.Begin(steady)
	if err != nil {
		t.Fatal(err)
	}
	u.Keep([]textindex.Mailbox{archive})
	if got := u.Messages(archive, []storage.UIDRange{{First: 1, Last: 100}}); !cmp.Equal(got, []storage.UIDRange{{First: 1, Last: 100}}) {
		t.Errorf("missing in a new mailbox: %v", got)
	}
	for i, l := range rest {
		m := l.message(archive)
		m.UID = covey.UID(i + 1)
		m.Texts = func(func(message.Region, []byte) bool) error { t.Error("a moved message is read"); return nil }
		if err := u.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	if err := u.Commit(today); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		box  textindex.Mailbox
		want textindex.Found
	}{
		{archive, textindex.Found{Sure: []storage.UIDRange{{First: 2, Last: 2}, {First: 20, Last: 22}}, Rest: []storage.UIDRange{{First: 101, Last: 120}}}},
		{inbox, textindex.Found{Rest: []storage.UIDRange{{First: 1, Last: 120}}}},
		{textindex.Mailbox{ID: 4, Validity: 101}, textindex.Found{Rest: []storage.UIDRange{{First: 1, Last: 120}}}},
	} {
		got, err := x.Find(context.Background(), textindex.Query{Mailbox: tt.box, UIDs: []storage.UIDRange{{First: 1, Last: 120}}, Needle: "number8"})
		tt.want.Used = today.Truncate(24 * time.Hour)
		if diff := cmp.Diff(tt.want, got); err != nil || diff != "" {
			t.Errorf("%v: %v %s", tt.box, err, diff)
		}
	}
}

func octetsIn(t testing.TB, fs durable.FS, dir string) (n int64) {
	t.Helper()
	files, err := fs.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		info, err := f.Info()
		if err != nil {
			t.Fatal(err)
		}
		n += info.Size()
	}
	return n
}

// TestAsked: only what is asked for is answered, in whatever ranges.
func TestAsked(t *testing.T) {
	var letters []letter
	for _, uid := range []covey.UID{3, 4, 5, 9, 10, 20} {
		letters = append(letters, read(t, uid, "Subject: x\r\n\r\nword"))
	}
	x := index(durabletest.NewDisk())
	update(t, x, letters, 10)
	r := func(pairs ...covey.UID) (rs []storage.UIDRange) {
		for i := 0; i < len(pairs); i += 2 {
			rs = append(rs, storage.UIDRange{First: pairs[i], Last: pairs[i+1]})
		}
		return rs
	}
	for _, tt := range []struct{ asked, sure, rest []storage.UIDRange }{
		{nil, nil, nil},
		{r(1, 30), r(3, 5, 9, 10, 20, 20), r(1, 2, 6, 8, 11, 19, 21, 30)},
		{r(4, 4, 9, 9), r(4, 4, 9, 9), nil},
		{r(1, 1, 3, 3, 7, 7, 30, 4294967295), r(3, 3), r(1, 1, 7, 7, 30, 4294967295)},
		{r(4, 10), r(4, 5, 9, 10), r(6, 8)},
		{r(6, 9, 20, 21), r(9, 9, 20, 20), r(6, 8, 21, 21)},
	} {
		got, err := x.Find(context.Background(), textindex.Query{Mailbox: inbox, UIDs: tt.asked, Needle: "word"})
		if diff := cmp.Diff(tt.sure, got.Sure) + cmp.Diff(tt.rest, got.Rest); err != nil || diff != "" || got.Check != nil {
			t.Errorf("%v: %v %s", tt.asked, err, diff)
		}
	}
}

// TestTooManyTerms: a message with more than an index takes is read by each search.
func TestTooManyTerms(t *testing.T) {
	var b strings.Builder
	for i := range 70_000 {
		fmt.Fprintf(&b, "%d ", i)
	}
	letters := []letter{read(t, 1, "\r\none"), read(t, 2, "\r\n"+b.String()), read(t, 3, "\r\ntwo 65001")}
	x := index(durabletest.NewDisk())
	update(t, x, letters, 10)
	if s, m := check(t, x, letters, "65001", textindex.All); s != 1 || m != 1 {
		t.Errorf("%d sure, %d to check, want one of each", s, m)
	}
	u, err := x.Begin(steady)
	if err != nil {
		t.Fatal(err)
	}
	if got := u.Messages(inbox, ranges(letters)); got != nil {
		t.Errorf("%v would be tried again", got)
	}
}

// TestUnreadable: a message that cannot be read now is tried again.
func TestUnreadable(t *testing.T) {
	x := index(durabletest.NewDisk())
	u, err := x.Begin(steady)
	if err != nil {
		t.Fatal(err)
	}
	good, bad := read(t, 1, "\r\nword").message(inbox), read(t, 2, "\r\nword").message(inbox)
	bad.Texts = func(fn func(message.Region, []byte) bool) error {
		fn(message.InBody, []byte("half"))
		return errors.New("gone")
	}
	for _, m := range []textindex.Message{bad, good} {
		if err := u.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	if err := u.Commit(today); err != nil {
		t.Fatal(err)
	}
	for needle, sure := range map[string][]storage.UIDRange{"word": {{First: 1, Last: 1}}, "half": nil} {
		got, err := x.Find(context.Background(), textindex.Query{Mailbox: inbox, UIDs: []storage.UIDRange{{First: 1, Last: 2}}, Needle: needle})
		if diff := cmp.Diff([]storage.UIDRange{{First: 2, Last: 2}}, got.Rest) + cmp.Diff(sure, got.Sure); err != nil || diff != "" {
			t.Errorf("%s: %v %s", needle, err, diff)
		}
	}
}

// TestKnownAfterMerge: an Update goes on after Commit, and knows its messages wherever they
// were merged to.
func TestKnownAfterMerge(t *testing.T) {
	disk := durabletest.NewDisk()
	x := index(disk)
	u, err := x.Begin(steady)
	if err != nil {
		t.Fatal(err)
	}
	const n = 20
	for i := range covey.UID(n) {
		if i == 5 {
			u.Messages(inbox, []storage.UIDRange{{First: 4, Last: 5}}) // rows before others go
		}
		if err := u.Add(read(t, i+1, fmt.Sprintf("\r\nword%dx", i+1)).message(inbox)); err != nil {
			t.Fatal(err)
		}
		if err := u.Commit(today); err != nil {
			t.Fatal(err)
		}
	}
	if files, err := disk.ReadDir(x.Dir); err != nil || len(files) > n/2 {
		t.Fatalf("%d files, %v: nothing was merged", len(files), err)
	}
	archive := textindex.Mailbox{ID: 4, Validity: 1}
	for i := covey.UID(3); i < n; i++ {
		m := read(t, i+1, "\r\n").message(archive)
		m.Texts = func(func(message.Region, []byte) bool) error { t.Errorf("%d is read again", i+1); return nil }
		if err := u.Add(m); err != nil {
			t.Fatal(err)
		}
	}
	if err := u.Commit(today); err != nil {
		t.Fatal(err)
	}
	for i := covey.UID(3); i < n; i++ {
		got, err := x.Find(context.Background(), textindex.Query{
			Mailbox: archive, UIDs: []storage.UIDRange{{First: 1, Last: n}}, Needle: fmt.Sprintf("word%dx", i+1),
		})
		if diff := cmp.Diff([]storage.UIDRange{{First: i + 1, Last: i + 1}}, got.Sure); err != nil || diff != "" {
			t.Errorf("word%dx: %v %s", i+1, err, diff)
		}
	}
}
