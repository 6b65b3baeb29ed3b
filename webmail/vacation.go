package webmail

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/submission"
)

// A vacationPage is the data for the vacation reply form.
type vacationPage struct {
	On                  bool
	First, Last         string    // dates such as 2025-12-31; empty if open-ended
	Begin, End          time.Time // the same dates as times, for JavaScript to convert to the browser's zone; zero after a validation error
	Subject, Text       string
	Problem             string
	MaxSubject, MaxText int
}

func (v settingsHandler) showVacation() error {
	reply, err := v.user().Vacation(v.r.Context())
	if err != nil {
		return err
	}
	page := vacationPage{On: reply.On, Subject: reply.Subject, Text: reply.Text}
	zone := v.renderer().zone
	if !reply.From.IsZero() {
		page.Begin, page.First = reply.From, reply.From.In(zone).Format(time.DateOnly)
	}
	if !reply.Until.IsZero() {
		page.End = reply.Until.Add(-time.Second)
		page.Last = page.End.In(zone).Format(time.DateOnly)
	}
	return v.vacationForm(page)
}

func (v settingsHandler) vacationForm(page vacationPage) error {
	page.MaxSubject, page.MaxText = rules.MaxReplySubject, rules.MaxReplyText
	status := http.StatusOK
	if page.Problem != "" {
		status = http.StatusBadRequest
	}
	return v.renderSettings(status, "vacation", page)
}

func (v settingsHandler) saveVacation() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	page := vacationPage{
		On: form.Get("on") != "", First: strings.TrimSpace(form.Get("first")), Last: strings.TrimSpace(form.Get("last")),
		Subject: textclean.Line(form.Get("subject"), submission.MaxSubject), Text: textclean.Lines(form.Get("text")),
	}
	reply := rules.Vacation{On: page.On, Subject: page.Subject, Text: page.Text}
	zone := v.zone(form.Get("zone"))
	var first, last bool
	reply.From, first = parseDay(page.First, zone)
	reply.Until, last = parseDay(page.Last, zone)
	if last {
		reply.Until = reply.Until.AddDate(0, 0, 1) // the last day is included
	}
	if page.First != "" && !first || page.Last != "" && !last {
		page.Problem = v.lang.T("Enter dates in the format 2024-12-31.")
		return v.vacationForm(page)
	}
	if reply.On && last && !reply.Until.After(v.s.cfg.Now()) {
		page.Problem = v.lang.T("The last day is in the past.")
		return v.vacationForm(page)
	}
	if _, err := reply.Encode(); errors.As(err, new(covey.Bound)) {
		page.Problem = v.lang.Error(err, "")
		return v.vacationForm(page)
	}
	if err := v.user().SetVacation(v.r.Context(), reply); err != nil {
		return err
	}
	if reply.On {
		return v.saved(v.lang.T("The vacation reply is on."))
	}
	return v.saved(v.lang.T("The vacation reply is off."))
}

// A vacationBanner is the reminder that pages show while the vacation reply is being sent.
type vacationBanner struct {
	End    time.Time // the last second of the vacation; zero if it has no end
	Return string    // URL of the page to show after the reply is turned off
}

// vacationBanner returns nil if mail that arrives now gets no vacation reply.
func (v settingsHandler) vacationBanner() *vacationBanner {
	reply := v.user().LocalVacation()
	if !reply.On || !reply.Away(v.s.cfg.Now()) {
		return nil
	}
	b := &vacationBanner{Return: "/"}
	if v.r.Method == http.MethodGet {
		b.Return = v.r.URL.RequestURI()
	}
	if !reply.Until.IsZero() {
		b.End = reply.Until.Add(-time.Second)
	}
	return b
}

// endVacation turns the vacation reply off, and keeps its text and dates.
func (v settingsHandler) endVacation() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	reply, err := v.user().Vacation(v.r.Context())
	if err == nil && reply.On {
		reply.On = false
		err = v.user().SetVacation(v.r.Context(), reply)
	}
	if err != nil {
		return err
	}
	v.flash(notice{Text: v.lang.T("The vacation reply is off.")})
	v.redirect(webui.LocalPath(v.r.PostForm.Get("return")))
	return nil
}
