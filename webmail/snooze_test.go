package webmail

import (
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/mailbox"
)

// followPost posts a form and returns the page that it redirects to, with the notice.
func (s *site) followPost(path string, form url.Values) string {
	s.t.Helper()
	return s.pageAfter(s.do(path, form))
}

// hiddenFieldsAfter returns the hidden fields of the first form that follows a text.
func hiddenFieldsAfter(page, text string) url.Values {
	_, page, _ = strings.Cut(page, text)
	page, _, _ = strings.Cut(page, "</form>")
	form := url.Values{}
	for _, m := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(page, -1) {
		form.Add(m[1], html.UnescapeString(m[2]))
	}
	return form
}

func (s *site) wantMessages(folder string, want uint32) {
	s.t.Helper()
	if box, err := s.account().Status(s.t.Context(), folder); err != nil || box.Messages != want {
		s.t.Errorf("%s has %d messages, want %d; error %v", folder, box.Messages, want, err)
	}
}

func wantText(t *testing.T, page, text string) {
	t.Helper()
	if !strings.Contains(page, text) {
		t.Errorf("want %q in\n%s", text, page)
	}
}

func (s *site) wakeAfter(d time.Duration) {
	s.t.Helper()
	s.mail.Advance(d)
	if _, err := s.account().Wake(s.t.Context(), s.mail.Now()); err != nil {
		s.t.Fatal(err)
	}
}

func TestSnoozeInUsersTimeZone(t *testing.T) {
	s := newSite(t) // it is Friday, 2 January 2026, 12:04 in Tokyo
	user := filterOwner(s)
	if err := user.UpdatePreferences(t.Context(), func(p *account.Preferences) { p.Zone = "Asia/Tokyo" }); err != nil {
		t.Fatal(err)
	}
	s.keep("INBOX", "Subject: budget\n\nx\n")
	s.shows("/", `value="snooze"`)
	page := s.do("/act", url.Values{"do": {"snooze"}, "folder": {"INBOX"}, "uid": {"1"}, "next": {"/"}}).Body.String()
	wantText(t, page, "12:04 JST")
	form := hiddenFieldsAfter(page, `class="when"`)
	for at, problem := range map[string]string{"2026-01-02T12:00": "in the past", "2028-01-01T08:00": "one year", "": "Choose a date"} {
		form.Set("at", at)
		wantText(t, s.do("/act", form).Body.String(), problem)
	}
	s.wantMessages("INBOX", 1)

	form.Set("when", "tomorrow")
	wantText(t, s.followPost("/act", form), "1 message snoozed until Sat 3 Jan, 08:00.")
	wantText(t, s.followPost("/act", form), "already been moved")
	const until = `datetime="2026-01-02T23:00:00Z"`
	s.shows("/?folder=Snoozed", "Until <time "+until)
	s.shows("/message?folder=Snoozed&uid=1", "Snoozed until <time "+until)
	s.wakeAfter(19 * time.Hour)
	s.wantMessages("INBOX", 0)
	s.wakeAfter(time.Hour)
	s.shows("/", "Back from snooze", "budget")
	s.shows("/arrivals?since="+decimal(uint64(s.mail.Now().Unix())), `"count":1`)
	s.shows("/message?folder=INBOX&uid=2", "-Snoozed until")
	s.shows("/", "-Back from snooze")
}

func TestSnoozedConversationReturnsToTop(t *testing.T) {
	s := newSite(t)
	wantOrder := func(want string) {
		t.Helper()
		got := ""
		for _, m := range regexp.MustCompile(`class="subject" dir="auto">(\w+)`).FindAllStringSubmatch(s.shows("/"), -1) {
			got += m[1] + " "
		}
		if got != want {
			t.Errorf("the Inbox lists %q, want %q", got, want)
		}
	}
	s.keep("INBOX", "Subject: talk\nMessage-ID: <1@x>\n\nx\n")
	s.keep("INBOX", "Subject: alone\n\nx\n")
	s.keep("INBOX", "Subject: old\n\nx\n")
	s.followPost("/act", url.Values{"do": {"snooze"}, "folder": {"INBOX"}, "uid": {"1"}, "when": {"tomorrow"}})
	s.followPost("/act", url.Values{"do": {"snooze"}, "folder": {"INBOX"}, "uid": {"2"}, "when": {"later"}})
	s.keep("INBOX", "Subject: Re: talk\nReferences: <1@x>\n\nx\n")
	s.keep("INBOX", "Subject: recent\n\nx\n")
	wantOrder("recent talk old ")
	s.wakeAfter(4 * time.Hour)
	wantOrder("alone recent talk old ")
	s.wakeAfter(48 * time.Hour)
	wantOrder("talk alone recent old ")
	s.keep("INBOX", "Subject: new\n\nx\n")
	wantOrder("new talk alone recent old ")
}

func TestUndoingSnoozeTeachesNothing(t *testing.T) {
	s := newSite(t)
	s.keep("Junk", "Subject: offer\n\nx\n")
	s.mail.Service.OnAct(func(a mailbox.Act) { t.Errorf("the spam filter was told of an act of kind %d", a.Kind) })
	page := s.followPost("/act", url.Values{"do": {"snooze"}, "folder": {"Junk"}, "uid": {"1"}, "when": {"later"}})
	s.pressUndo(page)
	s.wakeAfter(4 * time.Hour)
	s.wantMessages("Junk", 1)

	s.followPost("/act", url.Values{"do": {"snooze"}, "folder": {"Junk"}, "uid": {"2"}, "when": {"later"}})
	form := url.Values{"do": {"snooze"}, "folder": {"Snoozed"}, "uid": {"2"}}
	wantText(t, s.do("/act", form).Body.String(), "Unsnooze")
	form.Set("do", "unsnooze")
	wantText(t, s.followPost("/act", form), "1 message unsnoozed.")
	s.wantMessages("INBOX", 1)
}

func TestSnoozeSearchResultsExceptDrafts(t *testing.T) {
	s := newSite(t)
	form := url.Values{"do": {"snooze"}, "q": {"plan"}, "when": {"later"}}
	for _, folder := range []string{"INBOX", "Archive", "Drafts"} {
		s.keep(folder, "Subject: plan in "+folder+"\n\nx\n")
		box, _ := s.account().Status(t.Context(), folder)
		form.Add("uid", decimal(box.ID)+":1")
	}
	s.followPost("/act", form)
	s.wantMessages("Snoozed", 2)
	s.wantMessages("Drafts", 1)
}

func TestSnoozeAndBodyFiltersWaitForTheUpgrade(t *testing.T) {
	s := newSite(t)
	s.keep("INBOX", "Subject: one\n\nx\n")
	s.cfg.Directory, _ = directorytest.AtLevel(t, directory.LevelPeople-1)
	directorytest.Add(t, s.cfg.Directory, "alice@example.org", secretHash)
	for path, form := range map[string]url.Values{
		"/act":              {"do": {"snooze"}, "folder": {"INBOX"}, "uid": {"1"}, "when": {"later"}},
		"/deleted":          {"all": {"1"}, "to": {"inbox"}},
		"/settings/filters": {"do": {"save"}, "n": {"0"}, "version": {"0"}, "part": {"3"}, "how": {"lacks"}, "text": {"x"}},
	} {
		wantText(t, s.do(path, form).Body.String(), "server upgrade is complete")
	}
	s.shows("/settings/filters?edit=0", `value="has"`, `-value="lacks"`, `-value="isnot"`, "->Body<")
	s.wantMessages("INBOX", 1)
}
