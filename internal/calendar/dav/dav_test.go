package dav

import (
	"bytes"
	"context"
	"net/http"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

func TestOtherAccounts(t *testing.T) {
	f := sampleCalendar(t)
	other := calendars.of(f.account.ID+1).path() + "default/once"
	for method := range methods {
		f.do(method+" "+other, "").want(403)
	}
	f.find(principals.of(f.account.ID+1).path(), "").want(403)
	f.do("COPY "+cal+"once", "", "Destination: "+other).want(403)
	f.report(cal, "C:calendar-multiget", etagAndData+href(other)).lists("once=403")
}

func TestServiceElsewhere(t *testing.T) {
	f := newFixture(t)
	f.handler.cfg.Calendars = false
	if classes := f.do("OPTIONS /dav/", "").want(200).header.Get("DAV"); strings.Contains(classes, "calendar") || !strings.Contains(classes, "addressbook") {
		t.Errorf("got DAV: %s", classes)
	}
	f.find("/dav/", "<C:calendar-home-set/>", "Depth: infinity").want(207, "!/calendars/", book)
	f.do("PUT "+cal+"a", event("a")).want(403)
	f.handler.cfg.Contacts = false
	if len(f.handler.Routes()) > 0 {
		t.Error("a handler without services has routes")
	}
}

func TestFailuresAreTemporary(t *testing.T) {
	f := sampleCalendar(t)
	for kind, status := range map[covey.Kind]int{covey.NotFound: 503, covey.Denied: 503, covey.Unknown: 503, covey.DiskFull: 507} {
		f.cluster.Fail(func(covey.ShardID, storage.Command) error { return covey.Errorf(kind, "injected") })
		f.do("PUT "+cal+"a", event("a")).want(status)
	}
	f.handler.cfg.ConvertContacts = func(context.Context, directory.Account, *mailbox.Account) error { return collection.ErrNoObject }
	f.find(book, "").want(503)
	f.find(cal, "").want(207)
	f.handler.cfg.Level = func() uint32 { return feature.Collections.Level() - 1 }
	f.find(cal, "").want(503)
}

func TestWithoutMemory(t *testing.T) {
	f := newFixture(t)
	f.handler.cfg.Memory = memory.New(1<<20, 0)
	all, err := f.handler.cfg.Memory.Reserve(t.Context(), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	f.find(cal, "").want(503)
	all.Release()
	f.find(cal, "").want(207)
}

func (f *fixture) failReads(uid string, kind covey.Kind) {
	f.onRead = func(body []byte) error {
		if bytes.Contains(body, []byte("UID:"+uid)) {
			return covey.Errorf(kind, "injected")
		}
		return nil
	}
}

func TestFailedListingIsNeverComplete(t *testing.T) {
	f := newFixture(t)
	f.put(cal+"a", event("a", "SUMMARY:"+strings.Repeat("x", bufferBytes)))
	f.put(cal+"b", event("b"))
	f.failReads("a", covey.Unavailable)
	f.report(cal, "D:sync-collection", etagAndData).want(503, "!multistatus")
	f.failReads("b", covey.Unavailable)
	defer func() {
		if got := recover(); got != http.ErrAbortHandler {
			t.Errorf("got %v, want an aborted response", got)
		}
	}()
	f.report(cal, "D:sync-collection", etagAndData)
}

func TestCorruptObject(t *testing.T) {
	f := sampleCalendar(t)
	f.failReads("once", covey.Corrupt)
	f.report(cal, "D:sync-collection", etagAndData).lists("once weekly floating task").want(207, "500 Internal", "UID:task", "!Not Found")
	f.report(cal, "C:calendar-query", calendarFilter(comp("VEVENT", during("0105T00", "0106T00")))).lists("once weekly")
	f.do("GET "+cal+"once", "").want(503)
	f.do("PUT "+cal+"once", event("once")).want(204)
}

func TestObjectDeletedDuringListing(t *testing.T) {
	f := sampleCalendar(t)
	f.onRead = func([]byte) error {
		f.onRead = nil
		f.do("DELETE "+cal+"once", "").want(204)
		return covey.NotFound
	}
	f.report(cal, "C:calendar-query", etagAndData+calendarFilter("")).lists("weekly floating task")
}
