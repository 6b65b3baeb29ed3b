package webmail

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// A filterPage is the data for the form that edits a filter.
type filterPage struct {
	Version uint64
	N       int // position, or 0 for a new filter
	Rule    rules.Rule
	Rows    []conditionRow // the conditions as typed, followed by some blank rows
	Forward string         // as typed
	New     string         // as typed: the folder to create and move to, instead of Rule.Folder
	Problem string
	Folders []folderChoice
	Parts   []partName
	How     []comparison
	MaxText int

	NoForwarding bool // the administrator has turned off forwarding
}

// A partName is the label for something that a condition can test.
type partName struct {
	Part rules.Part
	Name i18n.Text
}

var partNames = []partName{
	{rules.From, i18n.Text("filter field::From")},
	{rules.To, i18n.Text("filter field::To or Cc")},
	{rules.Subject, i18n.Text("filter field::Subject")},
	{rules.Body, i18n.Text("filter field::Body")},
	{rules.List, i18n.Text("filter field::Mailing list")},
	{rules.Header, i18n.Text("filter field::Header")},
	{rules.Larger, i18n.Text("filter field::Larger than")},
	{rules.Smaller, i18n.Text("filter field::Smaller than")},
	{rules.Attachment, i18n.Text("filter field::Has attachment")},
	{rules.NoAttachment, i18n.Text("filter field::Has no attachment")},
}

// A comparison is a way to test a part against a text.
type comparison struct {
	Value    string
	Name     i18n.Text
	sentence i18n.Text // describes a condition
	Is, Not  bool
}

var comparisons = []comparison{
	{"has", i18n.Text("filter comparison::contains"), i18n.Text("{field} contains “{text}”"), false, false},
	{"lacks", i18n.Text("filter comparison::does not contain"), i18n.Text("{field} does not contain “{text}”"), false, true},
	{"is", i18n.Text("filter comparison::is"), i18n.Text("{field} is “{text}”"), true, false},
	{"isnot", i18n.Text("filter comparison::is not"), i18n.Text("{field} is not “{text}”"), true, true},
}

// A conditionRow is a condition as the form shows it.
type conditionRow struct {
	Part    rules.Part
	Is, Not bool
	Header  string
	Text    string
}

func newConditionRow(c rules.Condition) conditionRow {
	row := conditionRow{Part: c.Part, Is: c.Is, Not: c.Not, Text: c.Text}
	switch c.Part {
	case rules.Header:
		row.Header, row.Text = c.Field()
	case rules.Larger, rules.Smaller:
		size, _ := c.Size()
		row.Text = exactSize(size)
	}
	return row
}

// exactSize formats a size without rounding, so that saving a filter again does not change it.
func exactSize(n int64) string {
	switch {
	case n > 0 && n%(1<<20) == 0:
		return strconv.FormatInt(n>>20, 10) + " MB"
	case n > 0 && n%(1<<10) == 0:
		return strconv.FormatInt(n>>10, 10) + " KB"
	}
	return strconv.FormatInt(n, 10) + " B"
}

func (row conditionRow) blank() bool {
	switch row.Part {
	case rules.Attachment, rules.NoAttachment:
		return false
	case rules.Header:
		return row.Text == "" && row.Header == ""
	}
	return row.Text == ""
}

// condition converts a row. It leaves the reporting of mistakes to rules.Set.Check.
func (row conditionRow) condition() rules.Condition {
	c := rules.Condition{Part: row.Part, Is: row.Is, Not: row.Not, Text: row.Text}
	switch row.Part {
	case rules.Header:
		c.Text = strings.TrimSuffix(row.Header, ":") + ":" + row.Text
		if name, _ := c.Field(); name != strings.TrimSuffix(row.Header, ":") {
			c.Text = "" // the name contains a colon
		}
	case rules.Larger, rules.Smaller:
		c.Is, c.Not, c.Text = false, false, ""
		if size, err := bytesize.ParseDecimal(row.Text); err == nil {
			c.Text = strconv.FormatInt(size, 10)
		}
	case rules.NoAttachment:
		c.Is, c.Not, c.Text = false, false, ""
	}
	return c
}

// filterFromMessage returns a new filter. If the request identifies a message, the filter is
// prefilled to match that message's mailing list or sender.
func (v filtersHandler) filterFromMessage() (r rules.Rule, err error) {
	uid, err := v.uidParam("uid")
	if err != nil || uid == 0 {
		return r, err
	}
	view, err := v.mail.Open(v.r.Context(), v.r.FormValue("folder"))
	if err != nil {
		return r, err
	}
	defer view.Close()
	q := storage.Query{UIDs: []storage.UIDRange{{First: uid, Last: uid}}, Summary: true, Heading: true}
	err = view.Messages(v.r.Context(), q, func(m *storage.Message) error {
		mail, err := account.FilterInput(m)
		if err != nil {
			return err
		}
		if _, id := rules.ListName(mail.Heading.ListID); id != "" {
			r.When = []rules.Condition{{Part: rules.List, Text: textclean.Line(id, rules.MaxText)}}
		} else if from := people(mail.Header.From); len(from) > 0 {
			r.When = []rules.Condition{{Part: rules.From, Text: textclean.Line(from[0].Address, rules.MaxText)}}
		}
		return nil
	})
	return r, err
}

func (v filtersHandler) filterForm(page filterPage) (err error) {
	if page.Folders, err = v.folderChoices(); err != nil {
		return err
	}
	page.Parts, page.How, page.MaxText, page.NoForwarding = partNames, comparisons, rules.MaxText, !v.s.cfg.Directory.UserForwarding()
	if !feature.BodyFilters.On(v.s.cfg.Directory.Level()) { // an earlier version could get the form, and would save "lacks" as "contains"
		page.Parts = slices.DeleteFunc(slices.Clone(partNames), func(p partName) bool { return p.Part == rules.Body })
		page.How = slices.DeleteFunc(slices.Clone(comparisons), func(c comparison) bool { return c.Not })
	}
	if page.Problem == "" {
		page.Forward = page.Rule.Forward.String()
		for _, c := range page.Rule.When {
			page.Rows = append(page.Rows, newConditionRow(c))
		}
	}
	for n := 0; len(page.Rows) < rules.MaxConditions && (n < 2 || len(page.Rows) < 3); n++ {
		page.Rows = append(page.Rows, conditionRow{})
	}
	status := http.StatusOK
	if page.Problem != "" {
		status = http.StatusBadRequest
	}
	return securityHandler(v).renderWithConfirmation(status, "filter", page)
}

// saveFilter stores the submitted filter at position n, or appends it if n is 0.
func (v filtersHandler) saveFilter(set rules.Set, version uint64, n int) error {
	page, err := v.parseFilter()
	if err != nil {
		return err
	}
	page.Version, page.N = version, n
	page.Problem, err = v.checkFilter(&page)
	r := page.Rule
	if err == nil && page.Problem == "" && page.New != "" {
		r.Folder, page.Problem, err = folderHandler(v).createDestination(page.New)
	}
	if err != nil {
		return err
	} else if page.Problem != "" {
		return v.filterForm(page)
	}
	if r.Folder == storage.Inbox {
		r.Folder = ""
	}
	if n == 0 {
		set = append(set, r)
	} else {
		set[n-1] = r
	}
	err = v.user().SetFilters(v.r.Context(), set, version)
	if page.Problem = filterProblem(v.lang, err); page.Problem != "" {
		return v.filterForm(page)
	} else if err != nil {
		return err
	}
	if v.r.PostForm.Get("here") != "" {
		r.Off = false
		return v.applyFilters(rules.Set{r}, func(matched int) string {
			return v.lang.N(matched, "Filter saved and applied: {n} message in the Inbox matched.", "Filter saved and applied: {n} messages in the Inbox matched.")
		})
	}
	return v.saved(v.lang.T("Filter saved."))
}

// filterProblem returns the text of an error that the user can correct, or "".
func filterProblem(lang *i18n.Language, err error) string {
	if errors.As(err, new(covey.Bound)) {
		return lang.Error(err, "")
	}
	return ""
}

// checkFilter sets the rule's forwarding address, and returns the reason if the rule cannot be saved.
func (v filtersHandler) checkFilter(page *filterPage) (problem string, err error) {
	dir, r := v.s.cfg.Directory, &page.Rule
	if page.Forward != "" {
		if r.Forward, err = covey.ParseAddress(page.Forward); err != nil {
			return v.lang.T("“{address}” is not a valid email address.", page.Forward), nil
		}
	}
	set := rules.Set{*r}
	if set.UsesBodyOrNot() && !feature.BodyFilters.On(dir.Level()) {
		return v.lang.T("Conditions on the body, “does not contain” and “is not” will be available when the server upgrade is complete."), nil
	}
	if set.Extended() && !feature.ExtendedFilters.On(dir.Level()) {
		return v.lang.T("Conditions on headers, size and attachments, forwarding and deleting will be available when the server upgrade is complete."), nil
	}
	if err = set.Check(); err == nil && page.Forward != "" {
		// Forwarding would let someone at an unattended browser read future mail.
		if problem, err = securityHandler(v).confirmPassword(); problem != "" || err != nil {
			return problem, err
		}
		err = dir.CheckFilterForward(v.r.Context(), v.account.Address, r.Forward)
	}
	if problem = filterProblem(v.lang, err); problem != "" {
		return problem, nil
	}
	return "", err
}

// parseFilter reads a filter from the form, skipping blank conditions. The "header" fields are
// optional.
func (v filtersHandler) parseFilter() (page filterPage, err error) {
	form, r := v.r.PostForm, &page.Rule
	parts, how, texts, headers := form["part"], form["how"], form["text"], form["header"]
	if len(parts) != len(texts) || len(how) != len(texts) {
		return page, covey.Errorf(covey.Invalid, "incomplete filter conditions")
	}
	for i, text := range texts {
		part, err := strconv.ParseUint(parts[i], 10, 8)
		if err != nil || !slices.ContainsFunc(partNames, func(p partName) bool { return p.Part == rules.Part(part) }) {
			return page, covey.Errorf(covey.Invalid, "unknown field in a filter condition")
		}
		row := conditionRow{Part: rules.Part(part), Text: textclean.Line(text, maxForm)}
		if at := slices.IndexFunc(comparisons, func(c comparison) bool { return c.Value == how[i] }); at >= 0 {
			row.Is, row.Not = comparisons[at].Is, comparisons[at].Not
		}
		if i < len(headers) {
			row.Header = textclean.Line(headers[i], maxForm)
		}
		if !row.blank() {
			page.Rows, r.When = append(page.Rows, row), append(r.When, row.condition())
		}
	}
	r.Off, r.Any, r.GoOn = form.Get("on") == "", form.Get("any") != "", form.Get("goon") != ""
	r.Star, r.Read, r.Delete = form.Get("star") != "", form.Get("read") != "", form.Get("delete") != ""
	page.Forward = textclean.Line(form.Get("forward"), maxForm)
	if r.Folder = form.Get("to"); r.Folder != "" {
		r.Folder, err = storage.CleanName(r.Folder)
	}
	page.New = textclean.Line(form.Get("new"), maxForm)
	return page, err
}
