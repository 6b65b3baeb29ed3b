package webmail

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/service/mailquery"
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

	Baseline              baseline
	ShownFirst, ShownLast string // Begin and End when the form was opened, in RFC 3339 format
}

// applyEdits copies the values that the user edited from posted to stored.
func (page *vacationPage) applyEdits(stored *rules.Vacation, posted rules.Vacation, zone *time.Location) {
	applyEdit(page.Baseline, "on", &stored.On, posted.On)
	applyEdit(page.Baseline, "subject", &stored.Subject, posted.Subject)
	applyEdit(page.Baseline, "text", &stored.Text, posted.Text)
	if page.Baseline == "" || page.First != shownDay(page.ShownFirst, zone) {
		stored.From = posted.From
	}
	if page.Baseline == "" || page.Last != shownDay(page.ShownLast, zone) {
		stored.Until = posted.Until
	}
}

// shownDay returns the date that a browser showed for a time. A baseline cannot hold it, because the
// browser's zone is unknown until the form is posted.
func shownDay(at string, zone *time.Location) string {
	t, err := time.Parse(time.RFC3339, at)
	if err != nil {
		return ""
	}
	return t.In(zone).Format(time.DateOnly)
}

var errVacationOver = errors.New("the last day is in the past")

func (v settingsHandler) showVacation() error {
	reply, err := v.user().Vacation(v.r.Context())
	if err != nil {
		return err
	}
	page := vacationPage{On: reply.On, Subject: reply.Subject, Text: reply.Text}
	page.Baseline = fieldBaseline("on", reply.On) +
		fieldBaseline("subject", reply.Subject) +
		fieldBaseline("text", textclean.Lines(reply.Text))
	zone := v.zone()
	if !reply.From.IsZero() {
		page.Begin, page.First = reply.From, reply.From.In(zone).Format(time.DateOnly)
		page.ShownFirst = page.Begin.Format(time.RFC3339)
	}
	if !reply.Until.IsZero() {
		page.End = reply.Until.Add(-time.Second)
		page.Last = page.End.In(zone).Format(time.DateOnly)
		page.ShownLast = page.End.Format(time.RFC3339)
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
		Baseline: postedBaseline(form), ShownFirst: form.Get("shown-first"), ShownLast: form.Get("shown-last"),
	}
	reply := rules.Vacation{On: page.On, Subject: page.Subject, Text: page.Text}
	zone := v.zone()
	var first, last bool
	reply.From, first = mailquery.ParseDay(page.First, zone)
	reply.Until, last = mailquery.ParseDay(page.Last, zone)
	if last {
		reply.Until = reply.Until.AddDate(0, 0, 1) // the last day is included
	}
	if page.First != "" && !first || page.Last != "" && !last {
		page.Problem = v.lang.T("Enter dates in the format 2024-12-31.")
		return v.vacationForm(page)
	}
	var merged rules.Vacation
	err := v.user().UpdateVacation(v.r.Context(), func(stored *rules.Vacation) error {
		page.applyEdits(stored, reply, zone)
		merged = *stored
		if merged.On && !merged.Until.IsZero() && !merged.Until.After(v.s.cfg.Now()) {
			return errVacationOver
		}
		return nil
	})
	switch {
	case errors.Is(err, errVacationOver):
		page.Problem = v.lang.T("The last day is in the past.")
		return v.vacationForm(page)
	case errors.As(merged.Check(), new(covey.Bound)):
		page.Problem = v.lang.Error(err, "")
		return v.vacationForm(page)
	case err != nil:
		return err
	case merged.On:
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
		err = v.user().UpdateVacation(v.r.Context(), func(stored *rules.Vacation) error {
			stored.On = false
			return nil
		})
	}
	if err != nil {
		return err
	}
	v.flash(notice{Text: v.lang.T("The vacation reply is off.")})
	v.redirect(webui.LocalPath(v.r.PostForm.Get("return")))
	return nil
}
