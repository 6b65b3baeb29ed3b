package webmail

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/vcard"
)

func TestImportAccountsForEveryRow(t *testing.T) {
	const file = `Name,Email,Phone
Ann Lee,family@a.example,1
Bob Lee,family@a.example; bob@a.example,2
Bob Lee Jr.,family@a.example,3
"Lee, Bob",FAMILY@a.example,4
Ann Lee,family@a.example,1
Ann Lee,other@b.example,
Only Phone,,5
Typo,typo.example,
`
	var list []account.Contact
	for _, want := range []string{
		"4 contacts added, 1 updated, 1 skipped (no email address), 1 skipped (invalid address). 1 already in your contacts.",
		"0 contacts added, 1 skipped (no email address), 1 skipped (invalid address). 6 already in your contacts.",
	} {
		in := newContactImport(nil, list)
		if err := in.read(strings.NewReader(file)); err != nil {
			t.Fatal(err)
		}
		if want += " Invalid addresses were skipped, such as “typo.example”."; in.String() != want {
			t.Errorf("got  %s\nwant %s", in, want)
		}
		list = append(list, in.Changed()...)
	}
	var got []string
	for _, c := range list {
		got = append(got, fmt.Sprintf("%s %v %s", c.Name, c.Addresses, c.Phone))
	}
	want := []string{"Ann Lee [family@a.example] 1", "Bob Lee [family@a.example bob@a.example] 2, 4", "Bob Lee Jr. [family@a.example] 3", "Ann Lee [other@b.example] "}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestImportReportsAssumedCharset(t *testing.T) {
	for file, want := range map[string]bool{
		"Name,Email\n\xc8\xe2\xe0\xed,i@a.example\n":      true,
		"BEGIN:VCARD\nFN;QUOTED-PRINTABLE:=C8=E2\n":       true,
		"BEGIN:VCARD\nFN;CHARSET=windows-1251:\xc8\xe2\n": false,
		"BEGIN:VCARD\nFN:Иван\nKEY;ENCODING=b:/w==\n":     false,
		"Name,Email\nИван,i@a.example\n":                  false,
	} {
		in := newContactImport(nil, nil)
		if err := in.read(strings.NewReader(file)); err != nil || strings.Contains(in.String(), "read as Windows-1252") != want {
			t.Errorf("%q: %s, error %v", file, in, err)
		}
	}
}

func TestImportReportsShortenedContacts(t *testing.T) {
	card := vcard.Card{Name: "Ann"}
	for i := range 11 {
		card.Addresses = append(card.Addresses, fmt.Sprintf("a%d@a.example", i))
	}
	in := newContactImport(nil, nil)
	if err := in.add(card); err != nil || !strings.Contains(in.String(), "were shortened, such as “Ann”") {
		t.Errorf("%s, error %v", in, err)
	}
}

func TestImportErrorsNameTheCause(t *testing.T) {
	s := newSiteWithRecords(t)
	// This site has no Sorter, so all kinds of records share a limit, as they do during an upgrade.
	for i := 0; i < storage.MaxRecords-200; i += 100 {
		changes := make([]storage.RecordChange, 100)
		for j := range changes {
			changes[j] = storage.RecordChange{Kind: storage.ReplyRecord, Key: strconv.Itoa(i + j)}
		}
		if err := s.account().PutRecords(t.Context(), changes...); err != nil {
			t.Fatal(err)
		}
	}
	rows := func(n int) string {
		file := "Email\n"
		for i := range n {
			file += fmt.Sprintf("p%d@a.example\n", i)
		}
		return file
	}
	for _, x := range []struct {
		file, text string
		status     int
	}{
		{"Dear Ann,\n", "The file has no vCards", http.StatusBadRequest},
		{rows(0), "The file has no contacts.", http.StatusBadRequest},
		{rows(account.MaxContacts + 1), "1000 contacts. Nothing was imported.", http.StatusTooManyRequests},
		{rows(300), "The import stopped after 100 of 300 contacts", http.StatusTooManyRequests},
	} {
		w := httptest.NewRecorder()
		body := "--b\r\nContent-Disposition: form-data; name=file; filename=a.csv\r\n\r\n" + x.file + "\r\n--b--\r\n"
		s.serve(w, http.MethodPost, "/contacts/import", "multipart/form-data; boundary=b", strings.NewReader(body))
		if w.Code != x.status || !strings.Contains(w.Body.String(), x.text) {
			t.Errorf("status %d, want %d and %q in\n%s", w.Code, x.status, x.text, w.Body)
		}
	}
}

func TestImportNamesOmittedFields(t *testing.T) {
	in := newContactImport(nil, nil)
	var wide strings.Builder
	for i := range 900 {
		fmt.Fprintf(&wide, ",<<<%d>>>", i)
	}
	for _, x := range []struct{ file, suffix string }{
		{"Email,City\na@a.example,\n", "1 contact added."},
		{"BEGIN:VCARD\nFN:Ann\nORG:Acme\nTITLE:Cook\nX-PET:Rex\n", "not imported: Company, Job title, X-PET."},
		{"Name,Email,Company,City\nBob,b@a.example,Acme,Rome\n", "not imported: Company, Job title, X-PET, City."},
		{"Email" + wide.String() + "\na@a.example" + wide.String(), ">>>, …."},
	} {
		err := in.read(strings.NewReader(x.file))
		if got := in.String(); err != nil || !strings.HasSuffix(got, x.suffix) || len(got) > maxOmittedBytes {
			t.Errorf("got %q, error %v, want a short text that ends with %q", got, err, x.suffix)
		}
	}
}
