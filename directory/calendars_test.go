package directory

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
)

func calendarSamples() []Command {
	share := CalendarShare{300, 2, "c", true}
	return []Command{SetColleagues{"a.example", true}, setCalendarShare{share}, removeCalendarShare{share}, loadCalendarShares{[]CalendarShare{share}}}
}

func TestCalendarRights(t *testing.T) {
	l := withShares(t)
	c := CalendarsOf(l.Service)
	alice := new(l.account(2)).Account()
	check := func(when, calendar string, wantRead, wantEdit bool) {
		t.Helper()
		access, err := c.Open(t.Context(), alice, 1)
		if read, edit := access.Rights(calendar); read != wantRead || edit != wantEdit {
			t.Errorf("%s: read %v, edit %v, %v", when, read, edit, err)
		}
	}
	check("mail share", "work", false, false)
	l.must(setCalendarShare{CalendarShare{1, 2, "work", true}})
	check("other calendar", "home", false, false)
	l.must(setCalendarShare{CalendarShare{1, 2, "", false}})
	check("all calendars", "home", true, false)
	check("two shares", "work", true, true)
	alice.Delegate = &Delegate{}
	check("delegate of her mailbox", "work", false, false)
	alice.Delegate = nil
	l.must(SetAccount{Address: at("support"), Disabled: ptr(true)})
	check("disabled owner", "work", false, false)
	l.must(SetAccount{Address: at("support"), Disabled: ptr(false)}, RenameAccount{at("support"), at("help")})
	check("renamed owner", "work", true, true)
	if err := c.Forget(t.Context(), 1, "work"); err != nil {
		t.Fatal(err)
	}
	check("deleted calendar", "work", true, false)
	l.must(setCalendarShare{CalendarShare{3, 1, "", false}}, RetainAccount{at("help"), testTime}, ReviveAccount{Account: 1})
	check("revived owner", "work", false, false)
	if got := c.Shares(); len(got) != 0 || l.state.calendars.count != 0 {
		t.Errorf("shares of a removed account: %v", got)
	}
}

func TestCalendarSharesAtTheirLimits(t *testing.T) {
	l := withShares(t)
	l.must(addAccount("d"), addAccount("e"), addAccount("f"), SetColleagues{"a.example", true})
	var want []CalendarShare
	for i := range maxCalendarSharesOf {
		want = append(want, CalendarShare{1, covey.AccountID(2 + i/maxCalendarSharesWith), fmt.Sprintf("é:%04d", i), i%2 == 0})
	}
	want = append(want, CalendarShare{Owner: 2, Delegate: 1}) // on a second page
	l.must(loadCalendarShares{want})
	for share, wantErr := range map[CalendarShare]error{
		{Owner: 2, Delegate: 2}: covey.Invalid,
		{Owner: 2, Delegate: 9}: covey.NotFound,
		{Owner: 1, Delegate: 6}: covey.Limit,
		{Owner: 6, Delegate: 2}: covey.Limit,
		want[0]:                 nil,

		{6, 1, strings.Repeat("x", maxCalendarName+1), false}: covey.Invalid,
	} {
		if err := CalendarsOf(l.Service).SetShare(t.Context(), share); !errors.Is(err, wantErr) {
			t.Errorf("%+v: got %v, want %v", share, err, wantErr)
		}
	}
	replica := openState(t, filepath.Join(t.TempDir(), "db"))
	staged, _, err := stage(t, replica, chunks(t, l.state))
	if err := errors.Join(err, replica.Install(staged, nil)); err != nil {
		t.Fatal(err)
	}
	loaded := newLocal(t, 2, Level)
	loaded.load(l.pages(func(page int) { l.must(removeCalendarShare{want[page]}) }))
	for name, s := range map[string]*State{"snapshot": replica, "dump": loaded.state} {
		if !slices.Equal(s.calendars.all(), want) || !s.domains["a.example"].settings.Colleagues || len(s.texts) > maxTexts {
			t.Errorf("%s: %d shares and %d texts", name, s.calendars.count, len(s.texts))
		}
	}
}

func TestColleagues(t *testing.T) {
	l := withShares(t)
	c := CalendarsOf(l.Service)
	alice, bob := new(l.account(2)).Account(), new(l.account(3)).Account()
	l.must(AddDomain{"aa.example", testTime}, SetColleagues{"aa.example", true})
	if list, _ := c.Colleagues(alice, Page{}); len(list) > 0 || c.AreColleagues(alice, bob) {
		t.Error("colleagues without the setting")
	}
	l.must(SetColleagues{"a.example", true}, addAccount("zoe"), SetAccount{Address: at("bob"), Disabled: ptr(true)})
	if !c.AreColleagues(alice, bob) || c.AreColleagues(alice, Account{Address: covey.Address{Domain: "aa.example"}}) {
		t.Error("colleagues do not follow domains")
	}
	if list, err := c.Colleagues(alice, Page{Limit: 2}); len(list) != 2 || list[1].Address != at("support") {
		t.Errorf("a page with a disabled account: %v, %v", list, err)
	}
	l.must(RemoveDomain{"aa.example"}, AddDomain{"aa.example", testTime})
	if c.HasColleagues("aa.example") {
		t.Error("a new domain inherited the setting")
	}
	l.hideColleagues = true
	if c.AreColleagues(alice, bob) || !c.ColleaguesSetting("a.example") {
		t.Error("HideColleagues does not override the setting")
	}
}

func TestCalendarsNeedTheClusterLevel(t *testing.T) {
	l := newLocal(t, 1, feature.Collections.Level()-1)
	c := CalendarsOf(l.Service)
	for i, err := range []error{
		c.SetShare(t.Context(), CalendarShare{}),
		c.SetColleagues(t.Context(), SetColleagues{Domain: "a.example"}),
		l.Load(t.Context(), &Dump{CalendarShares: []CalendarShare{{}}}),
	} {
		if !errors.Is(err, covey.Unavailable) {
			t.Errorf("change %d: %v", i, err)
		}
	}
}
