package dav

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	usercal "github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/meeting"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

const (
	home = "/dav/calendars/ID/"
	cal  = home + "default/"
	book = "/dav/addressbooks/ID/default/"
	self = "/dav/principals/ID/"

	etagAndData = "<D:prop><D:getetag/><C:calendar-data/></D:prop>"
	tokyo       = "BEGIN:VCALENDAR\nVERSION:2.0\nPRODID:x\nBEGIN:VTIMEZONE\nTZID:East\nBEGIN:STANDARD\nDTSTART:19700101T000000\n" +
		"TZOFFSETFROM:+0900\nTZOFFSETTO:+0900\nEND:STANDARD\nEND:VTIMEZONE\nEND:VCALENDAR\n"
)

// A fixture is a handler with a real store and one account. In paths, "/ID/" stands for that account.
type fixture struct {
	t       testing.TB
	handler *Handler
	cluster *mailboxtest.Cluster
	account directory.Account
	dir     *directory.Service
	outage  error // of the other accounts
	onRead  func(body []byte) error
}

type watchedBackend struct {
	mailbox.Objects
	f *fixture
}

func (b watchedBackend) Body(ctx context.Context, id covey.BodyID) ([]byte, error) {
	body, err := b.Objects.Body(ctx, id)
	if err == nil && b.f.onRead != nil {
		err = b.f.onRead(body)
	}
	return body, err
}

func newFixture(t testing.TB) *fixture {
	f := &fixture{t: t, cluster: mailboxtest.New(t, directorytest.Shards)}
	f.dir = directorytest.New(t)
	f.account = directorytest.Add(t, f.dir, "ann@example.org", "")
	service := collection.NewService(32<<20, feature.Collections.Level)
	meetings := meeting.New(meeting.Config{Directory: f.dir})
	server := transfertest.Server(f.cluster)
	remote := transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		if f.outage != nil {
			return nil, f.outage
		}
		return server.Serve(ctx, shard, request)
	})
	remote.RetryTimeout = 0
	f.handler = New(Config{
		Directory: f.dir,
		Meetings:  meetings,
		Views: usercal.New(usercal.Config{
			Directory: f.dir, Mailboxes: f.cluster.Service, Collections: service, Meetings: meetings,
			Remote: remote, Leads: func(covey.ShardID) bool { return false },
		}),
		Aliases: func(a directory.Account, _ *mailbox.Account) []covey.Address {
			list, _ := f.dir.LeadingTo(a.Address)
			return list
		},
		Calendars: true,
		Contacts:  true,
		Open: func(mail *mailbox.Account) *collection.Store {
			return service.Open(watchedBackend{mailbox.Objects{Account: mail}, f})
		},
		ConvertContacts: func(context.Context, directory.Account, *mailbox.Account) error { return nil },
		Language:        func(context.Context, directory.Account) *i18n.Language { return i18n.Match("de") },
		Level:           feature.Collections.Level,
		Memory:          memory.New(11<<20, time.Minute), // that of the smallest node
		Logger:          slog.New(slog.DiscardHandler),
	})
	t.Cleanup(func() {
		if used := f.handler.cfg.Memory.Stats().Used; used != 0 {
			t.Errorf("%d bytes are still reserved", used)
		}
	})
	return f
}

type reply struct {
	t       testing.TB
	request string
	status  int
	header  http.Header
	body    string
	root    *element
}

// do sends a request such as "GET /dav/". It checks that an XML response is well-formed.
func (f *fixture) do(line, body string, headers ...string) reply {
	f.t.Helper()
	id := fmt.Sprintf("/%d/", uint64(f.account.ID))
	expand := strings.NewReplacer("/ID/", id).Replace
	method, path, _ := strings.Cut(expand(line), " ")
	r := httptest.NewRequest(method, path, strings.NewReader(expand(body)))
	for _, header := range headers {
		name, value, _ := strings.Cut(expand(header), ": ")
		r.Header.Add(name, value)
	}
	w := httptest.NewRecorder()
	mail := f.cluster.Service.Account(f.account.ID, f.account.Shard, f.account.Quota)
	if err := f.handler.serve(w, r, f.account, mail); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable) // as httpd does
	}
	got := reply{t: f.t, request: fmt.Sprintf("%s %q %.900s", line, headers, body), status: w.Code, header: w.Header()}
	got.body = strings.ReplaceAll(w.Body.String(), id, "/ID/")
	if w.Header().Get("Content-Type") == xmlType {
		var err error
		got.root, err = parseXML([]byte(got.body))
		if err != nil && !errors.Is(err, errXMLSize) {
			f.t.Fatalf("%s: %v in %s", got.request, err, got.body)
		}
	}
	return got
}

// want checks the status, and that the body has each text, or lacks it if it starts with "!".
func (r reply) want(status int, texts ...string) reply {
	r.t.Helper()
	if r.status != status {
		r.t.Errorf("%s: got status %d, want %d: %.1000s", r.request, r.status, status, r.body)
	}
	for _, text := range texts {
		if part, unwanted := strings.CutPrefix(text, "!"); strings.Contains(r.body, part) == unwanted {
			r.t.Errorf("%s: want %q in %.2000s", r.request, text, r.body)
		}
	}
	return r
}

// lists checks the last segments of the hrefs, each followed by its status if it has one.
func (r reply) lists(want string) reply {
	r.t.Helper()
	var names []string
	for response := range r.want(207).root.all("D:response") {
		path := strings.TrimSuffix(response.child("D:href").text(), "/")
		name := path[strings.LastIndex(path, "/")+1:]
		if status := response.child("D:status"); status != nil {
			name += "=" + strings.Fields(status.text())[1]
		}
		names = append(names, name)
	}
	if got := strings.Join(names, " "); got != want {
		r.t.Errorf("%s: got %q, want %q", r.request, got, want)
	}
	return r
}

// property returns a property of the first resource.
func (r reply) property(name string) *element {
	return r.root.child("D:response").child("D:propstat").child("D:prop").child(name)
}

func document(root, content string) string { return openDocument(root) + content + "</" + root + ">" }

func set(properties string) string { return tag("D:set", tag("D:prop", properties)) }

func (f *fixture) find(path, properties string, headers ...string) reply {
	f.t.Helper()
	return f.do("PROPFIND "+path, document("D:propfind", tag("D:prop", properties)), append(headers, "Depth: 0")...)
}

func (f *fixture) patch(path, changes string) reply {
	f.t.Helper()
	return f.do("PROPPATCH "+path, document("D:propertyupdate", changes))
}

func (f *fixture) report(path, name, content string) reply {
	f.t.Helper()
	return f.do("REPORT "+path, document(name, content))
}

func (f *fixture) put(path, data string) (etag string) {
	f.t.Helper()
	return f.do("PUT "+path, data).want(201).header.Get("ETag")
}

func entry(kind, uid string, lines ...string) string {
	head := []string{"BEGIN:VCALENDAR", "VERSION:2.0", "PRODID:test", "BEGIN:" + kind, "UID:" + uid, "DTSTAMP:20250101T000000Z"}
	return strings.Join(slices.Concat(head, lines, []string{"END:" + kind, "END:VCALENDAR", ""}), "\r\n")
}

func event(uid string, lines ...string) string {
	return entry("VEVENT", uid, append([]string{"DTSTART:20260105T100000Z", "DURATION:PT1H"}, lines...)...)
}

func card(uid string, lines ...string) string {
	return "BEGIN:VCARD\r\nVERSION:3.0\r\nUID:" + uid + "\r\n" + strings.Join(lines, "\r\n") + "\r\nEND:VCARD\r\n"
}
