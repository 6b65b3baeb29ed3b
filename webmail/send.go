package webmail

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/virus"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/submission"
)

// newSubmission returns the service that saves and sends messages for a Server.
func (s *Server) newSubmission() *submission.Service {
	c := &s.cfg
	return submission.New(s.baseCtx, submission.Config{
		Directory: c.Directory, Mailboxes: c.Mailboxes, Delivery: c.Delivery, Hostname: c.Hostname, Listener: Service,
		MaxMessageBytes: c.MaxMessageBytes, MaxRecipients: c.MaxRecipients, Zone: c.Zone, Now: c.Now, Logger: s.log,
	})
}

func (v *request) submission() *submission.Session {
	return v.s.submission.Session(submission.Client{
		Account: v.account, Remote: v.client.Remote.String(), Identity: v.user().Identity, Signatures: composeHandler{v}.signatureHTML,
		Undo: func() time.Duration { return time.Duration(v.preferences().Undo) * time.Second },
		Reserve: func(ctx context.Context, summary *message.Summary, encoded int) error {
			defer func(r *http.Request) { v.r = r }(v.r)
			v.r = v.r.WithContext(ctx) // sending continues after the browser disconnects
			return v.reserveMessage(summary, encoded)
		},
	})
}

type sendHandler struct{ *request }

func (v sendHandler) send() error {
	f, err := v.drafts().readComposeForm()
	if f == nil {
		return err
	}
	if err != nil {
		return v.drafts().showSaveError(f, err)
	}
	if v.needsConfirmation(f) {
		return v.askBeforeSending(f)
	}
	return v.sendForm(f)
}

// sendForm sends a message and shows the outcome.
func (v sendHandler) sendForm(f *composeForm) error {
	result, err := v.submission().Send(v.r.Context(), &f.Draft)
	if v.showUnsentReadOnly(f, err) {
		return nil
	}
	v.drafts().reportFork(f)
	return v.showOutcome(f, result, err)
}

// showOutcome responds with the result of Session.Send.
func (v sendHandler) showOutcome(f *composeForm, result submission.Result, err error) error {
	var unsent *submission.UnsentError
	var changed *submission.ChangedError
	switch {
	case errors.As(err, &unsent):
		v.flash(notice{Text: v.notSentText(unsent.Err), Problem: true})
		v.redirect(f.editorURL(unsent.UID, ""))
		return nil
	case errors.As(err, &changed):
		text := v.lang.T("A different version of this message has already been sent. The version shown here has not been sent.")
		if changed.LostFiles {
			text += " " + v.lang.T("You will need to add the attachments again.")
		}
		return v.drafts().showUnsaved(f, userError{Status: http.StatusServiceUnavailable, Text: text})
	case err != nil:
		return v.drafts().showSaveError(f, err)
	}
	n := v.sentNotice(result, sentToText(v.lang, &f.Fields), f.SendAt)
	switch {
	case n.Sent == nil:
	case f.generated:
		n.Sent.Next = f.next
	case len(f.next) <= maxBackURL:
		n.Sent.Back, n.Sent.Inline = f.next, f.inline
	}
	v.flash(n)
	v.redirect(f.next)
	return nil
}

// An undoOffer is the Undo button in the notice about a sent message. It is stored in a cookie.
type undoOffer struct {
	Number  uint64
	ID      string
	Until   int64 // when the offer expires, in Unix seconds
	Seconds int   `json:"-"`          // time remaining
	Stays   bool  `json:",omitempty"` // keep the notice across pages, because the Scheduled page does not list the message

	// Next is set only for a message that Covey generated, such as an unsubscribe request. Undo
	// deletes such a message and redirects to this URL.
	Next string `json:",omitempty"`

	// Back is the page that the reopened draft returns to. If Inline is set, the draft reopens on it.
	Back   string `json:",omitempty"`
	Inline bool   `json:",omitempty"`
}

// maxBackURL limits undoOffer.Back, in bytes, so that the offer fits in the cookie.
const maxBackURL = 300

// maxUndoDelay returns the longest time that a message is held after Send. A message that is held
// for longer counts as scheduled.
func maxUndoDelay() time.Duration { return submission.UndoDelay(account.MaxUndoSeconds * time.Second) }

// sentNotice returns the notice for a sent message, given its sentToText, if known, and
// the time just chosen for it, if any.
func (v sendHandler) sentNotice(result submission.Result, sentTo string, scheduled time.Time) notice {
	n := notice{Text: cmp.Or(sentTo, v.lang.T("Your message was sent."))}
	if result.Held {
		n.Text, n.Problem = v.lang.T("Your outbound mail is on hold. External recipients will get this message only after your administrator releases it."), true
	}
	switch result.Copy {
	case submission.CopyInDrafts:
		n.Text += " " + v.lang.T("A copy is still in Drafts.")
	case submission.CopyDiscarded:
		n.Text += " " + v.lang.T("No copy was saved because your mailbox is full.")
	}
	p := result.Pending
	if p == nil {
		return n
	}
	now := v.s.cfg.Now()
	delay := p.At.Sub(now)
	period := min(delay, maxUndoDelay()) * 3 / 4 // the inverse of submission.UndoDelay
	n.Sent = &undoOffer{Number: p.Number, ID: p.ID, Until: now.Add(period + time.Second/2).Unix(), Stays: delay <= maxUndoDelay()}
	if scheduled.IsZero() && !n.Sent.Stays {
		scheduled = p.At.In(v.zone())
	}
	if !scheduled.IsZero() {
		day := v.lang.Date(scheduled, "date::{weekday}, {day} {month}")
		n.Text = v.lang.T("Your message will be sent on {date}, at {time}.", day, scheduled.Format("15:04"))
		if result.Held {
			n.Text = v.lang.T("Your message is scheduled, but your outbound mail is on hold. It will not be sent until your administrator releases it.")
		}
	}
	return n
}

// redirectSent handles a request for a draft that has since been sent, typically after the Back
// button or a double click. It shows the "message sent" notice again and redirects to next.
func (v sendHandler) redirectSent(id, next string) error {
	v.flash(v.sentNotice(v.submission().Status(v.r.Context(), id), "", time.Time{}))
	v.redirect(webui.LocalPath(next))
	return nil
}

func (v sendHandler) notSentText(err error) string {
	return v.lang.T("Not sent: {reason}", v.sendErrorText(err))
}

// sendErrorText explains why a message was not sent, in a form that can follow "Not sent: ".
func (v sendHandler) sendErrorText(err error) string {
	to := ""
	if r := (*submission.RecipientError)(nil); errors.As(err, &r) {
		to = r.To.String()
	}
	var limit *delivery.AllowanceError
	var infected *virus.Error
	var rule *mailrule.Rejection
	switch kind := covey.KindOf(err); {
	case errors.As(err, &rule) && to != "":
		return v.lang.T("why not sent::a mail rule does not allow sending to {address}: {reason}", to, rule.Text)
	case errors.As(err, &rule):
		return v.lang.T("why not sent::a mail rule rejected the message: {reason}", rule.Text)
	case errors.As(err, &limit) && limit.Domain != "":
		return v.lang.N(limit.Most, "why not sent::your domain can send to at most {n} recipient in other domains per hour. Try again later.",
			"your domain can send to at most {n} recipients in other domains per hour. Try again later.")
	case errors.As(err, &limit):
		return v.lang.N(int(limit.Most), "why not sent::you can send to at most {n} external recipient per hour. Try again later.",
			"you can send to at most {n} external recipients per hour. Try again later.")
	case errors.As(err, &infected):
		return v.lang.T("why not sent::the message contains a virus ({virus}). Remove the infected attachment and try again.", infected.Name)
	case errors.Is(err, virus.ErrScannerDown):
		return v.lang.T("why not sent::the virus scanner is unavailable. Your draft is saved; try again later.")
	case errors.Is(err, virus.ErrOverLimit):
		return v.lang.T("why not sent::the attachments are too large or complex for the virus scanner. Remove some, or ask your administrator.")
	case errors.Is(err, directory.ErrSendOnly) && to != "":
		return v.lang.T("why not sent::{address} does not accept mail.", to)
	case kind == covey.NotFound && to != "":
		return v.lang.T("why not sent::the address {address} does not exist.", to)
	case kind == covey.NotFound:
		return v.lang.T("why not sent::the draft was moved or deleted in another mail client.")
	case kind == covey.OverQuota && to != "":
		return v.lang.T("why not sent::the mailbox of {address} is full.", to)
	case errors.Is(err, delivery.ErrMembersOnly) && to != "":
		return v.lang.T("why not sent::only members can send to {address}.", to)
	case errors.Is(err, directory.ErrNamedSenders) && to != "":
		return v.lang.T("why not sent::only certain people can send to {address}.", to)
	case kind == covey.Denied && to != "":
		return v.lang.T("why not sent::this server does not send mail to external addresses such as {address}.", to)
	case kind == covey.Invalid, kind == covey.Denied, kind == covey.Limit, kind == covey.TooBig:
		if text, ok := errors.AsType[covey.Bound](err); ok && v.lang == nil {
			return strings.TrimSuffix(string(text), ".") + "." // English continues in lower case
		}
		return v.lang.Error(err, "why not sent::the message was rejected.")
	case kind == covey.DiskFull:
		return v.lang.T("why not sent::the server is out of disk space.")
	case kind.Temporary():
		return v.lang.T("why not sent::the server is temporarily unavailable. Try again; the message will not be sent twice.")
	}
	v.s.log.Warn("cannot send message", "account", v.account.Address.String(), "err", err)
	return v.lang.T("why not sent::something went wrong. The error has been logged.")
}
