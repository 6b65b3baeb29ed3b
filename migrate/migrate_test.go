package migrate

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

var (
	more  = Options{More: true}
	final = Options{}
)

func oldServer() (s *fakeSource, inbox, work *fakeFolder) {
	s = new(fakeSource)
	inbox, work = s.folder("INBOX", 100), s.folder("Work", 200)
	inbox.add(2, "a").Flags = covey.NewFlags(covey.Seen, "k")
	inbox.add(5, "b").UIDL = "old-b"
	inbox.add(6, "c")
	work.add(1, "w")
	inbox.UIDNext, inbox.ModSeq, work.Subscribed = 9, 1<<50, false
	return s, inbox, work
}

func TestImportKeepsIdentity(t *testing.T) {
	a := newAccount(t)
	s, _, _ := oldServer()
	a.pass(s, Options{DryRun: true}, Counts{Imported: 4})
	a.expect(map[string]string{})
	a.pass(s, final, Counts{Imported: 4})
	a.expect(map[string]string{"INBOX": "2:a+S+k 5:b 6:c", "Work": "1:w"})
	boxes := a.boxes()
	if in := boxes["INBOX"]; in.UIDValidity != 100 || in.UIDNext != 9 || in.HighestModSeq <= 1<<50 || !in.Subscribed || boxes["Work"].Subscribed || a.migrating {
		t.Errorf("%+v, migrating %v", boxes, a.migrating)
	}
	err := a.Client.Messages(t.Context(), a.Account, boxes["INBOX"].ID, 0, func(m *storage.Message) error {
		if m.Date.Unix() != 1_600_000_000 || (m.UID == 5) != (m.UIDL == "old-b") {
			t.Errorf("UID %d has date %v and UIDL %q", m.UID, m.Date, m.UIDL)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	a.pass(s, final, Counts{Present: 4})
	if again := a.boxes()["INBOX"]; again.HighestModSeq != boxes["INBOX"].HighestModSeq {
		t.Error("a pass without changes changed the MODSEQ")
	}
}

// change edits oldServer's mail in every way that a pass has to follow.
func change(s *fakeSource, inbox, work *fakeFolder) map[string]string {
	inbox.messages[0].Flags = covey.NewFlags(covey.Flagged)
	inbox.remove("b")
	inbox.remove("c")
	work.add(2, "c")
	work.Name = "Job"
	inbox.add(3, "lower")
	inbox.add(9, "new")
	inbox.add(0, "unnumbered")
	return map[string]string{"INBOX": "2:a+F 9:new 10:unnumbered 11:lower", "Job": "1:w 2:c"}
}

func TestPassesFollowTheSource(t *testing.T) {
	a := newAccount(t)
	s, inbox, work := oldServer()
	a.pass(s, more, Counts{Imported: 4})
	want := change(s, inbox, work)
	a.pass(s, Options{More: true, DryRun: true}, Counts{Imported: 3, Present: 1, Skipped: 1, Failed: 1, FlagsChanged: 1, NotDeleted: 3})
	counts := Counts{Imported: 3, Present: 1, Skipped: 1, Failed: 1, FlagsChanged: 1, Deleted: 3}
	if a.pass(s, more, counts); !a.migrating {
		t.Error("the account was opened between passes")
	}
	a.expect(map[string]string{"INBOX": "2:a+F 9:new", "Job": "1:w 2:c"})
	a.pass(s, final, Counts{Imported: 2, Present: 4})
	a.expect(want)
	a.pass(s, final, Counts{Present: 6})
	if a.boxes()["INBOX"].UIDValidity != 100 || a.migrating {
		t.Error("INBOX lost its UIDVALIDITY, or the account is still closed")
	}
}

func TestResumeAfterEveryRequest(t *testing.T) {
	for _, first := range []Options{more, final} {
		for n, killed := 1, true; killed; n++ {
			a := newAccount(t)
			s, inbox, work := oldServer()
			killed = false
			run := func(o Options) {
				a.requests = n
				_, err := a.try(s, o)
				if a.requests = 0; errors.Is(err, errKilled) {
					killed = true
					_, err = a.try(s, o)
				}
				if err != nil {
					t.Fatalf("request %d: %v", n, err)
				}
			}
			run(first)
			a.expect(map[string]string{"INBOX": "2:a+S+k 5:b 6:c", "Work": "1:w"})
			want := change(s, inbox, work)
			run(withUndelete(final, 0))
			a.expect(want)
		}
	}
}

func TestChangedUIDValidity(t *testing.T) {
	a := newAccount(t)
	s, inbox, _ := oldServer()
	a.pass(s, more, Counts{Imported: 4})
	inbox.UIDValidity, inbox.UIDNext = 101, 4
	for i, m := range inbox.messages {
		m.UID = covey.UID(i + 1)
	}
	a.pass(s, final, Counts{Imported: 3, Present: 1})
	a.expect(map[string]string{"INBOX": "1:a+S+k 2:b 3:c", "Work": "1:w"})
	if v := a.boxes()["INBOX"].UIDValidity; v != 101 {
		t.Errorf("UIDVALIDITY %d", v)
	}
}

func TestNothingIsDeletedBecauseOfABadSource(t *testing.T) {
	const all = "2:a+S+k 5:b 6:c"
	for name, c := range map[string]struct {
		breakIt func(s *fakeSource, inbox, work *fakeFolder)
		inbox   string
	}{
		"unmounted":            {func(s *fakeSource, _, _ *fakeFolder) { s.folders = nil; s.folder("INBOX", 999) }, all},
		"one folder unmounted": {func(_ *fakeSource, inbox, _ *fakeFolder) { inbox.messages, inbox.UIDValidity = nil, 0 }, all},
		"other mail":           {func(s *fakeSource, _, _ *fakeFolder) { s.folders = nil; s.folder("INBOX", 999).add(1, "other") }, all + " 9:other"},
		"listing fails":        {func(_ *fakeSource, inbox, _ *fakeFolder) { inbox.remove("c"); inbox.err = errors.New("I/O error") }, all},
		"unreadable entry": {func(_ *fakeSource, inbox, _ *fakeFolder) {
			inbox.messages[1].Message = transfer.Message{Err: errors.New("I/O error")}
		}, all},
		"moved to an unreadable folder": {func(_ *fakeSource, inbox, work *fakeFolder) { inbox.remove("c"); work.err = errors.New("I/O error") }, all},
		"unreadable after a move": {func(_ *fakeSource, inbox, work *fakeFolder) {
			inbox.remove("c")
			work.add(2, "c").openErr = errors.New("I/O error")
		}, all},
	} {
		t.Run(name, func(t *testing.T) {
			a := newAccount(t)
			s, inbox, work := oldServer()
			a.pass(s, more, Counts{Imported: 4})
			c.breakIt(s, inbox, work)
			for range 2 {
				if r, err := a.try(s, more); err == nil && len(r.Notes)+len(r.Problems)+r.Present == 0 {
					t.Error("nothing was reported")
				}
				a.expect(map[string]string{"INBOX": c.inbox, "Work": "1:w"})
			}
		})
	}
}

func TestUnfinishedFolderKeepsTheAccountClosed(t *testing.T) {
	a := newAccount(t)
	s, _, work := oldServer()
	work.err = errors.New("I/O error")
	if r := a.pass(s, final, Counts{Imported: 4}); r.FailedFolders != 1 || !a.migrating {
		t.Errorf("a single pass: %d failed folders, migrating %v", r.FailedFolders, a.migrating)
	}
	a.pass(s, more, Counts{Present: 4})
	if a.pass(s, final, Counts{Present: 4}); !a.migrating {
		t.Error("the account was opened")
	}
	if a.pass(s, Options{Folder: func(name string) bool { return name != "Work" }}, Counts{Present: 3}); a.migrating {
		t.Error("excluding the folder did not open the account")
	}
	if a.pass(s, final, Counts{Present: 4}); a.migrating {
		t.Error("an account that was in use stays closed")
	}
	a.expect(map[string]string{"INBOX": "2:a+S+k 5:b 6:c", "Work": "1:w"})
}

func TestSourcesAndOtherMailCoexist(t *testing.T) {
	a := newAccount(t)
	a.deliver("INBOX", "here")
	one, inbox, _ := oldServer()
	two := new(fakeSource)
	m := two.folder("INBOX", 100).add(2, "a") // the same key, UID and UIDL as in the first source
	m.text, m.UIDL = "Subject: different\r\n\r\n", "old-b"
	expectNote(t, a.pass(one, Options{Source: "one"}, Counts{Imported: 4}), "new UIDs")
	expectNote(t, a.pass(two, Options{Source: "two"}, Counts{Imported: 1}), "UIDLs belong to other messages")
	inbox.remove("b")
	a.pass(one, withUndelete(Options{Source: "one"}, 0), Counts{Present: 3, Deleted: 1})
	for range 2 { // the first source under another name
		a.pass(one, Options{Source: "moved"}, Counts{Present: 3})
	}
	a.expect(map[string]string{"INBOX": "1:here 2:a+S+k 4:c 5:different", "Work": "1:w"})
}

func TestUserChangesSurviveAnotherImport(t *testing.T) {
	a := newAccount(t)
	s, inbox, _ := oldServer()
	inbox.add(7, "d")
	s.folder("Old", 300).add(1, "o")
	a.pass(s, final, Counts{Imported: 6})
	id, box := a.Account.ID, a.boxes()["INBOX"].ID
	a.do(storage.StoreFlags{Account: id, Mailbox: box, UIDs: only(2), Op: storage.SetFlags, Flags: covey.NewFlags(covey.Answered, "k")})
	a.do(storage.StoreFlags{Account: id, Mailbox: box, UIDs: only(6), Op: storage.AddFlags, Flags: covey.NewFlags(covey.Flagged)})
	a.do(storage.Copy{Account: id, Mailbox: box, UIDs: only(5), To: "Trash", Move: true, Time: time.Now()})
	a.do(storage.RenameMailbox{Account: id, From: "Work", To: "Mine", Time: time.Now()})
	a.do(storage.DeleteMailbox{Account: id, Name: "Old"})
	a.deliver("INBOX", "delivered")
	inbox.messages[0].Flags = covey.NewFlags(covey.Seen|covey.Flagged, "k")
	inbox.remove("c")
	inbox.remove("d")
	a.migrating = true // by the operator
	a.pass(s, withUndelete(Options{More: true, AllowMassDelete: true}, 0), Counts{Present: 2, Skipped: 2, FlagsChanged: 1, Deleted: 1})
	a.pass(s, final, Counts{Present: 2, Skipped: 2})
	a.expect(map[string]string{"INBOX": "2:a+R+F+k 6:c+F 9:delivered", "Mine": "1:w", "Trash": "1:b"})

	inbox.add(9, "clash")
	expectNote(t, a.pass(s, Options{RestoreDeleted: true}, Counts{Present: 2, Imported: 3}), "same UID")
	a.expect(map[string]string{"INBOX": "2:a+R+F+k 6:c+F 9:delivered 10:b 11:clash", "Mine": "1:w", "Trash": "1:b", "Old": "1:o"})
	if boxes := a.boxes(); boxes["INBOX"].UIDValidity == 100 || boxes["Mine"].UIDValidity != 200 {
		t.Errorf("UID 9 names two messages, so INBOX alone needs a new UIDVALIDITY: %+v", boxes)
	}
}

func TestUntidyInput(t *testing.T) {
	a := newAccount(t)
	s := new(fakeSource)
	inbox := s.folder("INBOX", 0)
	inbox.add(0, "empty").text = ""
	inbox.add(0, "unreadable").openErr = errors.New("permission denied")
	inbox.add(0, "huge").text += strings.Repeat("x", bufferSize+2000)
	inbox.add(0, "large").text += strings.Repeat("x", bufferSize)
	inbox.add(0, "index").Skip = "not mail"
	inbox.add(0, "odd").Flags = covey.NewFlags(0, "to do", "büro")
	for _, name := range []string{"a\tb", "a_b", "inbox", "../x", "Sent Items"} {
		s.folder(name, 0).add(0, "m")
	}
	r := a.pass(s, Options{MaxSize: bufferSize + 1000}, Counts{Imported: 7, Skipped: 2, Failed: 2})
	a.expect(map[string]string{
		"INBOX": "1:large 2:odd+b&APw-ro+to_do", "a_b": "1:m", "a_b (2)": "1:m", "INBOX (2)": "1:m", "__": "", "__/x": "1:m", "Sent Items": "1:m",
	})
	expectNote(t, r, `"a\tb" is stored as "a_b (2)"`)
	listing, err := a.Client.Folders(t.Context(), a.Account)
	if len(r.Problems) != 4 || a.boxes()["Sent Items"].Use != storage.Sent || err != nil || fmt.Sprint(listing.Hidden) != "[Sent]" {
		t.Errorf("problems %v, listing %+v, %v", r.Problems, listing, err)
	}
}

func TestExcessKeywordsDoNotCostMessages(t *testing.T) {
	s := new(fakeSource)
	inbox := s.folder("INBOX", 0)
	for i := range 6 {
		var keywords []string
		for k := range covey.MaxKeywords + 1 {
			keywords = append(keywords, fmt.Sprintf("k%d-%d", i, k))
		}
		inbox.add(0, fmt.Sprint(i)).Flags = covey.NewFlags(0, keywords...)
	}
	a := newAccount(t)
	expectNote(t, a.pass(s, final, Counts{Imported: 6}), "different keywords")
	a.pass(s, final, Counts{Present: 6})
}

func TestLostSourceStopsThePassAndKeepsUIDs(t *testing.T) {
	a := newAccount(t)
	s, inbox, _ := oldServer()
	inbox.messages[1].openErr = covey.Errorf(covey.Unavailable, "connection lost")
	if r, err := a.try(s, final); !errors.Is(err, covey.Unavailable) || !r.Migrating {
		t.Fatalf("%v, migrating %v", err, r.Migrating)
	}
	inbox.messages[1].openErr = nil
	a.pass(s, final, Counts{Imported: 3, Present: 1})
	a.expect(map[string]string{"INBOX": "2:a+S+k 5:b 6:c", "Work": "1:w"})
}

func TestLabelsShareOneBody(t *testing.T) {
	a, s := newAccount(t), new(fakeSource)
	s.folder("A", 0).add(0, "m")
	s.folder("B", 0).add(0, "m")
	s.folder("C", 0).add(0, "m").text = "Subject: different\r\n\r\n"
	a.pass(s, Options{ShareBodies: true}, Counts{Imported: 3})
	a.expect(map[string]string{"A": "1:m", "B": "1:m", "C": "1:different"})
	bodies := map[covey.BodyID]bool{}
	for _, box := range a.boxes() {
		if err := a.Client.Messages(t.Context(), a.Account, box.ID, 0, func(m *storage.Message) error { bodies[m.Body] = true; return nil }); err != nil {
			t.Fatal(err)
		}
	}
	if len(bodies) != 2 {
		t.Errorf("%d bodies, want 2", len(bodies))
	}
}

func TestLargeStateSurvivesAnInterruptedSave(t *testing.T) {
	a := newAccount(t)
	store, _, _ := loadState(t.Context(), a.Destination, "s")
	state := func(fill string) *sourceState {
		return &sourceState{folders: map[string]*folderState{"f": {ledger: []byte(strings.Repeat(fill, 20*storage.MaxRecordValue))}}}
	}
	if err := store.save(t.Context(), state("1")); err != nil {
		t.Fatal(err)
	}
	a.requests = 1
	if err := store.save(t.Context(), state("2")); !errors.Is(err, errKilled) {
		t.Fatal(err)
	}
	a.requests = 0
	if _, got, err := loadState(t.Context(), a.Destination, "s"); err != nil || string(got.encode()) != string(state("1").encode()) {
		t.Errorf("the earlier state was damaged: %v", err)
	}
}

func FuzzStorableName(f *testing.F) {
	for _, name := range []string{"", "/", "a//b/", "..", "\xff\x00", strings.Repeat("é/", 400), strings.Repeat(strings.Repeat("é", 200)+"/", 9)} {
		f.Add(name)
	}
	f.Fuzz(func(t *testing.T, name string) {
		stored := storableName(name)
		for _, name := range []string{stored, uniqueName(stored, map[string]bool{stored: true})} {
			if clean, err := storage.CleanName(name); err != nil || clean != name || strings.ContainsFunc(name, isForbiddenInName) {
				t.Errorf("%q is not storable: %v", name, err)
			}
		}
	})
}

func FuzzDecodeState(f *testing.F) {
	var l ledger
	l.add(7, covey.NewFlags(covey.Seen, "k"))
	f.Add((&sourceState{folders: map[string]*folderState{"f": {ledger: l.encode()}}}).encode())
	f.Add((&sourceState{folders: map[string]*folderState{"f": {sizeAtSkip: 4}}}).encode())
	f.Fuzz(func(_ *testing.T, data []byte) {
		state, err := decodeState(data)
		if err != nil {
			return
		}
		for _, f := range state.folders {
			if l, err := decodeLedger(f.ledger); err == nil {
				l.find(7)
			}
		}
	})
}

func TestImportIsRejectedDuringAnotherCopy(t *testing.T) {
	shards := mailboxtest.New(t, 1)
	synctest.Test(t, func(t *testing.T) {
		a := &account{t: t, Destination: Destination{transfertest.Client(shards), transfer.Account{ID: 7, Shard: 1}}}
		s, _, _ := oldServer()
		err := a.Client.Exclusive(t.Context(), a.Account, func(context.Context) error {
			_, err := a.try(s, more)
			return err
		})
		if !errors.Is(err, covey.InUse) || a.migrating {
			t.Errorf("error %v, closed %v; want InUse and an open account", err, a.migrating)
		}
	})
}
