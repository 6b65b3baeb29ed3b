package webmail

import (
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// A vacationPage is the form of the vacation reply.
type vacationPage struct {
	On            bool
	First, Last   string    // days such as 2025-12-31; empty: no such bound
	Begin, End    time.Time // moments of those days, for a script that knows the reader's time zone; zero: they were just typed
	Subject, Text string
	Problem       string

	MostSubject, MostText int
}

// showVacation shows the vacation reply.
func (v settingsHandler) showVacation() error {
	r, err := v.mail.Record(v.r.Context(), storage.FilterRecord, rules.VacationKey)
	if err != nil && !errors.Is(err, covey.NotFound) {
		return err
	}
	var is rules.Vacation
	if err == nil {
		if is, err = rules.DecodeVacation(r.Value); err != nil {
			return err
		}
	}
	page := vacationPage{On: is.On, Subject: is.Subject, Text: is.Text}
	zone := v.renderer().zone
	if !is.From.IsZero() {
		page.Begin, page.First = is.From, is.From.In(zone).Format(time.DateOnly)
	}
	if !is.Until.IsZero() {
		page.End = is.Until.Add(-time.Second)
		page.Last = page.End.In(zone).Format(time.DateOnly)
	}
	return v.vacationForm(page)
}

func (v settingsHandler) vacationForm(page vacationPage) error {
	page.MostSubject, page.MostText = rules.MaxReplySubject, rules.MaxReplyText
	status := http.StatusOK
	if page.Problem != "" {
		status = http.StatusBadRequest
	}
	return v.renderSettings(status, "vacation", page)
}

// saveVacation stores the vacation reply. Who had one before gets the next a week after it.
func (v settingsHandler) saveVacation() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if err := v.upgradedTo(directory.LevelFilters); err != nil {
		return err
	}
	form := v.r.PostForm
	page := vacationPage{
		On: form.Get("on") != "", First: strings.TrimSpace(form.Get("first")), Last: strings.TrimSpace(form.Get("last")),
		Subject: textclean.Line(form.Get("subject"), maxSubject), Text: textclean.Lines(form.Get("text")),
	}
	is := rules.Vacation{On: page.On, Subject: page.Subject, Text: page.Text}
	zone := v.zone(form.Get("zone"))
	var first, last bool
	is.From, first = parseDay(page.First, zone)
	is.Until, last = parseDay(page.Last, zone)
	if last {
		is.Until = is.Until.AddDate(0, 0, 1) // until the end of that day
	}
	if page.First != "" && !first || page.Last != "" && !last {
		page.Problem = "A day is written as 2024-12-31."
		return v.vacationForm(page)
	}
	if is.On && last && !is.Until.After(v.s.cfg.Now()) {
		page.Problem = "The last day is over."
		return v.vacationForm(page)
	}
	b, err := is.Encode()
	var bound covey.Bound
	if errors.As(err, &bound) {
		page.Problem = covey.BoundOf(err, "") + "."
		return v.vacationForm(page)
	} else if err != nil {
		return err
	}
	change := storage.RecordChange{Kind: storage.FilterRecord, Key: rules.VacationKey, Value: b}
	if !is.On && is.Subject == "" && strings.TrimSpace(is.Text) == "" {
		change.Op, change.Value = storage.DropRecord, nil
	}
	if err := v.mail.PutRecords(v.r.Context(), change); err != nil {
		return err
	}
	if is.On {
		return v.saved("The vacation reply is on.")
	}
	return v.saved("The vacation reply is off.")
}
