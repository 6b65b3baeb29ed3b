package webmail

import (
	"net/url"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/calendar/collection"
)

const (
	teamTime  = "DTSTART:20400306T090000Z\nDTEND:20400306T100000Z"
	byZora    = "ORGANIZER:mailto:zora@example.org"
	withAlice = "ATTENDEE:mailto:alice@example.org"
)

// A cardSite can send responses to zora.
type cardSite struct {
	*site
	key collection.Key
}

func newCardSite(s *site) cardSite {
	s.addNamed("zora@example.org", "Zora")
	s.cfg.Delivery = delivery.New(delivery.Config{Directory: s.cfg.Directory, Mailboxes: s.mail.Service, Shards: s.mail})
	s.submission = s.newSubmission()
	return cardSite{s, collection.Key{Kind: collection.Calendar, Name: collection.DefaultName}}
}

func (s cardSite) form(uid, button string) url.Values {
	form := hiddenFieldsAfter(s.shows(cardAt+uid), `action="/invitation"`)
	form.Set("do", button)
	form.Set("next", "/")
	return form
}

func (s cardSite) put(name, data string) {
	s.t.Helper()
	if _, err := s.cardStore().Put(s.t.Context(), collection.Put{Key: s.key, Name: name, Data: []byte(data)}); err != nil {
		s.t.Fatal(err)
	}
}

func (s cardSite) putEvent(title string, lines ...string) {
	s.t.Helper()
	s.put(title, "BEGIN:VCALENDAR\nVERSION:2.0\nBEGIN:VEVENT\nUID:"+title+"\nSUMMARY:"+title+"\n"+strings.Join(lines, "\n")+"\nEND:VEVENT\nEND:VCALENDAR\n")
}

// filed returns the name and the unfolded text of the team meeting, if it is stored.
func (s cardSite) filed() (name, text string) {
	c, err := s.cardStore().Collection(s.t.Context(), s.key)
	if err != nil {
		return "", ""
	}
	e, err := c.LookupUID(s.t.Context(), "team")
	if err != nil {
		return "", ""
	}
	o, err := c.Read(s.t.Context(), e)
	if err != nil {
		s.t.Fatal(err)
	}
	return e.Name, strings.ReplaceAll(string(o.Data), "\r\n ", "")
}

// want checks the stored meeting, where "" means none, and the number of replies.
func (s cardSite) want(stored string, replies uint32) {
	s.t.Helper()
	if _, text := s.filed(); !strings.Contains(text, stored) || stored == "" && text != "" {
		s.t.Errorf("want %q in the calendar, got %q", stored, text)
	}
	if waiting, _ := s.cardStore().Announcements(s.t.Context()); len(waiting) > 0 {
		s.t.Error("the outbox would send another reply")
	}
	if replies > 0 {
		s.wantMessages("Sent", replies)
	}
}

func TestCardSharesItsAnswerWithTheCalendar(t *testing.T) {
	s := newCardSite(newSite(t))
	s.keep("INBOX", meetingMail("REQUEST", teamTime, byZora, withAlice))
	yes := s.form("1", "yes")
	s.do("/invitation", s.form("1", "no"))
	s.want("", 1)
	for range 2 {
		s.do("/invitation", yes)
		s.want("PARTSTAT=ACCEPTED", 2)
	}
	s.shows(cardAt+"1", "Your response: Yes.", "-Conflicts", "-Update calendar")

	name, text := s.filed()
	s.put(name, strings.ReplaceAll(text, "ACCEPTED", "TENTATIVE")) // on a phone
	s.shows(cardAt+"1", "in the calendar: Maybe.", ">Yes<", "-Update calendar")
	s.do("/invitation", yes)
	s.want("PARTSTAT=ACCEPTED", 3)

	if err := s.cardStore().Delete(t.Context(), s.key, name, nil); err != nil {
		t.Fatal(err)
	}
	s.shows(cardAt+"1", "in the calendar: No.")
	s.do("/invitation", yes)
	s.want("PARTSTAT=ACCEPTED", 4)
}

func TestCardListsConflicts(t *testing.T) {
	s := newCardSite(newSite(t))
	s.putEvent("<Dentist>", "DTSTART:20400313T093000Z", "DURATION:PT1H")
	s.putEvent("Adjacent", "DTSTART:20400306T100000Z", "DURATION:PT1H")
	s.putEvent("Reminder", teamTime, "TRANSP:TRANSPARENT")
	s.putEvent("Refused", teamTime, byZora, "ATTENDEE;PARTSTAT=DECLINED:mailto:alice@example.org")
	s.keep("INBOX", meetingMail("REQUEST", teamTime, "RRULE:FREQ=WEEKLY", byZora, withAlice))
	s.shows(cardAt+"1", "&lt;Dentist&gt;", "2040-03-13T09:30", "date=2040-03-06", "-Adjacent", "-Reminder", "-Refused")
}

func TestCardAppliesChangesOnAClick(t *testing.T) {
	for stored, tt := range map[string]struct{ people, mail string }{
		"20400307T":         {byZora + "\n" + withAlice, meetingMail("REQUEST", "SEQUENCE:1", "DTSTART:20400307T090000Z", byZora, withAlice)},
		"STATUS:CANCELLED":  {byZora + "\n" + withAlice, meetingMail("CANCEL", "SEQUENCE:1", byZora, withAlice)},
		"PARTSTAT=DECLINED": {"ORGANIZER:mailto:alice@example.org\nATTENDEE:mailto:zora@example.org", meetingMail("REPLY", "DTSTAMP:20260101T000000Z", "ATTENDEE;PARTSTAT=DECLINED:mailto:zora@example.org")},
	} {
		s := newCardSite(newSite(t))
		s.putEvent("team", teamTime, tt.people)
		_, before := s.filed()
		s.keep("INBOX", strings.Replace(tt.mail, "From: zora@example.org", "From: Zora <other@example.net>", 1))
		s.shows(cardAt+"1", "claims to be from <bdi>other@example.net")
		s.want(before, 0)
		s.do("/invitation", s.form("1", "apply"))
		s.want(stored, 0)
		s.shows(cardAt+"1", "-Update calendar")
	}
}

func TestCardRefusesAnOutdatedAnswer(t *testing.T) {
	s := newCardSite(newSite(t))
	s.keep("INBOX", meetingMail("REQUEST", teamTime, byZora, withAlice))
	yes := s.form("1", "yes")
	s.putEvent("team", "SEQUENCE:1", "DTSTART:20400307T090000Z", byZora, withAlice)
	s.shows(cardAt+"1", "has since been updated", "-Going?")
	wantText(t, s.followPost("/invitation", yes), "Your response was not sent.")
	s.want(withAlice, 0)
}

func TestCardAnswersForAListMember(t *testing.T) {
	s := newCardSite(newSite(t))
	ben := directorytest.Add(t, s.cfg.Directory, "ben@example.org", secretHash)
	list := covey.Address{Local: "all", Domain: "example.org"}
	if err := s.cfg.Directory.AddAlias(t.Context(), list, s.alice.Address, ben.Address); err != nil {
		t.Fatal(err)
	}
	s.keep("INBOX", meetingMail("REQUEST", teamTime, byZora, "ATTENDEE:mailto:all@example.org"))
	s.do("/invitation", s.form("1", "yes"))
	s.want("PARTSTAT=ACCEPTED", 1)
	s.shows("/source?folder=Sent&uid=1", "ATTENDEE;PARTSTAT=ACCEPTED:mailto:alice@example.org", "-all@example.org")
}

func TestCardAnswersWhatItCannotFile(t *testing.T) {
	elsewhere := newSite(t)
	elsewhere.cfg.HideCalendar = true
	for _, tt := range []struct {
		site          *site
		lines, stored string
	}{
		{newSiteWithRecords(t), teamTime, ""},
		{elsewhere, teamTime, ""},
		{newSite(t), "DTSTART:tomorrow", ""},
		{newSite(t), teamTime + "\nLOCATION:B\xfcro\na stray line", "Büro"},
	} {
		s := newCardSite(tt.site)
		s.keep("INBOX", meetingMail("REQUEST", tt.lines, byZora, withAlice))
		s.do("/invitation", s.form("1", "yes"))
		s.want(tt.stored, 1)
		s.shows(cardAt+"1", "Your response: Yes.", "-could not be compared", "-Update calendar")
	}
}

func TestCardOfADelegate(t *testing.T) {
	s := newCardSite(newSite(t))
	delegate := s.alice
	s.alice = directorytest.Add(t, s.cfg.Directory, "boss@example.org", secretHash) // the helpers now fill this account
	if err := s.cfg.Directory.SetShare(t.Context(), directory.Share{Owner: s.alice.ID, Delegate: delegate.ID, Rights: directory.Rights{SendAs: true}}); err != nil {
		t.Fatal(err)
	}
	prefix := httpd.SharedPrefix(s.alice.Address)
	s.do(prefix+httpd.OpenPath, nil)
	const tentative = "ATTENDEE;PARTSTAT=TENTATIVE:mailto:boss@example.org"
	s.putEvent("Dentist", teamTime)
	s.putEvent("team", teamTime, byZora, tentative)
	s.keep("INBOX", meetingMail("REQUEST", teamTime, byZora, "ATTENDEE:mailto:boss@example.org"))
	card := prefix + cardAt + "1"
	form := hiddenFieldsAfter(s.shows(card, "-Dentist", "-in the calendar", "-Show this day"), `/invitation"`)
	for _, button := range []string{"yes", "apply"} {
		form.Set("do", button)
		s.do(prefix+"/invitation", form)
		s.want(tentative, 1)
	}
	share := directory.CalendarShare{Owner: s.alice.ID, Delegate: delegate.ID, Edit: true}
	if err := directory.CalendarsOf(s.cfg.Directory).SetShare(t.Context(), share); err != nil {
		t.Fatal(err)
	}
	s.shows(card, "in the calendar: Maybe.", "-Dentist")
	form.Set("do", "no")
	s.do(prefix+"/invitation", form)
	s.want("PARTSTAT=DECLINED", 2)
	s.putEvent("team", teamTime, byZora, tentative, "CLASS:PRIVATE")
	s.shows(card, "-in the calendar")
}
