package account

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

type bookFixture struct {
	*testing.T
	*AddressBooks
	cluster *mailboxtest.Cluster
}

func newBooks(t *testing.T, level uint32, quota int64) bookFixture {
	dir, _ := directorytest.AtLevel(t, level)
	a := directorytest.Add(t, dir, "alice@example.org", "{PLAIN}secret")
	cluster := mailboxtest.New(t, directorytest.Shards)
	u := New(Config{Directory: dir, Logger: slog.New(slog.DiscardHandler)}, a, cluster.Service.Account(a.ID, a.Shard, quota))
	return bookFixture{t, u.AddressBooks(), cluster}
}

func (f bookFixture) is(err, want error) {
	f.Helper()
	if !errors.Is(err, want) {
		f.Fatalf("got error %v, want %v", err, want)
	}
}

// restore stores contacts as an earlier release did.
func (f bookFixture) restore(list ...Contact) {
	for _, c := range list {
		f.is(f.user.mail.PutRecords(f.Context(), storage.RecordChange{Kind: storage.PersonRecord, Key: c.ID, Value: c.encode()}), nil)
	}
}

func (f bookFixture) want(records int, want ...Contact) {
	f.Helper()
	got, err := f.user.Contacts(f.Context())
	f.is(err, nil)
	if diff := cmp.Diff(sortedContacts(want), got); diff != "" {
		f.Errorf("(-want +got):\n%s", diff)
	}
	left, err := f.user.mail.Records(f.Context(), storage.PersonRecord)
	if err != nil || len(left) != records {
		f.Errorf("%d records, error %v, want %d", len(left), err, records)
	}
}

func (f bookFixture) get(id string) ContactDetails {
	f.Helper()
	d, err := f.Get(f.Context(), id)
	f.is(err, nil)
	return d
}

func cardText(lines string) string { return "BEGIN:VCARD\nVERSION:3.0\n" + lines + "\nEND:VCARD\n" }

// sync stores a card in a second address book, as a device does, and returns its ID.
func (f bookFixture) sync(uid, lines string) string {
	key := collection.Key{Kind: collection.AddressBook, Name: "my work"}
	if err := f.store.Create(f.Context(), key, collection.Properties{}); err != nil {
		f.is(err, collection.ErrExists)
	}
	_, err := f.store.Put(f.Context(), collection.Put{Key: key, Name: uid + "?", Data: []byte(cardText("UID:" + uid + "\n" + lines))})
	f.is(err, nil)
	return contactID(key, uid+"?")
}

func oldContacts() []Contact {
	list := []Contact{
		{ID: "a", Name: `Lee,  Ann; \n`, Addresses: []string{"b@a.example", "a@a.example"}, Phone: "1, 1, 2,3", Note: "x\n\n\t" + strings.Repeat("ä", 4000)},
		{ID: "b", Addresses: []string{"b@a.example"}},
		{ID: "c", Name: "c@a.example", Addresses: []string{"c@a.example"}, Phone: "Tel: 1, Fax: 2"},
	}
	for i := range contactBatchSize + 20 {
		list = append(list, Contact{ID: fmt.Sprintf("%032x", i), Name: fmt.Sprint("P ", i)})
	}
	return list
}

func TestConversionResumesAndIgnoresQuota(t *testing.T) {
	f, list := newBooks(t, feature.Collections.Level(), 1), oldContacts()
	f.restore(list...)
	space := contactBatchSize + 5
	f.cluster.Fail(func(_ covey.ShardID, cmd storage.Command) error {
		if _, ok := cmd.(storage.WriteObjects); !ok {
			return nil
		}
		if space--; space < 0 {
			return covey.Errorf(covey.Limit, "the disk is full")
		}
		return nil
	})
	f.is(f.user.ConvertContacts(t.Context()), covey.Limit)
	f.want(18, list...)
	before := f.get("a")
	space = len(list)
	f.want(0, list...)
	if f.get("a").ETag != before.ETag {
		t.Error("conversion changed the ETag")
	}
}

func TestConcurrentConversions(t *testing.T) {
	f, list := newBooks(t, feature.Collections.Level(), 0), oldContacts()
	f.restore(list...)
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			got, err := New(f.user.cfg, f.user.account, f.user.mail).AddressBooks().List(t.Context())
			if err != nil || len(got) != len(list) {
				t.Errorf("%d contacts, error %v, want %d", len(got), err, len(list))
			}
		})
	}
	wg.Wait()
	f.want(0, list...)
}

func TestRestoredRecordsKeepEdits(t *testing.T) {
	f, old := newBooks(t, feature.Collections.Level(), 0), oldContacts()[:3]
	edited := Contact{ID: "a", Name: "Edited"}
	f.is(f.user.SaveContact(t.Context(), edited), nil)
	moved := Contact{ID: f.sync("b", "FN:Moved"), Name: "Moved"}
	f.restore(old...)
	f.is(f.user.mail.PutRecords(t.Context(), storage.RecordChange{Kind: storage.PersonRecord, Key: "0", Value: []byte("corrupt")}), nil)
	f.want(1, edited, moved, old[2])

	f.restore(old...)
	for _, id := range []string{"a", "b", "c", "missing", strings.Repeat("~", 2000)} {
		f.is(f.user.DeleteContact(t.Context(), id), nil)
	}
	late := storage.Record{Kind: storage.PersonRecord, Key: "a"} // as a slower request has listed it
	f.is(f.convert(t.Context(), late, old[0].card()), nil)
	f.want(1)
}

func TestContactsDuringUpgrade(t *testing.T) {
	f := newBooks(t, feature.Collections.Level()-1, 0)
	f.is(f.Save(t.Context(), "a", "", vcard.Fields{Name: "Ann"}), nil)
	f.is(f.Save(t.Context(), "a", f.get("a").ETag, vcard.Fields{Name: "Ann", Company: "Acme"}), ErrUpgrading)
	f.want(1, Contact{ID: "a", Name: "Ann"})
	f.is(f.user.DeleteContact(t.Context(), "a"), nil)
	f.want(0)
}

func TestSaveDetectsConflicts(t *testing.T) {
	f := newBooks(t, feature.Collections.Level(), 0)
	id := f.sync("1", "FN:Ann\ntel;type=cell:1\nx-pet:Rex")
	d := f.get(id)
	d.Title = "Cook"
	for range 2 { // a form can be sent twice
		f.is(f.Save(t.Context(), id, d.ETag, d.Fields), nil)
	}
	d.Title = "Stale"
	f.is(f.Save(t.Context(), id, d.ETag, d.Fields), covey.Conflict)
	f.is(f.Save(t.Context(), id, "", d.Fields), covey.Conflict)
	f.is(f.user.SaveContact(t.Context(), Contact{ID: id, Name: "Anne", Phone: "1"}), nil)
	d = f.get(id)
	if d.Name != "Anne" || !strings.Contains(string(d.Data), "tel;type=cell:1\nx-pet:Rex\nTITLE:Cook") {
		t.Errorf("got %q", d.Data)
	}
	f.is(f.user.DeleteContact(t.Context(), id), nil)
	f.is(f.Save(t.Context(), id, d.ETag, d.Fields), covey.Conflict)
	_, err := f.Get(t.Context(), id)
	f.is(err, covey.NotFound)
}

func TestMembers(t *testing.T) {
	f := newBooks(t, feature.Collections.Level(), 0)
	f.sync("urn:uuid:a", "FN:Ann\nEMAIL:x@a.example, y@a.example\nEMAIL:a@a.example")
	f.sync("b", "FN:Bob\nEMAIL:b@a.example\nCATEGORIES:Team")
	f.sync("d", "FN:Team\nEMAIL:d@a.example")
	f.sync("g", "FN:Team\nKIND:group\nMEMBER:urn:uuid:h\nMEMBER:urn:uuid:gone@a.example\nMEMBER:mailto:c@a.example")
	f.sync("h", "FN:Inner\nX-ADDRESSBOOKSERVER-KIND:group\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:a\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:g")
	members, err := f.Members(t.Context(), "team")
	f.is(err, nil)
	var got []string
	for _, m := range members {
		got = append(got, m.Addresses...)
	}
	if want := "[a@a.example b@a.example c@a.example]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestCardImportIsRepeatable(t *testing.T) {
	f := newBooks(t, feature.Collections.Level(), 0)
	f.restore(Contact{ID: "a", Name: "Ann", Addresses: []string{"family@a.example"}})
	f.sync("z", "FN:Zoe\nTITLE:Cook")
	const rows = "Name,Email,Phone\nAnn Lee,family@a.example,1\nBob Lee,family@a.example; b@a.example,2\n\"Lee, Bob\",B@a.example,3\nPhone,,4\nTypo,typo.example,\n"
	for _, want := range []string{"3 3 0 typo.example", "0 0 6 typo.example"} {
		in, err := f.NewImport(t.Context())
		f.is(err, nil)
		_, err = in.Read(t.Context(), strings.NewReader(rows))
		f.is(err, nil)
		report, err := in.Read(t.Context(), strings.NewReader(cardText("UID:z\nFN:Zoe\nTITLE:Pilot\nTEL:5")))
		f.is(err, nil)
		got := fmt.Sprintf("%d %d %d %s", in.Added, in.Updated, in.Unchanged, in.BadAddress)
		if got != want || fmt.Sprint(report.Problems) != `[contact "Zoe": left out "TITLE"]` {
			t.Errorf("got %s and %v, want %s", got, report, want)
		}
	}
	list, err := f.user.Contacts(t.Context())
	f.is(err, nil)
	got := ""
	for _, c := range list {
		got += c.Name + ":" + c.Phone + "|"
	}
	if want := "Ann Lee:1|Bob Lee:2, 3|Phone:4|Typo:|Zoe:5|"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
