package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/service/push"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
)

// maxPushText limits a notification's title and its body, in bytes.
const maxPushText = 300

// pushHandler serves the requests of push.js.
type pushHandler struct{ *request }

// pushState tells the browser whether and how to subscribe.
type pushState struct {
	Key        string `json:"key"` // empty if the server sends no push notifications
	Subscribed bool   `json:"subscribed"`
}

func (v pushHandler) showState() error {
	v.wantsJSON = true
	var state pushState
	if service := v.s.cfg.Push; service.Enabled() {
		key, err := service.PublicKey(v.r.Context())
		if err != nil {
			return err
		}
		_, err = push.Find(v.mail, v.session.Key())
		state = pushState{Key: key, Subscribed: err == nil}
	}
	v.writeJSON(http.StatusOK, state)
	return nil
}

// subscribe stores the session's subscription. The service worker does not know the user's choices, so
// with "renew" it can only replace the endpoint and keys of an existing one.
func (v pushHandler) subscribe() error {
	if err := v.begin(); err != nil {
		return err
	}
	f := v.r.PostForm
	d := push.Device{Session: v.session.Key(), Details: f.Get("details") != "", Language: browserLanguage(v.r).Tag()}
	if f.Has("renew") {
		var err error
		if d, err = push.Find(v.mail, d.Session); err != nil {
			return err
		}
	}
	d.Endpoint = f.Get("endpoint")
	d.P256DH = f.Get("p256dh")
	d.Auth = f.Get("auth")
	if err := push.Subscribe(v.r.Context(), v.mail, d); err != nil {
		return err
	}
	return v.showState()
}

func (v pushHandler) unsubscribe() error {
	v.wantsJSON = true
	if err := push.Unsubscribe(v.r.Context(), v.mail, v.session.Key()); err != nil {
		return err
	}
	return v.showState()
}

// sendTest sends a notification to this browser, and reports the response of its push service.
func (v pushHandler) sendTest() error {
	if err := v.begin(); err != nil {
		return err
	}
	d, err := push.Find(v.mail, v.session.Key())
	if errors.Is(err, covey.NotFound) {
		return userError{Status: http.StatusNotFound, Text: v.lang.T("This device is no longer subscribed. Turn notifications off and on again.")}
	} else if err != nil {
		return err
	}
	n := push.Notification{Title: v.s.renderer.brand.Get().Title(), Body: v.lang.T("This is a test notification."), URL: "/", Tag: "test", Icon: v.s.pushIcon()}
	r, err := v.s.cfg.Push.Test(v.r.Context(), v.account, d, n)
	if err != nil {
		return err
	}
	text := v.lang.T("The push service {host} did not accept the notification ({status}).", r.Host, r.Status)
	switch r.Result {
	case push.Sent:
		text = v.lang.T("The push service {host} accepted the notification ({status}). It should appear shortly.", r.Host, r.Status)
	case push.Gone:
		text += " " + v.lang.T("This device is no longer subscribed. Turn notifications off and on again.")
	case push.Unreachable:
		text = v.lang.T("The server could not reach the push service {host}. Contact your administrator.", r.Host)
	}
	v.writeJSON(http.StatusOK, map[string]string{"result": string(r.Result), "text": text})
	return nil
}

// begin parses the form of a request that needs push notifications to be enabled.
func (v pushHandler) begin() error {
	v.wantsJSON = true
	if !v.s.cfg.Push.Enabled() {
		return userError{Status: http.StatusConflict, Text: v.lang.T("This server does not send notifications while webmail is closed.")}
	}
	return v.parseForm()
}

// RunPush sends the notifications of Config.Push until ctx is done.
func (s *Server) RunPush(ctx context.Context) { s.cfg.Push.Run(ctx, s.composePush) }

func (s *Server) pushIcon() string {
	if b := s.renderer.brand.Get(); b.IconSize > 0 {
		return b.LogoURL
	}
	return s.renderer.assets.URL("icon-192.png")
}

// composePush implements push.Composer. It makes the checks of serveAccount.
func (s *Server) composePush(ctx context.Context, news push.News) (*push.Notification, error) {
	a := news.Account
	switch err := s.http.CheckSession(ctx, a, news.Device.Session); {
	case errors.Is(err, directory.ErrSuspended): // as an error, it would cancel the subscription
		return nil, nil
	case err != nil:
		return nil, err
	}
	mustEnroll, err := s.cfg.Logon.MustEnroll(ctx, a)
	if err != nil || mustEnroll {
		return nil, err
	}
	mail := s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)
	user := account.New(account.Config{Directory: s.cfg.Directory, Logger: s.log}, a, mail)
	lang, _ := i18n.Find(cmp.Or(user.Preferences().Translation, news.Device.Language))
	senders := &senderCheck{
		s: s, mail: mail, domain: a.Address.Domain, colleagues: !s.cfg.HideColleagues, ownMailbox: true,
		reserve: func(int64) error { return nil }, // there is no request to charge, and the contacts' index is in a bounded cache
	}
	messages, err := unreadArrivals(ctx, senders, lang, news.UIDs)
	if err != nil || len(messages) == 0 {
		return nil, err
	}
	count := len(messages) + news.More
	n := &push.Notification{Title: lang.N(count, "{n} new message", "{n} new messages"), URL: "/", Tag: "many", Icon: s.pushIcon()}
	if count == 1 {
		n.URL = messages[0].URL
		n.Tag = messages[0].ID
	}
	switch {
	case !news.Device.Details:
	case count == 1:
		n.Title = textclean.Line(messages[0].From, maxPushText)
		n.Body = textclean.Line(messages[0].Subject, maxPushText)
	default:
		n.Body = textclean.Line(senderList(messages), maxPushText)
	}
	return n, nil
}

// unreadArrivals describes those of the Inbox's messages that are still there and unread. It leaves out
// spam, which reaches the Inbox if filing is off.
func unreadArrivals(ctx context.Context, senders *senderCheck, lang *i18n.Language, uids []covey.UID) ([]arrival, error) {
	view, err := senders.mail.Open(ctx, storage.Inbox)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	query := storage.Query{Summary: true}
	for _, uid := range slices.Compact(slices.Sorted(slices.Values(uids))) {
		query.UIDs = append(query.UIDs, storage.UIDRange{First: uid, Last: uid})
	}
	var unread []storage.Message
	err = view.Messages(ctx, query, func(m *storage.Message) error {
		if m.Flags.System&(covey.Seen|covey.Deleted) == 0 && !inbound.ReadReport(m.Prefix).Decision.Spam {
			unread = append(unread, *m)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return arrivalsOf(ctx, lang, senders, view, unread), nil
}

func senderList(messages []arrival) string {
	var names []string
	for _, m := range messages {
		if !slices.Contains(names, m.From) {
			names = append(names, m.From)
		}
	}
	return strings.Join(names, ", ")
}
