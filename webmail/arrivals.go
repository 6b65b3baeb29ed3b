package webmail

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	maxArrivals        = 5    // messages described in one response
	maxArrivalsScanned = 1000 // the newest messages of the Inbox that are examined

	// arrivalSlack allows for the time between dating a message and storing it, and for clock
	// differences between nodes.
	arrivalSlack = 5 * time.Minute
)

// An arrivalCursor marks the state of the Inbox at one request for arrivals. The browser sends it
// back with the next.
type arrivalCursor struct {
	Box   covey.MailboxID `json:"box,string"`
	After covey.UID       `json:"after,string"`
	Since int64           `json:"since,string"` // Unix seconds
}

// arrivals is the response from which notify.js shows notifications.
type arrivals struct {
	Cursor   arrivalCursor `json:"cursor"`
	Count    int           `json:"count"`
	Messages []arrival     `json:"messages"` // the newest of them, oldest first
}

type arrival struct {
	ID      string `json:"id"` // stays the same if the message is moved out of the Inbox and back
	From    string `json:"from"`
	Subject string `json:"subject"`
	URL     string `json:"url"`
}

// arrivalsOf describes messages of the Inbox, which must have their summaries and prefixes.
func arrivalsOf(ctx context.Context, lang *i18n.Language, senders *senderCheck, view *mailbox.View, messages []storage.Message) []arrival {
	box := view.Mailbox()
	list := make([]arrival, len(messages))
	for i := range messages {
		m := &messages[i]
		r := rowOf(lang, m, &box)
		from := cmp.Or(r.Names, lang.T("(no name)"))
		if r.head != nil && senders.isSuspicious(ctx, m, r.head.From, func() bool { return hasListHeader(ctx, view, m) }) {
			from = lang.T("Suspicious sender: {address}", cmp.Or(bareAddress(r.head.From), lang.T("(no name)")))
		}
		list[i] = arrival{decimal(m.Body), from, cmp.Or(r.Subject, lang.T("(no subject)")), r.URL}
	}
	return list
}

// hasListHeader is like isListPost. It reports false if the message cannot be read.
func hasListHeader(ctx context.Context, view *mailbox.View, m *storage.Message) bool {
	sum, err := message.Decode(m.Summary)
	if err != nil {
		return false
	}
	o := openMessage{msg: *m, sum: sum, src: view.Source(ctx, m)}
	header, err := o.header()
	return err == nil && isListPost(header)
}

// listArrivals reports the unread messages that have arrived in the Inbox since the cursor in the
// request. Without a cursor it reports none. Old mail that is moved or imported into the Inbox also gets
// a new UID, so the date is checked too, except for mail that returns from being snoozed. Only that
// is reported to a browser that gets push notifications, which would otherwise show new mail twice.
func (v listHandler) listArrivals() error {
	v.wantsJSON = true
	after, err := v.uidParam("after")
	if err != nil {
		return err
	}
	since, err := strconv.ParseInt(cmp.Or(v.r.FormValue("since"), "0"), 10, 40)
	if err != nil {
		return covey.Errorf(covey.Invalid, "since: %w", err)
	}
	view, err := v.mail.Open(v.r.Context(), storage.Inbox)
	if err != nil {
		return err
	}
	defer view.Close()
	box := view.Mailbox()
	out := arrivals{Cursor: arrivalCursor{box.ID, view.LastUID(), v.s.cfg.Now().Unix()}}
	if v.r.FormValue("box") != decimal(box.ID) { // the Inbox has been created or replaced since
		after = 0
	}
	var found []storage.Located
	if since > 0 && after < view.LastUID() {
		first := max(after+1, view.UID(view.Len()-min(view.Len(), maxArrivalsScanned)+1))
		oldest := time.Unix(since, 0).Add(-arrivalSlack)
		pushed := v.s.cfg.Push.Reaches(v.mail, v.session.Key())
		err = view.Messages(v.r.Context(), storage.Query{UIDs: []storage.UIDRange{{First: first, Last: view.LastUID()}}, OmitPrefix: true}, func(m *storage.Message) error {
			isNew := m.Flags.System&(covey.Seen|covey.Deleted) == 0 && m.Date.After(oldest)
			if isNew && !pushed || isBackFromSnooze(m) {
				found = append(found, storage.Located{Mailbox: box.ID, UID: m.UID})
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	out.Count = len(found)
	var newest []storage.Message
	err = view.Summaries(v.r.Context(), found[max(0, len(found)-maxArrivals):], func(_ storage.Located, m *storage.Message) error {
		newest = append(newest, *m)
		return nil
	})
	if err != nil {
		return err
	}
	out.Messages = arrivalsOf(v.r.Context(), v.lang, senderCheckOf(v.request), view, newest)
	v.writeJSON(http.StatusOK, out)
	return nil
}
