package webmail

import (
	"context"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/html"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/directorytest"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/rules"
)

// A settingChange is what a user does on one page.
type settingChange struct {
	page  string
	input string // a query string of the fields that the user changes
	shows string // on the page afterwards; if empty, the form must show the input
}

// settingChanges lists changes of which none may undo another. Each also works alone.
var settingChanges = map[string][]settingChange{
	"/settings": {{input: "name=علی\u200cرضا"}, {input: "phone=123"}, {input: "address=Main+Street"}, {input: "translation=de"}},
	"/settings/mail": {
		{input: "name=Al"}, {input: "zone=Asia/Tokyo"}, {input: "language=fi"},
		{input: "undo=20"}, {input: "plain=1"}, {input: "pane=1"}, {input: "conversations="},
		{input: "html:signature=<b>Bold</b>", shows: "<b>Bold</b>"},
		{input: "signature:sales@example.org=Sales"}, {input: "unsigned:help@example.org=1"},
	},
	"/settings/vacation": {
		{input: "on=1"}, {input: "subject=Away"}, {input: "text=Later"}, {input: "first=2090-01-02"}, {input: "last=2090-02-03"},
	},
	"/settings/forwarding": {{input: "to=carol@example.org"}, {input: "copy="}},
	"/settings/filters": {
		{"?edit=0", "do=save&text=first&star=1", "“first”"}, {"?edit=0", "do=save&text=second&star=1", "“second”"},
		{"", "do=script&name=mine", "mine</a>” is active"},
	},
	"/settings/spam": {
		{"", "do=block&sender=a.test", "a.test"}, {"", "do=block&sender=b.test", "b.test"}, {"", "do=allow&sender=c.test", "c.test"},
		{"", "do=allow-list&list=dev.d.test&domain=d.test", "dev.d.test"}, {"", "do=filing&filing=", `name="filing" value="1">`},
	},
	"/settings/password": {{"", "do=add&name=Pixel&for=imap", "Pixel"}, {"", "do=add&name=Fairphone&for=imap", "Fairphone"}},
	"/settings/sharing": {
		{page: "?edit=bob@example.org", input: "access=read"}, {page: "?edit=bob@example.org", input: "send=1"},
		{"", "delegate=carol@example.org", "carol@example.org"},
	},
	"/settings/calendars": {
		{page: "?edit=cdefault", input: "title=Private"}, {page: "?edit=cdefault", input: "color=%23112233"},
		{"", "do=create&id=cwork&title=Projects", "Projects"},
	},
	"/settings/calendars/sharing": {{"", "delegate=bob@example.org", "bob@"}, {"", "delegate=carol@example.org", "carol@"}},
}

// exemptSettings says why the other routes are not in settingChanges.
var exemptSettings = map[string]string{
	"/settings/signature":         "one value per delegate",
	"/settings/password/factor":   "ends the other sessions",
	"/settings/logins":            "ends the other sessions",
	"/settings/calendars/import":  "changes no setting",
	"/settings/calendars/deleted": "changes no setting",
	"/settings/calendars/office":  "see TestConcurrentPicks in package calendars",
	"/settings/push":              "belongs to one session",
	"/settings/push/off":          "belongs to one session",
	"/settings/push/test":         "changes no setting",
	"/settings/vacation/off":      "see TestVacationFormKeepsOtherChanges",
}

// All forms are opened before the first is saved, alternately through two nodes.
func TestNoSettingIsLostToAnotherSession(t *testing.T) {
	t.Parallel()
	for route := range routes {
		path := strings.TrimPrefix(route, "POST ")
		if strings.HasPrefix(path, "/settings") && settingChanges[path] == nil && exemptSettings[path] == "" {
			t.Errorf("%s is in neither settingChanges nor exemptSettings", route)
		}
	}
	for _, order := range []string{"forward", "backward", "concurrent"} {
		t.Run(order, func(t *testing.T) {
			t.Parallel()
			sessions := twoSessions(t)
			for path, changes := range settingChanges {
				changes = slices.Clone(changes)
				if order == "backward" {
					slices.Reverse(changes)
				}
				var forms []url.Values
				for i, c := range changes {
					forms = append(forms, sessions[i%2].fillIn(path+c.page, c.input))
				}
				var saving sync.WaitGroup
				for i, c := range changes {
					saving.Go(func() { c.save(sessions[i%2], path, forms[i]) })
					if order != "concurrent" {
						saving.Wait()
					}
				}
				saving.Wait()
				for _, c := range changes {
					c.verify(sessions[0], path)
				}
				inEnglish := sessions[0].fillIn("/settings", "translation=")
				sessions[0].saveForm("/settings", inEnglish, http.StatusSeeOther)
			}
		})
	}
}

// save posts a form. After a conflict it reloads the page, as the user is told to.
func (c settingChange) save(s *site, path string, form url.Values) {
	w := s.do(path, form)
	if w.Code == http.StatusConflict {
		w = s.do(path, s.fillIn(path+c.page, c.input))
	}
	if w.Code >= http.StatusBadRequest {
		s.t.Errorf("%s, %s: status %d", path, c.input, w.Code)
	}
}

func (c settingChange) verify(s *site, path string) {
	s.t.Helper()
	stored := strings.Contains(s.shows(path), c.shows)
	if c.shows == "" {
		form := settingsValues(s.shows(path + c.page))
		input, _ := url.ParseQuery(c.input)
		for name := range input {
			stored = stored && form.Get(name) == input.Get(name)
		}
	}
	if !stored {
		s.t.Errorf("%s: lost %+v", path, c)
	}
}

// fillIn opens a page and returns its form with the user's input and password.
func (s *site) fillIn(page, input string) url.Values {
	form := settingsValues(s.shows(page))
	entered, _ := url.ParseQuery(input + "&old=secret")
	maps.Copy(form, entered)
	return form
}

// settingsValues returns what a browser without JavaScript posts for the first settings form in a page.
func settingsValues(page string) url.Values {
	root, _ := html.Parse(strings.NewReader(page))
	form := make(url.Values)
	for n := range root.Descendants() {
		if n.Data == "form" && strings.HasPrefix(attributesOf(n).Get("class"), "set") {
			root = n
			break
		}
	}
	for n := range root.Descendants() {
		attr := attributesOf(n)
		switch name := attr.Get("name"); {
		case n.Data == "option":
			menu := attributesOf(n.Parent).Get("name")
			if attr.Has("selected") || !form.Has(menu) {
				form.Set(menu, attr.Get("value"))
			}
		case name == "", n.Data == "select", attr.Get("type") == "checkbox" && !attr.Has("checked"):
		case n.Data == "textarea" && n.FirstChild != nil:
			form.Set(name, strings.ReplaceAll(n.FirstChild.Data, "\n", "\r\n"))
		default:
			form.Set(name, attr.Get("value"))
		}
	}
	return form
}

func attributesOf(n *html.Node) url.Values {
	attr := make(url.Values)
	for _, a := range n.Attr {
		attr.Set(a.Key, a.Val)
	}
	return attr
}

// twoSessions returns browsers of alice at the leader of her shard and at another node.
func twoSessions(t *testing.T) [2]*site {
	t.Helper()
	leader := newSite(t)
	dir := leader.cfg.Directory
	leader.cfg.Sharing, leader.cfg.CalendarSharing = directShares{dir}, directShares{dir}
	directorytest.Add(t, dir, "bob@example.org", "")
	directorytest.Add(t, dir, "carol@example.org", "")
	directorytest.Alias(t, dir, "sales@example.org", "alice@example.org")
	directorytest.Alias(t, dir, "help@example.org", "alice@example.org")
	for path, input := range map[string]string{
		"/settings/vacation": "text=Back%0D%0Asoon", "/settings/forwarding": "to=bob@example.org",
		"/settings/sharing": "delegate=bob@example.org&access=full", "/settings/mail": "html:signature=<i>Old</i>",
	} {
		leader.saveForm(path, leader.fillIn(path, input), http.StatusSeeOther)
	}
	if err := leader.settingsUser().PutScript(t.Context(), "mine", []byte("keep;")); err != nil {
		t.Fatal(err)
	}
	go func() { _ = leader.ServePassed() }() // until Shutdown

	cfg := leader.cfg
	cfg.Nodes = pipedLeader{server: leader.Server}
	server, err := New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Shutdown(context.Background()) })
	other := &site{Server: server, t: t, mail: leader.mail, alice: leader.alice}
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "https://mail.example.org/login", nil)
	if err := server.http.LogIn(t.Context(), w, r, leader.alice); err != nil {
		t.Fatal(err)
	}
	other.cookie = w.Result().Cookies()[0]
	return [2]*site{leader, other}
}

func (s *site) settingsUser() *account.User {
	return account.New(account.Config{Directory: s.cfg.Directory, Logger: s.log}, s.alice, s.account())
}

// saveForm checks the status of the response to a form, and returns its page.
func (s *site) saveForm(path string, form url.Values, status int) string {
	s.t.Helper()
	w := s.do(path, form)
	if w.Code != status {
		s.t.Errorf("%s: status %d, want %d", path, w.Code, status)
	}
	return w.Body.String()
}

// pipedLeader implements Nodes for a leader in this process.
type pipedLeader struct {
	remoteLeader
	server *Server
}

func (l pipedLeader) Dial(context.Context, covey.NodeID) (net.Conn, error) {
	near, far := net.Pipe()
	go l.server.Accept(far)
	return near, nil
}

// directShares implements Sharing and CalendarSharing without an audit log.
type directShares struct{ dir *directory.Service }

func (d directShares) id(ctx context.Context, address string) covey.AccountID {
	addr, _ := covey.ParseAddress(address)
	c, _ := d.dir.Credentials(ctx, addr) // the directory rejects the zero ID
	return c.ID
}

func (d directShares) ShareOwnMailbox(ctx context.Context, owner directory.Account, _ netip.Addr, delegate string, r directory.Rights) error {
	return d.dir.SetShare(ctx, directory.Share{Owner: owner.ID, Delegate: d.id(ctx, delegate), Rights: r})
}

func (d directShares) UnshareOwnMailbox(ctx context.Context, owner directory.Account, _ netip.Addr, delegate string) error {
	return d.dir.RemoveShare(ctx, owner.ID, d.id(ctx, delegate))
}

func (d directShares) ShareCalendar(ctx context.Context, _ directory.Account, _ netip.Addr, share directory.CalendarShare) error {
	return directory.CalendarsOf(d.dir).SetShare(ctx, share)
}

func (d directShares) UnshareCalendar(ctx context.Context, _ directory.Account, _ netip.Addr, share directory.CalendarShare) error {
	return directory.CalendarsOf(d.dir).RemoveShare(ctx, share)
}

func TestOpenFormDoesNotRestoreAccess(t *testing.T) {
	t.Parallel()
	s := twoSessions(t)
	for _, c := range []struct{ path, page, edit, revoke string }{
		{"/settings/sharing", "?edit=bob@example.org", "send=1", "do=remove&delegate=bob@example.org"},
		{"/settings/forwarding", "", "copy=", "to="},
	} {
		form := s[0].fillIn(c.path+c.page, c.edit)
		for range 2 { // a retry is no conflict
			s[0].saveForm(c.path, form, http.StatusSeeOther)
		}
		s[1].saveForm(c.path, s[1].fillIn(c.path, c.revoke), http.StatusSeeOther)
		s[0].saveForm(c.path, form, http.StatusConflict)
		s[0].shows(c.path, "-bob@example.org")
	}
}

// A replica that is behind may not have what another session has just granted.
func TestRevokingNeedsCurrentDirectory(t *testing.T) {
	t.Parallel()
	dir, proposer := directorytest.Open(t)
	s := newSiteIn(t, dir, mailboxtest.New(t, directorytest.Shards), nil)
	s.cfg.Sharing, s.cfg.CalendarSharing = directShares{dir}, directShares{dir}
	proposer.Fail(covey.Errorf(covey.Unavailable, "no leader"))
	form := url.Values{"do": {"remove"}, "delegate": {"bob@example.org"}, "name": {"Pixel"}, "end": {"1:2:"}}
	for _, path := range []string{"/settings/sharing", "/settings/calendars/sharing", "/settings/password"} {
		s.saveForm(path, form, http.StatusServiceUnavailable)
	}
}

func TestCorrectedFormKeepsOtherChanges(t *testing.T) {
	t.Parallel()
	const path = "/settings/mail"
	s := twoSessions(t)
	form := s[0].fillIn(path, "name=Al&zone=Nowhere&html:signature=<i>Old</i>")
	s[1].saveForm(path, s[1].fillIn(path, "html:signature=<b>Old</b>"), http.StatusSeeOther)
	form = settingsValues(s[0].saveForm(path, form, http.StatusBadRequest))
	s[1].saveForm("/show", url.Values{"show": {"pane"}}, http.StatusSeeOther)
	form.Set("zone", "UTC")
	form.Set("html:signature", "<i>Old</i>") // the editor posts it even if it is unchanged
	s[0].saveForm(path, form, http.StatusSeeOther)
	settingChange{input: "name=Al&zone=UTC&pane=1"}.verify(s[0], path)
	settingChange{shows: "<b>Old</b>"}.verify(s[0], path)
}

func TestVacationFormKeepsOtherChanges(t *testing.T) {
	t.Parallel()
	const path = "/settings/vacation"
	s := twoSessions(t)
	s[0].saveForm(path, s[0].fillIn(path, "on=1&first=2090-01-02&zone=Asia/Tokyo"), http.StatusSeeOther)
	form := s[0].fillIn(path, "subject=Away&first=2090-01-02&zone=Asia/Tokyo") // a script shows the day in that zone
	s[1].saveForm(path, s[1].fillIn(path, "first=2090-03-04"), http.StatusSeeOther)
	s[1].saveForm(path+"/off", url.Values{}, http.StatusSeeOther)
	s[0].saveForm(path, form, http.StatusSeeOther)
	settingChange{input: "on=&subject=Away&first=2090-03-04"}.verify(s[0], path)
}

// An administrator's command does not wait for the lock on a user's forms.
func TestVacationUpdateIsRetried(t *testing.T) {
	t.Parallel()
	user := newSite(t).settingsUser()
	interfere := sync.OnceValue(func() error { return user.SetVacation(t.Context(), rules.Vacation{Text: "Gone"}) })
	err := user.UpdateVacation(t.Context(), func(v *rules.Vacation) error {
		v.Subject = "Away"
		return interfere()
	})
	if got := user.LocalVacation(); err != nil || got.Subject != "Away" || got.Text != "Gone" {
		t.Errorf("got %+v, %v; want both changes", got, err)
	}
}

func TestProfileDropsInvisibleCharacters(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.saveForm("/settings", url.Values{"name": {"\ufeffJo\u00a0Doe\u200b"}}, http.StatusSeeOther)
	settingChange{input: "name=Jo+Doe"}.verify(s, "/settings")
}
