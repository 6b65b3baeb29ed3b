package webmail

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/mailbox"
)

func TestManyContacts(t *testing.T) {
	s := newSite(t)
	for i := range 1050 {
		s.syncCard(fmt.Sprint(i), fmt.Sprintf("FN:Person %04d\nEMAIL:a%[1]d@a.example\nEMAIL:b%[1]d@a.example\nEMAIL:c%[1]d@a.example\nEMAIL:d%[1]d@a.example\n", i))
	}
	s.shows("/contacts", "Person 0099", "-Person 0100", `"/contacts?from=100"`)
	s.shows("/contacts?from=1000", "-Person 0999", "Person 1000", "Person 1049", "-Next page", "?id=1049&amp;from=1000#")
	s.shows("/contacts?from=9223372036854775807", "Previous page")
	s.shows("/contacts?find=0", "?find=0&amp;from=100")
	s.shows("/contacts?find=D1049", "Person 1049", "-Person 1048", "Only names")
	if h := s.do("/people", nil).Header(); h.Get(searchColleaguesHeader) != "contacts" {
		t.Errorf("header %v", h)
	}
	s.shows("/people?q=person&contact=person+1049", "d1049@", "-1048")
}

func TestContactGroups(t *testing.T) {
	s, _ := editingAnn(t)
	s.syncCard("bob", "FN:Bob\nEMAIL:bob@a.example\n")
	s.syncCard("cy", "FN:Cy\nTEL:5\nCATEGORIES:Choir,Offline\n")
	s.syncCard("dee", "FN:Dee\nEMAIL:dee@a.example\n")
	s.syncCard("choir", "FN:Choir\nX-ADDRESSBOOKSERVER-KIND:group\nX-ADDRESSBOOKSERVER-MEMBER:urn:uuid:bob\n")
	s.shows("/people?groups=1", `["Choir","Friends, old","Offline"]`)
	for _, path := range []string{"/people", "/write", "/contacts"} {
		s.shows(path+"?group=choir", "ann@a.example", "bob@a.example", "-dee@")
	}
	s.shows("/write?group=Offline", "No one in this group")
	s.shows("/contacts?group=Choir&find=rome", "<b>Ann", "-<b>Bob")
	form := contactValues(s.shows("/contacts?id=choir"))
	form.Set("name", "Band")
	s.postContact(form, "", http.StatusSeeOther, "")
	s.shows("/people?group=Band", "bob@a.example")
}

func TestDelegateSeesNoContacts(t *testing.T) {
	s := newSite(t)
	owner := directorytest.Add(t, s.cfg.Directory, "support@example.org", secretHash)
	store := s.cfg.Collections.Open(mailbox.Objects{Account: s.mail.Service.Account(owner.ID, owner.Shard, 0)})
	if _, err := store.Add(t.Context(), collection.Put{Key: testBook, Data: []byte(testCard("ann", annLines))}); err != nil {
		t.Fatal(err)
	}
	if err := s.cfg.Directory.SetShare(t.Context(), directory.Share{Owner: owner.ID, Delegate: s.alice.ID}); err != nil {
		t.Fatal(err)
	}
	prefix := httpd.SharedPrefix(owner.Address)
	s.do(prefix+httpd.OpenPath, nil)
	s.shows(prefix+"/people", "support@example.org")
	for _, path := range []string{"/people", "/people?groups=1", "/people?group=Choir", "/people?q=a&contact=a", "/write?group=Choir", "/contacts/export"} {
		s.shows(prefix+path, "-ann@a.example", "-Friends")
	}
}

// importResult returns the notice or the error page.
func (s *site) importResult(file string) string {
	w := s.postWithFile("/contacts/import", nil, "file", file)
	if w.Code != http.StatusSeeOther {
		return w.Body.String()
	}
	text, _ := base64.RawURLEncoding.DecodeString(w.Result().Cookies()[0].Value)
	return string(text)
}

func TestImportCards(t *testing.T) {
	s := newSite(t)
	for _, x := range []struct{ file, want string }{
		{"Dear Ann,\n", "The file has no vCards"},
		{"Name,Email\n", "The file has no contacts. Nothing was imported."},
		{"Name,Email\nLost,l@a.example\n\"Open,o@a.example\nB,b@a.example\n", "Nothing was imported."},
		{testCard("ann", annLines), "1 contact added. “not an address” is not a valid"},
		{testCard("ann", annLines), "1 already in your contacts."},
		{testCard("ann", "FN:Ann\nBDAY:1980-02-03\n"), "Birthday (Ann)"},
		{"Name,Email,Phone,Shoe size\nBob,b@a.example,,44\nPlumber,,5,\n", "2 contacts added. These fields were not imported: Shoe size."},
		{testCard("long", "FN:Long\nNOTE:"+strings.Repeat("x", 1<<20)+"\n") + "BEGIN:VCARD\nFN:Cut\n", "the end of the card (Cut)"},
	} {
		if got := s.importResult(x.file); !strings.Contains(got, x.want) {
			t.Errorf("%.80q: got %s, want %q", x.file, got, x.want)
		}
	}
	s.shows("/contacts/export", "X-PET:Rex", "Acme;Sales", "FN:Plumber", "FN:Long", "-Lost")
}

func TestAppPasswordFormNamesContacts(t *testing.T) {
	newSite(t).shows("/settings/password", "IMAP + Calendars and contacts", "-POP3 +")
}
