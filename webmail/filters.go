package webmail

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

type filtersHandler struct{ *request }

// A filtersPage is the data for the list of filters.
type filtersPage struct {
	Version uint64 // version of the stored filters, to detect concurrent edits
	List    []filterRow
	Max     int
}

type filterRow struct {
	N             int // position, starting at 1
	Conditions    string
	Actions       string
	Off           bool
	MissingFolder string // the target folder, if it no longer exists
}

// A filterPage is the data for the form that edits a filter.
type filterPage struct {
	Version uint64
	N       int // position, or 0 for a new filter
	Rule    rules.Rule
	Rows    []rules.Condition // the rule's conditions, followed by some blank rows
	Problem string
	Folders []folderChoice
	Parts   []partName
	MaxText int
}

// A folderChoice is an option in the "Move to" menu.
type folderChoice struct{ Name, Label string }

// A partName is the label for a header field that a condition can test.
type partName struct {
	Part rules.Part
	Name string
}

var partNames = []partName{{rules.From, "From"}, {rules.To, "To or Cc"}, {rules.Subject, "Subject"}, {rules.List, "Mailing list"}}

// showFilters lists the filters. If the "edit" parameter is set, it shows the form for the filter
// with that number instead; 0 means a new filter.
func (v filtersHandler) showFilters() error {
	set, version, err := v.user().Filters(v.r.Context())
	if err != nil {
		return err
	}
	if edit := v.r.FormValue("edit"); edit != "" {
		page := filterPage{Version: version}
		page.N, err = strconv.Atoi(edit)
		switch {
		case err != nil || page.N < 0 || page.N > len(set):
			return covey.Errorf(covey.NotFound, "filter %q", edit)
		case page.N > 0:
			page.Rule = set[page.N-1]
		default:
			page.Rule, err = v.filterFromMessage()
		}
		if err != nil {
			return err
		}
		return v.filterForm(page)
	}
	choices, err := v.folderChoices()
	if err != nil {
		return err
	}
	page := filtersPage{Version: version, Max: rules.MaxRules}
	for i := range set {
		page.List = append(page.List, describeRule(i+1, &set[i], choices))
	}
	return v.showSettings("filters", page)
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
	page.Parts, page.MaxText = partNames, rules.MaxText
	page.Rows = slices.Clone(page.Rule.When)
	for n := 0; len(page.Rows) < rules.MaxConditions && (n < 2 || len(page.Rows) < 3); n++ {
		page.Rows = append(page.Rows, rules.Condition{})
	}
	status := http.StatusOK
	if page.Problem != "" {
		status = http.StatusBadRequest
	}
	return v.renderSettings(status, "filter", page)
}

// folderChoices returns the folders that mail can be moved to.
func (v filtersHandler) folderChoices() (list []folderChoice, err error) {
	all, err := v.sidebar("")
	for _, f := range all {
		if !f.NoMail {
			list = append(list, folderChoice{f.Name, strings.Repeat("\u2003", f.Depth) + f.Label})
		}
	}
	return list, err
}

func describeRule(n int, r *rules.Rule, folders []folderChoice) filterRow {
	row := filterRow{N: n, Off: r.Off}
	var conditions, actions []string
	for _, c := range r.When {
		i := slices.IndexFunc(partNames, func(p partName) bool { return p.Part == c.Part })
		verb := " contains “"
		if c.Is {
			verb = " is “"
		}
		conditions = append(conditions, partNames[i].Name+verb+c.Text+"”")
	}
	separator := " and "
	if r.Any {
		separator = " or "
	}
	row.Conditions = strings.Join(conditions, separator)
	if r.Folder != "" {
		actions = append(actions, "move to "+labelOf(r.Folder))
		if !slices.ContainsFunc(folders, func(f folderChoice) bool { return f.Name == r.Folder }) && !isDefaultFolder(r.Folder) {
			row.MissingFolder = r.Folder
		}
	}
	if r.Star {
		actions = append(actions, "star")
	}
	if r.Read {
		actions = append(actions, "mark as read")
	}
	if len(actions) == 0 {
		actions = append(actions, "keep in Inbox")
	}
	if r.GoOn {
		actions = append(actions, "also run later filters")
	}
	row.Actions = strings.Join(actions, ", ")
	return row
}

// isDefaultFolder reports whether name is a default folder, which delivery recreates if it is
// missing.
func isDefaultFolder(name string) bool {
	return slices.ContainsFunc(storage.DefaultFolders(), func(f storage.DefaultFolder) bool { return f.Name == name })
}

// changeFilters saves, deletes, reorders, enables or disables a filter, or applies all filters to
// the Inbox.
func (v filtersHandler) changeFilters() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	form := v.r.PostForm
	set, version, err := v.user().Filters(v.r.Context())
	if err != nil {
		return err
	}
	n, nerr := strconv.Atoi(form.Get("n"))
	if nerr != nil || n < 0 {
		return covey.Errorf(covey.Invalid, "invalid filter number")
	}
	do := form.Get("do")
	if do == "apply" {
		return v.applyFilters(set, "Filters applied: ")
	}
	if form.Get("version") != strconv.FormatUint(version, 10) || n > len(set) {
		return covey.Errorf(covey.Conflict, "the filters have changed and are now at version %d", version)
	}
	if do == "save" {
		return v.saveFilter(set, version, n)
	}
	if n == 0 {
		return covey.Errorf(covey.Invalid, "no filter specified")
	}
	done, i := "", n-1
	switch do {
	case "delete":
		set, done = slices.Delete(set, i, n), "Filter deleted."
	case "up":
		if i > 0 {
			set[i-1], set[i] = set[i], set[i-1]
		}
	case "down":
		if n < len(set) {
			set[i], set[n] = set[n], set[i]
		}
	case "on", "off":
		set[i].Off = do == "off"
	default:
		return covey.Errorf(covey.Invalid, "unknown action")
	}
	if err := v.user().SetFilters(v.r.Context(), set, version); err != nil {
		return err
	}
	if done != "" {
		v.flash(notice{Text: done})
	}
	v.redirect("/settings/filters")
	return nil
}

// saveFilter stores the submitted filter at position n, or appends it if n is 0.
func (v filtersHandler) saveFilter(set rules.Set, version uint64, n int) error {
	r, err := v.parseRule()
	if err != nil {
		return err
	}
	if n == 0 {
		set = append(set, r)
	} else {
		set[n-1] = r
	}
	err = v.user().SetFilters(v.r.Context(), set, version)
	var bound covey.Bound
	if errors.As(err, &bound) {
		return v.filterForm(filterPage{Version: version, N: n, Rule: r, Problem: covey.BoundOf(err, "") + "."})
	} else if err != nil {
		return err
	}
	if v.r.PostForm.Get("here") != "" {
		r.Off = false
		return v.applyFilters(rules.Set{r}, "Filter saved and applied: ")
	}
	v.flash(notice{Text: "Filter saved."})
	v.redirect("/settings/filters")
	return nil
}

// parseRule reads a filter from the form, skipping blank conditions.
func (v filtersHandler) parseRule() (r rules.Rule, err error) {
	form := v.r.PostForm
	parts, how, texts := form["part"], form["how"], form["text"]
	if len(parts) != len(texts) || len(how) != len(texts) {
		return r, covey.Errorf(covey.Invalid, "incomplete filter conditions")
	}
	for i, text := range texts {
		part, err := strconv.ParseUint(parts[i], 10, 8)
		if err != nil || !slices.ContainsFunc(partNames, func(p partName) bool { return p.Part == rules.Part(part) }) {
			return r, covey.Errorf(covey.Invalid, "unknown field in a filter condition")
		}
		if text = textclean.Line(text, maxForm); text != "" {
			r.When = append(r.When, rules.Condition{Part: rules.Part(part), Is: how[i] == "is", Text: text})
		}
	}
	r.Off, r.Any, r.GoOn = form.Get("on") == "", form.Get("any") != "", form.Get("goon") != ""
	r.Star, r.Read = form.Get("star") != "", form.Get("read") != ""
	if r.Folder = form.Get("to"); r.Folder != "" {
		r.Folder, err = storage.CleanName(r.Folder)
	}
	if r.Folder == storage.Inbox {
		r.Folder = ""
	}
	return r, err
}

// applyFilters runs filters on the Inbox and shows a notice. The done parameter is its prefix.
func (v filtersHandler) applyFilters(set rules.Set, done string) error {
	matched, err := v.user().ApplyFilters(v.r.Context(), set)
	if err != nil {
		return err
	}
	v.flash(notice{Text: done + messageCount(matched) + " in the Inbox matched."})
	v.redirect("/settings/filters")
	return nil
}
