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
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/logon/history"
)

// maxLoginRows is how many log-ins of a kind a page has.
const maxLoginRows = 50

// A loginsPage shows where the account is logged in, and was.
type loginsPage struct {
	Open, Past, Failed []login
	Silent             bool // some nodes did not tell
}

// A login is a session, or log-ins or failures of one kind from one place.
type login struct {
	What        string // the browser, or the protocol
	By          string // name of the app password
	From        string
	First, Last time.Time
	Times       int
	Reason      string
	Here        bool   // it is this browser
	End         string // names the session for endSessions
}

func (v securityHandler) showLogins() error {
	page, err := v.browserSessions()
	if err != nil {
		return err
	}
	nodes, silent := v.s.cfg.Logins.Logins(v.r.Context(), v.account.ID)
	page.Silent = silent > 0
	past, failed := make(map[login]login), make(map[login]login)
	browsers := slices.Clone(page.Open)
	for node, known := range nodes {
		for i := range known.Open {
			one := loginOf(&known.Open[i])
			if n := known.Open[i].Session; n != 0 { // an earlier program does not end single ones
				one.End = node.String() + " " + strconv.FormatUint(n, 10)
			}
			page.Open = append(page.Open, one)
		}
		mergeLogins(past, known.Past)
		mergeLogins(failed, known.Failed)
	}
	for _, one := range browsers { // what is open is not in the past, though its log-in is
		kind := login{What: protocolName(Service), From: one.From}
		if was, ok := past[kind]; ok {
			if was.Times--; was.Times > 0 {
				past[kind] = was
			} else {
				delete(past, kind)
			}
		}
	}
	for to, all := range map[*[]login]map[login]login{&page.Past: past, &page.Failed: failed} {
		for _, one := range all {
			*to = append(*to, one)
		}
	}
	for _, list := range []*[]login{&page.Open, &page.Past, &page.Failed} {
		slices.SortFunc(*list, func(a, b login) int {
			return cmp.Or(compareBool(b.Here, a.Here), b.Last.Compare(a.Last), b.First.Compare(a.First), cmp.Compare(a.What+a.From, b.What+b.From))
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

// mergeLogins adds what one node tells to what others did of the same kind and place.
func mergeLogins(all map[login]login, list []history.Logon) {
	for i := range list {
		one := loginOf(&list[i])
		kind := login{What: one.What, By: one.By, From: one.From, Reason: one.Reason}
		if have, ok := all[kind]; ok {
			one.Times += have.Times
			if have.First.Before(one.First) {
				one.First = have.First
			}
			if have.Last.After(one.Last) {
				one.Last = have.Last
			}
		}
		all[kind] = one
	}
}

func loginOf(l *history.Logon) login {
	one := login{What: protocolName(l.Protocol), By: l.AppPassword, From: remoteName(l.Remote), First: l.First, Last: l.Last, Times: l.Times, Reason: l.Reason}
	if strings.HasPrefix(one.Reason, "wrong") && !strings.HasSuffix(one.Reason, "code") {
		one.Reason = "wrong password"
	}
	return one
}

// remoteName returns what a page has of an address.
func remoteName(a netip.Addr) string {
	if !a.IsValid() {
		return "the server itself"
	}
	return a.String()
}

// browserSessions returns the sessions that are open in browsers.
func (v securityHandler) browserSessions() (page loginsPage, err error) {
	sessions, err := v.session.List(v.r.Context())
	for _, s := range sessions {
		one := login{What: browserName(s.UserAgent), From: remoteName(s.Remote), First: s.Started, Last: s.Renewed, Times: 1, End: s.Key}
		if one.Here = s.Key == v.session.Key(); one.Here {
			one.Last, one.End = v.s.cfg.Now(), ""
		}
		page.Open = append(page.Open, one)
	}
	return page, err
}

// browserName makes a few words of what a browser calls itself.
func browserName(agent string) string {
	pick := func(names ...string) string {
		for i := 0; i < len(names); i += 2 {
			if strings.Contains(agent, names[i]) {
				return names[i+1]
			}
		}
		return ""
	}
	// Most call themselves by others' names too, so that the order matters.
	name := pick("Edg", "Edge", "OPR/", "Opera", "Firefox/", "Firefox", "FxiOS", "Firefox", "Chrom", "Chrome", "CriOS", "Chrome", "Safari/", "Safari")
	system := pick("Windows", "Windows", "Android", "Android", "iPhone", "iPhone", "iPad", "iPad", "Mac OS", "macOS", "CrOS", "ChromeOS", "Linux", "Linux")
	switch {
	case name == "":
		return cmp.Or(textclean.Line(agent, 40), "Browser")
	case system == "":
		return name
	}
	return name + " on " + system
}

// endSessions ends a session, or all but this one.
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
		return v.saved("All other sessions have ended. Mail programs that know a password log in again.")
	}
	id, number, program := strings.Cut(session, " ")
	if !program {
		if err := v.session.Revoke(ctx, session); err != nil {
			return err
		}
		return v.saved("That session has ended.")
	}
	node, err := covey.ParseNodeID(id)
	n, nerr := strconv.ParseUint(number, 10, 64)
	if err != nil || nerr != nil {
		return covey.Errorf(covey.Invalid, "session %.50q", session)
	}
	if err := v.s.cfg.Logins.EndSession(ctx, node, v.account.ID, n); err != nil && !errors.Is(err, covey.NotFound) {
		return err
	}
	return v.saved("That session has ended. The program may log in again: to keep it out, change the password that it has.")
}
