package webmail

import (
	"net/url"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func TestMoveToNewFolder(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: one\n\nx\n")
	s.keep("INBOX", "Subject: two\n\nx\n")
	s.shows("/", "New folder…")
	page := s.do("/act", url.Values{"do": {"move"}, "folder": {"INBOX"}, "uid": {"1"}, "to": {""}}).Body.String()
	form := hiddenFieldsAfter(page, "Move to a folder</h1>")
	for name, problem := range map[string]string{"..": "cannot be named", "": "mailbox name must be"} {
		form.Set("new", name)
		wantText(t, s.do("/act", form).Body.String(), problem)
	}
	form.Set("new", " Clients / Acme ")
	wantText(t, s.followPost("/act", form), "1 message moved to Clients/Acme.")
	form.Set("uid", "2") // the folder exists by now
	s.followPost("/act", form)
	s.wantMessages("Clients/Acme", 2)
}

func TestFilterOnBodyIntoNewFolder(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: March\n\nYour invoice is attached.\n")
	s.keep("INBOX", "Subject: April, paid\n\nYour invoice is attached.\n")
	s.keep("INBOX", "Subject: invoice\n\nLunch?\n")
	form := url.Values{
		"do": {"save"}, "n": {"0"}, "version": {"0"}, "on": {"1"}, "here": {"1"}, "new": {"Bills"},
		"part": {"9", "3"}, "how": {"has", "lacks"}, "text": {"", ""},
	}
	wantText(t, s.do("/settings/filters", form).Body.String(), `name="new" value="Bills"`)
	if _, err := s.account().Status(t.Context(), "Bills"); covey.KindOf(err) != covey.NotFound {
		t.Errorf("a filter that was not saved created its folder: %v", err)
	}
	form["text"] = []string{"invoice", "paid"}
	s.followPost("/settings/filters", form)
	s.wantMessages("Bills", 1)
	s.shows("/settings/filters", "Body contains “invoice” and Subject does not contain “paid”", "move to Bills", "-no longer exists")
	s.shows("/settings/filters?edit=1", `value="lacks" selected`, `value="9" selected`)
}

func TestRecoverToInbox(t *testing.T) {
	s := newSite(t)
	s.mail.Keep.Store(int64(time.Hour))
	if err := s.account().Create(t.Context(), "Work", storage.NoUse); err != nil {
		t.Fatal(err)
	}
	s.keep("Work", "Subject: one\n\nx\n")
	s.keep("Work", "Subject: two\n\nx\n")
	if err := s.account().Delete(t.Context(), "Work"); err != nil {
		t.Fatal(err)
	}
	wantText(t, s.followPost("/deleted", url.Values{"uid": {"1", "3"}, "to": {"inbox"}}), "1 message recovered to Inbox.")
	s.wantMessages("INBOX", 1)
	s.shows("/", "-folder=Work")
	s.followPost("/deleted", url.Values{"all": {"3"}})
	s.wantMessages("Work", 1)
	s.wantMessages("INBOX", 1)
}
