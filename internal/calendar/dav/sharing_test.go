package dav

import (
	"fmt"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/internal/routing"
)

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

// add returns the fixture of a new account on the same server.
func (f *fixture) add(address string) *fixture {
	other := *f
	other.account = directorytest.Add(f.t, f.dir, address, "")
	return &other
}

// share returns the path of the calendar for the delegate.
func (f *fixture) share(with *fixture, s directory.CalendarShare) string {
	s.Owner, s.Delegate = f.account.ID, with.account.ID
	f.check(directory.CalendarsOf(f.dir).SetShare(f.t.Context(), s))
	return home + collection.SharedName(s.Owner, s.Calendar) + "/"
}

func (f *fixture) becomeColleagues() {
	f.check(directory.CalendarsOf(f.dir).SetColleagues(f.t.Context(), directory.SetColleagues{Domain: "example.org", On: true}))
}

func (f *fixture) changesSince(path, token, more string) reply {
	f.t.Helper()
	return f.report(path, "D:sync-collection", tag("D:sync-token", token)+etagAndData+more)
}

func (r reply) syncToken() string { return r.root.child("D:sync-token").text() }

const alarm = "BEGIN:VALARM\r\nACTION:DISPLAY\r\nDESCRIPTION:secret\r\nTRIGGER:-PT5M\r\nEND:VALARM"

func TestSharedRights(t *testing.T) {
	ann := newFixture(t)
	bob := ann.add("bob@example.org")
	ann.do("MKCALENDAR "+home+"work/", "").want(201)
	ann.put(home+"work/a", event("a", "SUMMARY:Lunch", alarm))
	work := ann.share(bob, directory.CalendarShare{Calendar: "work"})
	unshared := home + collection.SharedName(ann.account.ID, "default")
	owner := principals.of(ann.account.ID).path()

	bob.do("PROPFIND "+home, "", "Depth: 1").want(207, work, "work (ann@example.org)", "!"+unshared)
	bob.find(unshared, "").want(404)
	bob.do("MKCALENDAR "+unshared, "").want(403, "name-allowed")
	bob.find(work, "<D:owner/><D:current-user-privilege-set/><C:schedule-calendar-transp/>").want(207, owner, "<D:read/>", "!D:write", "C:transparent")
	bob.find(owner, "<C:calendar-user-address-set/><C:calendar-home-set/>").want(207, "mailto:ann@", "!/calendars/")
	read := bob.do("GET "+work+"a", "").want(200, "Lunch", "!VALARM")
	etag := read.header.Get("ETag")
	bob.find(work+"a", "<D:getetag/><D:getcontentlength/>").want(207, etag, fmt.Sprintf(">%d<", len(read.body)))
	bob.do("PUT "+work+"b", event("b")).want(403, "need-privileges")
	bob.do("DELETE "+work+"a", "").want(403)
	bob.do("MOVE "+work+"a", "", "Destination: "+cal+"a").want(403)
	bob.do("COPY "+work+"a", "", "Destination: "+cal+"a").want(201)
	bob.do("MOVE "+cal+"a", "", "Destination: "+work+"a").want(403)
	token := bob.changesSince(work, "", "").lists("a").want(207, etag).syncToken()
	bob.changesSince(work, token, "").lists("")

	// A copy without the alarms must not replace the event.
	ann.share(bob, directory.CalendarShare{Calendar: "work", Edit: true})
	bob.changesSince(work, token, "").want(403, "valid-sync-token")
	bob.do("PUT "+work+"a", read.body, "If-Match: "+etag).want(412)
	bob.do("GET "+work+"a", "").want(200, "VALARM")
	bob.find(work, "<D:current-user-privilege-set/>").want(207, "<D:write/>", "!<D:all/>")
	bob.do("DELETE "+work+"b", "", "If-Match: "+bob.put(work+"b", event("b"))).want(204)
	bob.put(cal+"c", event("c"))
	bob.do("MOVE "+cal+"c", "", "Destination: "+work+"c").want(201)
	bob.do("GET "+cal+"c", "").want(404)
	bob.do("DELETE "+work, "").want(403)
	ann.changesSince(home+"work/", "", "").lists("a c")

	ann.do("DELETE "+home+"work/", "").want(204)
	ann.do("MKCALENDAR "+home+"work/", "").want(201)
	bob.find(work, "").want(404)
	bob.find(owner, "").want(403)
}

func TestSharedProperties(t *testing.T) {
	ann := newFixture(t)
	bob := ann.add("bob@example.org")
	path := ann.share(bob, directory.CalendarShare{Calendar: "default"})
	ann.patch(cal, set("<A:calendar-color>#111111</A:calendar-color><C:default-alarm-vevent-date>ring</C:default-alarm-vevent-date>"))
	bob.do("PROPFIND "+path, "").want(207, "#111111", "!ring")
	bob.patch(path, set("<A:calendar-color>#222222</A:calendar-color><A:calendar-order>7</A:calendar-order>")).want(207, "200 OK")
	bob.patch(path, set("<D:displayname>Boss</D:displayname>")).want(207, "200 OK")
	bob.do("PROPFIND "+path, "").want(207, "#222222", ">Boss<", ">7<")
	for _, f := range []*fixture{ann, bob} {
		f.do("PROPFIND "+cal, "").want(207, "!#222222", "!Boss", "!calendar-order")
	}
	bob.patch(path, tag("D:remove", tag("D:prop", "<A:calendar-color/>")))
	bob.do("PROPFIND "+path, "").want(207, "#111111", ">Boss<")
}

func TestPrivateEvents(t *testing.T) {
	for _, class := range []string{
		"CLASS:PRIVATE", "class:confidential", "CLASS:X-OTHER", "CLASS:PUBLIC\r\nCLA\r\n SS:PRIVATE",
		"END:VEVENT\r\nBEGIN:VEVENT\r\nUID:p\r\nRECURRENCE-ID:20260106T100000Z\r\nDTSTART:20260106T120000Z\r\nCLASS:PRIVATE",
	} {
		ann := newFixture(t)
		bob := ann.add("bob@example.org")
		path := ann.share(bob, directory.CalendarShare{Calendar: "default", Edit: true})
		data := event("p", "SUMMARY:secret", "X-NOTE:secret", "RRULE;X-WHY=secret:FREQ=DAILY", class, alarm)
		ann.put(cal+"p", data)
		for _, r := range []reply{bob.do("GET "+path+"p", ""), bob.do("GET "+path, ""), bob.changesSince(path, "", "")} {
			r.want(r.status, "DTSTART:20260105T100000Z", "RRULE:FREQ=DAILY", "SUMMARY:Busy", "!secret")
		}
		const query = `<C:filter><C:comp-filter name="VCALENDAR"><C:comp-filter name="VEVENT"><C:prop-filter name="SUMMARY">` +
			`<C:text-match>secret</C:text-match></C:prop-filter></C:comp-filter></C:comp-filter></C:filter>`
		ann.report(cal, "C:calendar-query", query).lists("p")
		bob.report(path, "C:calendar-query", query).lists("")
		bob.do("PUT "+path+"p", event("p")).want(403)
		bob.do("PUT "+path+"q", event("q", "CLASS:PRIVATE")).want(403)
		bob.do("DELETE "+path+"p", "").want(403)
		bob.put(cal+"p", event("p"))
		for _, method := range []string{"MOVE ", "COPY "} {
			bob.do(method+path+"p", "", "Destination: "+cal+"p").want(403)
			bob.do(method+path+"p", "", "Destination: "+path+"q").want(403)
			bob.do(method+cal+"p", "", "Destination: "+path+"p").want(403)
		}
		ann.do("GET "+cal+"p", "").want(200, data)
	}
}

func TestOwnerOutage(t *testing.T) {
	ann := newFixture(t)
	bob := ann.add("bob@example.org")
	ann.share(bob, directory.CalendarShare{Edit: true})
	path := home + collection.SharedName(ann.account.ID, "default") + "/"
	bob.put(path+"a", event("a"))
	ann.outage = covey.NotFound
	for _, line := range []string{"PROPFIND " + home, "PROPFIND " + path, "GET " + path + "a", "DELETE " + path + "a"} {
		bob.do(line, "").want(503)
	}
	bob.do("PROPFIND "+cal, "").want(207)
	list, err := bob.handler.cfg.Views.For(bob.account).List(t.Context())
	if err != nil || len(list) != 2 || list[0].Err != nil || list[1].Err == nil {
		t.Errorf("got %v and %v, want an error only in the second calendar", list, err)
	}
}

func TestColleagues(t *testing.T) {
	pagesize.Set(t, 2)
	const books = "/dav/addressbooks/ID/"
	const path = books + collection.ColleaguesName + "/"
	const search = "<D:property-search><D:prop><D:displayname/></D:prop><D:match>müll</D:match></D:property-search>"
	ann := newFixture(t)
	zoe, printer, stranger := ann.add("zoe@example.org"), ann.add("printer@example.org"), ann.add("eve@example.net")
	ann.check(ann.dir.SetInfo(t.Context(), zoe.account.Address,
		directory.Field{Key: directory.InfoName, Value: "Zoe; Müller"}, directory.Field{Key: directory.InfoPhone, Value: "secret"}))
	route := routing.Route{Kind: routing.Device, Match: "192.0.2.1/32", Account: printer.account.ID}
	ann.check(ann.dir.RouteEditor().Set(t.Context(), directory.SetRoute{Route: route}))
	ann.find(path, "").want(404)
	ann.report(Path, "D:principal-property-search", search).lists("")

	ann.becomeColleagues()
	ann.do("PROPFIND "+books, "", "Depth: 1").lists("ID default " + collection.ColleaguesName)
	ann.do("GET "+path, "").want(200, "ann@", `FN:Zoe\; Müller`, "!printer", "!eve@", "!secret")
	ann.report(Path, "D:principal-property-search", search).want(207, principals.of(zoe.account.ID).path(), "!"+self)
	ann.find(principals.of(stranger.account.ID).path(), "").want(403)
	stranger.find(path, "").want(404)
	const data = "<D:prop><CR:address-data/></D:prop>"
	const filter = `<CR:filter><CR:prop-filter name="EMAIL"><CR:text-match>zoe</CR:text-match></CR:prop-filter></CR:filter>`
	found := ann.report(path, "CR:addressbook-query", data+filter).want(207, "zoe@", "!ann@").root.child("D:response").child("D:href").text()
	ann.report(path, "CR:addressbook-multiget", data+href(found)).want(207, "zoe@")
	for _, line := range []string{"PUT " + found, "DELETE " + found, "DELETE " + path} {
		ann.do(line, card("x", "FN:x")).want(403)
	}
	ann.patch(path, set("<D:displayname>x</D:displayname>")).want(207, "403")

	const one = "<D:limit><D:nresults>1</D:nresults></D:limit>"
	token := ann.changesSince(path, "", one).want(207, "1.1 507", "!"+found).syncToken()
	token = ann.changesSince(path, token, one).want(207, "!1.1 507", found).syncToken()
	ann.add("other@example.net")
	ann.changesSince(path, token, "").lists("")
	ann.add("new@example.org")
	ann.changesSince(path, token, "").want(403, "valid-sync-token")
}
