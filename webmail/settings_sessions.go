package webmail

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/logon/history"
)

// maxLoginRows limits the rows in each list on the sessions page.
const maxLoginRows = 50

// A loginsPage is the data for the page of active sessions and login history.
type loginsPage struct {
	Open, Past, Failed []login
	Incomplete         bool // some nodes did not respond
}

// A login is an active session, or a group of similar logins or failures from one IP address.
type login struct {
	Client      string     // the browser or protocol
	AppPassword string     // the name of the app password, if one was used
	Delegate    string     // who logged in, if it was not the owner
	Mailbox     string     // the shared mailbox that the owner opened, if any
	From        netip.Addr // zero for a Unix socket
	First, Last time.Time
	Times       int
	Reason      string
	Current     bool   // it is the current session
	Session     string // identifies the session for endSessions; empty if it cannot be ended
}

func (v securityHandler) showLogins() error {
	page, err := v.browserSessions()
	if err != nil {
		return err
	}
	nodes, unreachable := v.s.cfg.Logins.Logins(v.r.Context(), v.account.ID)
	page.Incomplete = unreachable > 0
	past, failed := make(map[login]login), make(map[login]login)
	browsers := slices.Clone(page.Open)
	for node, logons := range nodes {
		for i := range logons.Open {
			row := loginOf(v.lang, &logons.Open[i])
			if n := logons.Open[i].Session; n != 0 { // older versions cannot end a single session
				row.Session = node.String() + " " + strconv.FormatUint(n, 10)
			}
			page.Open = append(page.Open, row)
		}
		mergeLogins(v.lang, past, logons.Past)
		mergeLogins(v.lang, failed, logons.Failed)
	}
	for _, row := range browsers { // do not list the login of an active session as a past one
		kind := login{Client: protocolName(v.lang, Service), Delegate: row.Delegate, From: row.From}
		if group, ok := past[kind]; ok {
			if group.Times--; group.Times > 0 {
				past[kind] = group
			} else {
				delete(past, kind)
			}
		}
	}
	for to, all := range map[*[]login]map[login]login{&page.Past: past, &page.Failed: failed} {
		for _, row := range all {
			*to = append(*to, row)
		}
	}
	for _, list := range []*[]login{&page.Open, &page.Past, &page.Failed} {
		slices.SortFunc(*list, func(a, b login) int {
			return cmp.Or(compareBool(b.Current, a.Current), b.Last.Compare(a.Last), b.First.Compare(a.First), cmp.Compare(a.Client, b.Client), a.From.Compare(b.From))
		})
		*list = (*list)[:min(len(*list), maxLoginRows)]
	}
	return v.showSettings("settings-sessions", page)
}

func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// mergeLogins adds one node's history to the map, combining similar entries from one IP address.
func mergeLogins(lang *i18n.Language, all map[login]login, list []history.Logon) {
	for i := range list {
		row := loginOf(lang, &list[i])
		kind := login{Client: row.Client, AppPassword: row.AppPassword, Delegate: row.Delegate, Mailbox: row.Mailbox, From: row.From, Reason: row.Reason}
		if prev, ok := all[kind]; ok {
			row.Times += prev.Times
			if prev.First.Before(row.First) {
				row.First = prev.First
			}
			if prev.Last.After(row.Last) {
				row.Last = prev.Last
			}
		}
		all[kind] = row
	}
}

func loginOf(lang *i18n.Language, l *history.Logon) login {
	return login{
		Client: protocolName(lang, l.Protocol), AppPassword: l.AppPassword, Delegate: l.Delegate, Mailbox: l.Mailbox,
		From: l.Remote, First: l.First, Last: l.Last, Times: l.Times, Reason: loginFailure(lang, l.Reason),
	}
}

// Label names the session for a screen reader.
func (l login) Label() string {
	if l.Delegate == "" {
		return l.Client
	}
	return l.Delegate + ", " + l.Client
}

// browserSessions returns a page that lists the account's browser sessions.
func (v securityHandler) browserSessions() (page loginsPage, err error) {
	sessions, err := v.session.List(v.r.Context())
	for _, s := range sessions {
		row := login{Client: browserName(v.lang, s.UserAgent), From: s.Remote, First: s.Started, Last: s.Renewed, Times: 1, Session: s.Key}
		if !s.Delegate.IsZero() {
			row.Delegate = s.Delegate.String()
		}
		if row.Current = s.Key == v.session.Key(); row.Current {
			row.Last, row.Session = v.s.cfg.Now(), ""
		}
		page.Open = append(page.Open, row)
	}
	return page, err
}

// browserName shortens a User-Agent to a name such as "Firefox on Linux".
func browserName(lang *i18n.Language, agent string) string {
	pick := func(names ...string) string {
		for i := 0; i < len(names); i += 2 {
			if strings.Contains(agent, names[i]) {
				return names[i+1]
			}
		}
		return ""
	}
	// The order matters, because most User-Agent strings also name other browsers.
	name := pick("Edg", "Edge", "OPR/", "Opera", "Firefox/", "Firefox", "FxiOS", "Firefox", "Chrom", "Chrome", "CriOS", "Chrome", "Safari/", "Safari")
	system := pick("Windows", "Windows", "Android", "Android", "iPhone", "iPhone", "iPad", "iPad", "Mac OS", "macOS", "CrOS", "ChromeOS", "Linux", "Linux")
	switch {
	case name == "":
		return cmp.Or(textclean.Line(agent, 40), lang.T("Browser"))
	case system == "":
		return name
	}
	return lang.T("{browser} on {system}", name, system)
}

// endSessions ends one session, or all except the current one.
func (v securityHandler) endSessions() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	session, ctx := v.r.PostForm.Get("session"), v.r.Context()
	if session == "others" {
		if err := v.session.Reset(v.w, v.r); err != nil {
			return err
		}
		if err := v.s.cfg.Directory.EndLogons(ctx, v.account.Address); err != nil {
			return err
		}
		return v.saved(v.lang.T("All other sessions have been logged out. Mail clients with a saved password will log in again."))
	}
	id, number, isMailClient := strings.Cut(session, " ")
	if !isMailClient {
		if err := v.session.Revoke(ctx, session); err != nil {
			return err
		}
		return v.saved(v.lang.T("The session has been logged out."))
	}
	node, err := covey.ParseNodeID(id)
	n, nerr := strconv.ParseUint(number, 10, 64)
	if err != nil || nerr != nil {
		return covey.Errorf(covey.Invalid, "invalid session %.50q", session)
	}
	if err := v.s.cfg.Logins.EndSession(ctx, node, v.account.ID, n); err != nil && !errors.Is(err, covey.NotFound) {
		return err
	}
	return v.saved(v.lang.T("The session has been logged out. To stop that mail client from logging in again, change or revoke the password it uses."))
}
