package objectfile

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/vcard"
)

// split imports the objects in a file. The first one gets the given name, unless that is empty.
func (im *importer) split(ctx context.Context, f file, d description, name string) error {
	switch {
	case im.Into.Kind != 0 && im.Into.Kind != d.kind:
		return im.settle(f, "", errKind)
	case f.size > maxFileSize:
		return im.settle(f, "", errFileSize)
	case d.kind == collection.Calendar:
		return im.splitCalendar(ctx, f, d, name)
	case f.size == 0 && d.Name != "" && name == "": // an exported empty address book
		return im.settle(f, "", im.open(ctx, d))
	}
	return im.splitCards(ctx, f, d, name)
}

func (im *importer) splitCalendar(ctx context.Context, f file, d description, name string) error {
	if err := im.Reserve(f.size + ical.SplitMemory(int(f.size))); err != nil {
		return err
	}
	var cal *ical.File
	data, err := f.read(maxFileSize)
	if err == nil {
		cal, err = ical.Split(data)
	}
	if err != nil {
		im.report.omit(f.path, "", err)
		return nil
	}
	if d.Name == "" {
		d.Properties = collection.Properties{Title: strings.Clone(cal.Name), Description: cal.Description, Color: cal.Color, TimeZone: cal.TimeZone()}
	}
	if err := im.open(ctx, d); err != nil {
		return im.settle(f, "", err)
	}
	for item := range cal.Objects() {
		o := calendarObject(item.Info, item.Data)
		o.name = name
		if err = im.settle(f, o.title, im.add(ctx, d, o)); err != nil {
			break
		}
	}
	for _, p := range cal.Problems {
		im.report.omit(fmt.Sprintf("%s:%d", f.path, p.Line), p.Title, covey.Bound(p.Cause))
	}
	im.report.Failed += cal.MoreProblems
	return err
}

func (im *importer) splitCards(ctx context.Context, f file, d description, name string) error {
	if err := im.Reserve(objectMemory(f.size)); err != nil {
		return err
	}
	r, err := f.open()
	if err != nil {
		im.report.omit(f.path, "", err)
		return nil
	}
	defer r.Close()
	var fatal error
	report, err := vcard.Split(r, func(item vcard.Item) error {
		o := contactObject(item.Info, item.Data)
		o.name = name
		fatal = im.settle(f, o.title, im.add(ctx, d, o))
		return fatal
	})
	if err != nil && fatal == nil {
		im.report.omit(f.path, "", err)
	}
	im.report.addCardProblems(f.path, report)
	return fatal
}

func (r *Report) addCardProblems(file string, cards vcard.Report) {
	fields := func(list ...string) error {
		return covey.Boundf("these fields were not imported: %s", strings.Join(list, ", "))
	}
	for _, p := range cards.Problems {
		switch p.Cause {
		case vcard.LineOmitted:
			r.omit(file, p.Card, fields(p.Detail))
		case vcard.CardCutOff:
			r.omit(file, p.Card, covey.Bound("the file ends in the middle of this entry"))
		default:
			r.omit(file, p.Card, covey.Bound(p.Detail))
		}
	}
	if len(cards.OmittedColumns) > 0 {
		r.omit(file, "", fields(cards.OmittedColumns...))
	}
	if cards.StrayLines > 0 {
		r.omit(file, "", covey.Boundf("lines outside any vCard: %d", cards.StrayLines))
	}
	r.Failed += cards.MoreProblems
	r.AssumedCharset = cmp.Or(r.AssumedCharset, cards.AssumedCharset)
}
