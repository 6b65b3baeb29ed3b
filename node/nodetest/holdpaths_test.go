package nodetest

import (
	"fmt"
	"html"
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// A suspect is a new user who causes mail to leave for one external address. The name is also the subject.
type suspect struct {
	*forwarding
	n                                *Node
	name, user, colleague, list, out string
}

func startHolds(t *testing.T) *forwarding {
	return startForwarding(t, 1, Options{Replicas: 1, Configure: func(cfg *node.Config) {
		withManageSieve(t)(cfg)
		cfg.Limits.UndoSend = 0
	}})
}

func newSuspect(t *testing.T, f forwarding, name string) *suspect {
	f.t = t
	s := &suspect{
		forwarding: &f, n: f.Nodes()[0], name: name, user: name + "@example.org",
		colleague: name + ".colleague@example.org", list: name + ".list@example.org", out: "to." + name + "@good.example",
	}
	for _, user := range []string{s.user, s.colleague} {
		MustRun(t, s.n, ops.UserAdd, admin.UserRequest{Address: user, Password: new("secret")})
	}
	MustRun(t, s.n, ops.UserShare, admin.Share{Address: s.colleague, Delegate: s.user, SendAs: true})
	s.alias(admin.Alias{Address: s.list, Targets: []string{s.out}})
	return s
}

func (s *suspect) script(user, format string, args ...any) {
	s.n.activateScript(s.t, user, fmt.Sprintf(format, args...))
}

func (s *suspect) forward(user, to, keepCopy string) {
	s.n.browse(s.t, user).post(s.t, "/settings/forwarding", url.Values{"to": {to}, "copy": {keepCopy}, "old": {"secret"}})
}

func (s *suspect) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *suspect) hold(user string) {
	MustRun(s.t, s.n, ops.SendingHold, admin.HoldAccountRequest{Address: user})
}

// receive delivers a message from the external address, with more header fields and a body.
func (s *suspect) receive(rest string) {
	s.must(s.try("smtp", s.out, s.user, fmt.Sprintf("From: %s\r\nTo: %s\r\nSubject: %s\r\n%s\r\n", s.out, s.user, s.name, rest)))
}

func (s *suspect) webmail() *writer {
	return &writer{t: s.t, Client: s.n.browse(s.t, s.user).Client, nodes: s.Nodes()}
}

// compose sends a message in webmail, from the user's own mailbox or a shared one.
func (s *suspect) compose(from string) {
	w := s.webmail()
	if from != s.user {
		w.prefix = httpd.SharedPrefix(directorytest.Address(s.t, from))
		w.ask(http.MethodGet, "/", "", nil)
	}
	body := ""
	for name, value := range map[string]string{"id": fmt.Sprintf("%032x", 1), "from": from, "to": s.out, "subject": s.name, "text": "body"} {
		body += fmt.Sprintf("--b\r\nContent-Disposition: form-data; name=%q\r\n\r\n%s\r\n", name, value)
	}
	w.ask(http.MethodPost, "/send", "multipart/form-data; boundary=b", []byte(body+"--b--\r\n"))
}

// press submits a form on the page of the user's first message.
func (s *suspect) press(action string) {
	w := s.webmail()
	_, page := w.ask(http.MethodGet, "/message?folder=INBOX&uid=1", "", nil)
	form := regexp.MustCompile(`(?s)action="(` + action + `[^"]*)"(.*?)</form>`).FindStringSubmatch(page)
	if form == nil {
		s.t.Fatalf("no form for %s:\n%s", action, page)
	}
	fields := url.Values{}
	for _, field := range regexp.MustCompile(`name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(form[2], -1) {
		fields.Add(field[1], html.UnescapeString(field[2]))
	}
	w.post(html.UnescapeString(form[1]), fields)
}

// TestWaysOut lists every way in which mail leaves the cluster. Each message is queued before the hold
// begins. Covey sends no read receipts of its own: those of mail clients have the null sender.
func TestWaysOut(t *testing.T) {
	type step = func(*suspect)
	var (
		nothing            = func(*suspect) {}
		redirects          = func(s *suspect) { s.script(s.user, "redirect %q;", s.out) }
		redirectsToList    = func(s *suspect) { s.script(s.user, "redirect %q;", s.list) }
		colleagueRedirects = func(s *suspect) { s.script(s.colleague, "redirect %q;", s.out) }
		forwards           = func(s *suspect) { s.forward(s.user, s.out, "") }
		adminForwards      = func(s *suspect) {
			s.change(admin.UserRequest{Address: s.user, Forward: &admin.Forwarding{To: &[]string{s.out}, KeepCopy: new(false)}})
		}
		invited = func(s *suspect) {
			s.receive("Content-Type: text/calendar; method=REQUEST\r\n\r\nBEGIN:VCALENDAR\r\nMETHOD:REQUEST\r\nBEGIN:VEVENT\r\nUID:1\r\n" +
				"DTSTART:20990101T100000Z\r\nORGANIZER:mailto:" + s.out + "\r\nATTENDEE:mailto:" + s.user + "\r\nEND:VEVENT\r\nEND:VCALENDAR")
		}
		subscribed  = func(s *suspect) { s.receive("List-Unsubscribe: <mailto:" + s.out + ">\r\n\r\nbody") }
		incoming    = func(s *suspect) { s.receive("\r\nbody") }
		toSelf      = func(s *suspect) { s.submit(s.user, s.name, s.user) }
		toColleague = func(s *suspect) { s.submit(s.user, s.name, s.colleague) }
		null        = func(s *suspect, to string) {
			s.must(s.try("submission", s.user+" as <>", to, textFrom(s.user, s.name)))
		}
		delegated = func(s *suspect, to string) { s.submit(s.colleague+"*"+s.user, s.name, to) }
	)
	f := startHolds(t)
	for _, tt := range []struct {
		name          string
		setup, cause  step
		counted, held int
		inInbox       int // after the held mail has been removed
	}{
		{"submission", nothing, func(s *suspect) { s.submit(s.user, s.name, s.out) }, 1, 1, 0},
		{"receipt", nothing, func(s *suspect) { null(s, s.out) }, 1, 1, 0},
		{"scheduled", nothing, func(s *suspect) { s.must(submitTo(s.n, s.user, " HOLDFOR=600", s.name, s.out)) }, 1, 1, 0},
		{"webmail", nothing, func(s *suspect) { s.compose(s.user) }, 1, 1, 0},
		{"invitation-reply", invited, func(s *suspect) { s.press("/invitation") }, 1, 1, 1},
		{"unsubscribe", subscribed, func(s *suspect) { s.press("/unsubscribe") }, 1, 1, 1},
		{"list", nothing, func(s *suspect) { s.submit(s.user, s.name, s.list) }, 1, 1, 0},
		{"delegate", nothing, func(s *suspect) { delegated(s, s.out) }, 1, 1, 0},
		{"delegate-webmail", nothing, func(s *suspect) { s.compose(s.colleague) }, 1, 1, 0},
		{"delegate-list", nothing, func(s *suspect) { delegated(s, s.list) }, 1, 1, 0},
		{"delegate-redirected", colleagueRedirects, func(s *suspect) { delegated(s, s.colleague) }, 1, 1, 0},
		{"own-redirected", redirects, toSelf, 1, 1, 0},
		{"null-redirected", redirects, func(s *suspect) { null(s, s.user) }, 1, 1, 0},
		{"scheduled-redirected", redirects, func(s *suspect) { s.must(submitTo(s.n, s.user, " HOLDFOR=1", s.name, s.user)) }, 1, 1, 0},
		{"own-redirected-to-list", redirectsToList, toSelf, 1, 1, 0},
		{"own-forwarded", forwards, toSelf, 1, 1, 0},
		{"colleague-redirects", colleagueRedirects, toColleague, 1, 1, 0},
		{"colleague-forwards", func(s *suspect) { s.forward(s.colleague, s.out, "") }, toColleague, 1, 1, 0},
		{"from-colleague", redirects, func(s *suspect) { s.submit(s.colleague, s.name, s.user) }, 0, 1, 1},
		{"redirect", redirects, incoming, 0, 1, 1},
		{"redirect-copy", func(s *suspect) { s.script(s.user, "redirect :copy %q;", s.out) }, incoming, 0, 1, 1},
		{"redirect-then-discard", redirects, func(s *suspect) { incoming(s); s.script(s.user, "discard;") }, 0, 1, 1},
		{"redirect-to-list", redirectsToList, incoming, 0, 1, 1},
		{"forward", forwards, incoming, 0, 1, 1},
		{"forward-copy", func(s *suspect) { s.forward(s.user, s.out, "on") }, incoming, 0, 1, 1},
		{"forward-to-list", func(s *suspect) { s.forward(s.user, s.list, "") }, incoming, 0, 1, 1},
		{"forward-copy-to-list", func(s *suspect) { s.forward(s.user, s.list, "on") }, incoming, 0, 1, 1},
		{"vacation", func(s *suspect) { s.script(s.user, `vacation "away";`) }, incoming, 0, 1, 1},
		{"reject", func(s *suspect) { s.script(s.user, `require "reject"; reject "no";`) }, incoming, 0, 1, 0},

		// The user does not choose the recipients of these.
		{"admin-forward", adminForwards, incoming, 0, 0, 0},
		{"own-admin-forwarded", adminForwards, toSelf, 0, 0, 0},
		{"incoming-list", nothing, func(s *suspect) { s.send(s.out, s.list, s.name) }, 0, 0, 0},
		{"owner-of-shared", nothing, func(s *suspect) { s.submit(s.colleague, s.name, s.out) }, 0, 0, 0},
		{"dsn", func(s *suspect) { s.forward(s.user, "gone@far.example", "") }, func(s *suspect) {
			incoming(s)
			s.queued(s.n, admin.OutgoingRequest{To: "gone@far.example", Change: admin.BounceOutgoing})
		}, 0, 0, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newSuspect(t, *f, tt.name)
			name := admin.Name{Name: s.user}
			MustRun(t, s.n, ops.QueueHold, admin.HoldRequest{Hold: true})
			defer s.queued(s.n, admin.OutgoingRequest{Change: admin.DropOutgoing}) // so that a failure spares the next rows
			tt.setup(s)
			tt.cause(s)
			s.WaitFor("the message is queued", func() bool {
				return s.queued(s.n, admin.OutgoingRequest{To: s.out}) == 1 && s.queued(s.n, admin.OutgoingRequest{}) == 1
			})
			if got := MustRun(t, s.n, ops.SendingShow, name).Used.Daily; got != tt.counted {
				t.Errorf("%d recipients are counted, want %d", got, tt.counted)
			}
			s.hold(s.user)
			MustRun(t, s.n, ops.QueueHold, admin.HoldRequest{})
			if tt.held == 0 {
				s.arrival(s.out, s.name)
			} else if tt.name != "scheduled" { // the queue holds it only once it is due
				s.awaitHeld(s.user, 1)
			}
			if got := MustRun(t, s.n, ops.SendingRemove, name).Recipients; got != tt.held {
				t.Errorf("removed %d recipients, want %d", got, tt.held)
			}
			s.awaitEmptyQueue()
			if got := s.count(s.user, "INBOX", s.name+" SUBJECT "+s.name); got != tt.inInbox {
				t.Errorf("the Inbox has %d copies, want %d", got, tt.inInbox)
			}
			if copies := s.remote.Copies(s.out, ""); copies != 1-tt.held {
				t.Errorf("%d copies have left", copies)
			}
		})
	}
}

func TestHoldKeepsNewMailInTheMailbox(t *testing.T) {
	f := startHolds(t)
	for name, setup := range map[string]func(*suspect){
		"redirect": func(s *suspect) { s.script(s.user, "redirect %q;", s.out) },
		"forward":  func(s *suspect) { s.forward(s.user, s.out, "") },
		"reject":   func(s *suspect) { s.script(s.user, `require "reject"; reject "no";`) },
	} {
		s := newSuspect(t, *f, name)
		s.hold(s.user)
		setup(s)
		s.receive("\r\nduring")
		folder := "INBOX"
		if name == "reject" { // as whenever the sender cannot be notified
			folder = "Trash"
		}
		kept := s.count(s.user, folder, "during FROM "+s.out)
		queued := s.queued(s.n, admin.OutgoingRequest{To: s.out})
		if kept != 1 || queued != 0 {
			t.Errorf("%s: %d copies kept and %d queued, want 1 and 0", name, kept, queued)
		}
		MustRun(t, s.n, ops.SendingRelease, admin.Name{Name: s.user})
		s.receive("\r\nafter")
		s.arrival(s.out, name)
	}
}

func TestRedirectsOfOwnMailStartAHold(t *testing.T) {
	s := newSuspect(t, *startHolds(t), "ann")
	MustRun(t, s.n, ops.SendingSetLimits, admin.SendLimitsRequest{Name: s.user, Daily: new(10)})
	s.script(s.user, `redirect "a@far.example"; redirect "b@far.example"; redirect "c@far.example"; redirect "d@far.example";`)
	for i := range 10 {
		s.submit(s.user, fmt.Sprint("spam", i), s.user)
	}
	s.wantHeld(s.user)
	MustRun(t, s.n, ops.SendingRemove, admin.Name{Name: s.user})
	s.awaitEmptyQueue()
	if _, sent := s.received(); sent > 10 {
		t.Errorf("%d copies have left, want at most 10", sent)
	}
}

func TestForwardWaitsForBothHolds(t *testing.T) {
	s := newSuspect(t, *startHolds(t), "ann")
	s.forward(s.colleague, s.out, "")
	s.hold(s.user)
	s.submit(s.user, s.name, s.colleague)
	s.awaitHeld(s.user, 1)
	s.hold(s.colleague)
	for want, user := range []string{s.user, s.colleague} {
		if got := MustRun(t, s.n, ops.SendingRelease, admin.Name{Name: user}).Recipients; got != want {
			t.Errorf("releasing %s released %d recipients, want %d", user, got, want)
		}
	}
	s.arrival(s.out, s.name)
}
