package webmail

import (
	"bytes"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

// annLines has fields that the form does not show, and values that it cannot hold or would reject.
const annLines = `FN:Ann <b>Lee
ORG:Acme;Sales
TITLE:Head\nof sales
EMAIL;TYPE=WORK:ann@a.example
EMAIL:not an address
item1.TEL;X-ID=1:` + "\u202a111\u202c" + `
item1.X-ABLabel:Boat
TEL;TYPE=CELL:222
ADR;TYPE=HOME:;;1 Main St\nRear;Rome;;00100;Italy
BDAY;VALUE=text:in spring
CATEGORIES:Friends\, old,Choir
NOTE:one
NOTE:two
PHOTO;VALUE=uri:https://photos.example/ann.jpg
X-PET:Rex
`

var testBook = collection.Key{Kind: collection.AddressBook, Name: collection.DefaultName}

func (s *site) cardStore() *collection.Store {
	return s.cfg.Collections.Open(mailbox.Objects{Account: s.account()})
}

func testCard(uid, lines string) string {
	return "BEGIN:VCARD\nVERSION:3.0\nUID:" + uid + "\n" + lines + "END:VCARD\n"
}

// syncCard stores a card as a phone does.
func (s *site) syncCard(id, lines string) {
	s.t.Helper()
	if _, err := s.cardStore().Put(s.t.Context(), collection.Put{Key: testBook, Name: id + ".vcf", Data: []byte(testCard(id, lines))}); err != nil {
		s.t.Fatal(err)
	}
}

// contactValues returns what a browser would send for the contact form of a page.
func contactValues(page string) url.Values {
	_, page, _ = strings.Cut(page, `id="contact"`)
	page, _, _ = strings.Cut(page, "</form>")
	root, _ := html.Parse(strings.NewReader(page))
	form, menu := make(url.Values), ""
	for n := range root.Descendants() {
		attr := make(url.Values)
		for _, a := range n.Attr {
			attr.Set(a.Key, a.Val)
		}
		switch name := attr.Get("name"); {
		case n.Data == "option" && attr.Has("selected"):
			form[menu][len(form[menu])-1] = attr.Get("value")
		case name == "", n.Data == "button", attr.Get("type") == "checkbox", attr.Get("type") == "file":
		case n.Data == "textarea" && n.FirstChild != nil:
			form.Add(name, strings.ReplaceAll(n.FirstChild.Data, "\n", "\r\n"))
		default:
			menu = name
			form.Add(name, strings.ReplaceAll(attr.Get("value"), "\n", ""))
		}
	}
	return form
}

func (s *site) postWithFile(path string, form url.Values, input, file string) *httptest.ResponseRecorder {
	var body bytes.Buffer // writes cannot fail
	parts := multipart.NewWriter(&body)
	for name, values := range form {
		for _, value := range values {
			_ = parts.WriteField(name, value)
		}
	}
	_ = parts.WriteField(input, file)
	_ = parts.Close()
	w := httptest.NewRecorder()
	s.serve(w, http.MethodPost, path, parts.FormDataContentType(), &body)
	return w
}

// postContact checks the response to a form, and returns the form in it.
func (s *site) postContact(form url.Values, photo string, status int, text string) url.Values {
	s.t.Helper()
	w := s.postWithFile("/contacts", form, "photo", photo)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		s.t.Fatalf("status %d, want %d and %q in\n%s", w.Code, status, text, w.Body)
	}
	return contactValues(w.Body.String())
}

func editingAnn(t *testing.T) (*site, url.Values) {
	s := newSite(t)
	s.syncCard("ann", annLines)
	return s, contactValues(s.shows("/contacts?id=ann", "Ann &lt;b&gt;Lee", "-<b>Lee", "-photos.example", "-/contacts/photo"))
}

func TestContactFormChangesOnlyWhatWasEdited(t *testing.T) {
	s, form := editingAnn(t)
	s.postContact(form, "", http.StatusSeeOther, "")
	s.shows("/contacts/export", testCard("ann", annLines))
	form["phone"][1] = "333"
	form["addresses"][0] = "lee@a.example"
	form["city"][0] = "Milan"
	for range 2 { // a repeated request is not a conflict
		s.postContact(form, "", http.StatusSeeOther, "")
	}
	want := testCard("ann", strings.NewReplacer("222", "333", "ann@", "lee@", "Rome", "Milan").Replace(annLines))
	if got := strings.ReplaceAll(s.shows("/contacts/export"), "\r", ""); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestOldContactFormKeepsNewFields(t *testing.T) {
	s, _ := editingAnn(t)
	s.do("/contacts", url.Values{"id": {"ann"}, "name": {"Ann"}, "addresses": {"ann@a.example\r\nb@a.example"}, "phone": {"111, 223"}, "note": {""}})
	s.shows("/contacts/export", "WORK:ann@", ":b@a.example", "CELL:223", "Boat", "Acme;Sales", "Rome", "in spring", "Choir", "PHOTO", "X-PET", "-NOTE")
}

func TestContactChangedMeanwhile(t *testing.T) {
	s, form := editingAnn(t)
	s.syncCard("ann", strings.NewReplacer("222", "999", "Acme", "Phoned").Replace(annLines))
	form.Set("note", "typed")
	s.postContact(form, "", http.StatusSeeOther, "")
	form.Set("company", "Mine")
	again := s.postContact(form, "", http.StatusConflict, "Company: Phoned")
	s.shows("/contacts/export", "Phoned", ":999", "typed")
	s.postContact(again, "", http.StatusSeeOther, "")
	s.shows("/contacts/export", "Mine;Sales", ":999", "typed")

	again.Set("do", "delete")
	again = s.postContact(again, "", http.StatusConflict, "changed on another device")
	again.Set("do", "delete")
	s.postContact(again, "", http.StatusSeeOther, "")
	again = s.postContact(form, "", http.StatusConflict, "deleted or moved")
	s.shows("/contacts/export", "-VCARD")
	if again.Get("company") != "Mine" || again.Get("city") != "Rome" || again.Has("etag") {
		t.Errorf("the form of a deleted contact: %v", again)
	}
}

func TestRejectedContactKeepsTyping(t *testing.T) {
	s, form := editingAnn(t)
	form.Set("note", "typed")
	form = s.postContact(form, "<svg/>", http.StatusOK, "The photo must be")
	form = s.postContact(form, "GIF89a"+strings.Repeat("x", maxPhotoBytes), http.StatusOK, "at most 2 MB")
	form.Set("birthday", "3/2/80")
	form = s.postContact(form, "GIF89a", http.StatusOK, "Choose the photo again")
	form.Set("birthday", "--02-03")
	s.mail.Fail(func(covey.ShardID, storage.Command) error { return covey.Errorf(covey.DiskFull, "full") })
	form = s.postContact(form, "", http.StatusInsufficientStorage, "out of disk space")
	if form.Get("note") != "typed" || form.Get("birthday") != "--02-03" {
		t.Errorf("form %v", form)
	}
}

func TestContactPhoto(t *testing.T) {
	s, form := editingAnn(t)
	if w := s.do("/contacts/photo?id=ann", nil); w.Code != http.StatusNotFound {
		t.Errorf("a linked photo: status %d", w.Code)
	}
	photo := "GIF89a" + strings.Repeat("x", maxPhotoBytes-6)
	s.postContact(form, photo, http.StatusSeeOther, "")
	w := s.do("/contacts/photo?id=ann", nil)
	if h := w.Header(); w.Body.String() != photo || h.Get("Content-Type") != "image/gif" || h.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("%d bytes, header %v", w.Body.Len(), h)
	}
	form = contactValues(s.shows("/contacts?id=ann", "/contacts/photo"))
	form.Set("remove_photo", "1")
	s.postContact(form, "", http.StatusSeeOther, "")
	s.shows("/contacts/export", "-PHOTO", "X-PET")
}

// newSiteWithRecords returns a site whose cluster cannot store vCards yet.
func newSiteWithRecords(t *testing.T) *site {
	dir := directorytest.WithOutsideAtLevel(t, nil, feature.Collections.Level()-1)
	return newSiteIn(t, dir, mailboxtest.New(t, directorytest.Shards), nil)
}

func TestContactsDuringUpgrade(t *testing.T) {
	s := newSiteWithRecords(t)
	form := contactValues(s.shows("/contacts?name=Ann&address=ann@a.example", "-Birthday", `-name="photo"`))
	form.Set("phone", "123, 456")
	s.do("/contacts", form)
	form = contactValues(s.shows("/contacts?find=456&address=ANN@a.example", "<b>Ann</b>", "Edit Ann", "123, 456"))
	s.shows("/people", "ann@a.example")
	form.Set("do", "delete")
	s.do("/contacts", form)
	s.shows("/contacts", "No contacts yet")
}

// Whatever a phone has stored, a form that comes back as it was shown changes nothing.
func FuzzUntouchedContactForm(f *testing.F) {
	f.Add(annLines)
	f.Fuzz(func(t *testing.T, lines string) {
		s := newSite(t)
		card := testCard("ann", lines)
		if _, err := s.cardStore().Put(t.Context(), collection.Put{Key: testBook, Name: "ann.vcf", Data: []byte(card)}); err != nil {
			return
		}
		s.do("/contacts", contactValues(s.shows("/contacts?id=ann")))
		s.shows("/contacts/export", card)
	})
}
