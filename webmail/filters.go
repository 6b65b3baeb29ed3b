package webmail

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/rules"
	"github.com/covey-mail/covey/storage"
)

// A filtersHandler serves the filter settings.
type filtersHandler struct{ *request }

// maxFiltered is how many messages of the Inbox are filtered when that is asked for: the latest.
const maxFiltered = 10_000

// A filtersPage lists the filters of the user.
type filtersPage struct {
	Version uint64 // of the record that has them
	List    []filterRow
	Most    int
}

// A filterRow is a filter in words.
type filterRow struct {
	N    int // its place, from 1
	When string
	Do   string
	Off  bool
	Lost string // the folder that it names is gone
}

// A filterPage is the form of one filter.
type filterPage struct {
	Version uint64
	N       int // 0: it is new
	Rule    rules.Rule
	Rows    []rules.Condition // those of the rule, and some that are empty
	Problem string
	Folders []folderChoice
	Parts   []partName
	Longest int
}

// A folderChoice is a folder that mail may go to.
type folderChoice struct{ Name, Label string }

// A partName is what a part of a message is called on a page.
type partName struct {
	Part rules.Part
	Name string
}

var partNames = []partName{{rules.From, "From"}, {rules.To, "To or Cc"}, {rules.Subject, "Subject"}, {rules.List, "Mailing list"}}

// showFilters lists the filters, or shows the form of one: that with the number edit, or a new one.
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
	page := filtersPage{Version: version, Most: rules.MaxRules}
	for i := range set {
		page.List = append(page.List, describeRule(i+1, &set[i], choices))
	}
	return v.showSettings("filters", page)
}

// filterFromMessage returns a new filter: for mail like a message, if the request names one.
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
		mail, err := filterInput(m)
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

// filterInput returns what filters look at, of a message with its summary and its heading.
func filterInput(m *storage.Message) (rules.Mail, error) {
	sum, err := message.Decode(m.Summary)
	if err != nil {
		return rules.Mail{}, err
	}
	h := message.HeadingOf(sum)
	if len(m.Heading) > 0 {
		if h, err = message.DecodeHeading(m.Heading); err != nil {
			return rules.Mail{}, err
		}
	}
	return rules.Mail{Header: &sum.Header, Heading: &h}, nil
}

// filterForm shows the form of a filter.
func (v filtersHandler) filterForm(page filterPage) (err error) {
	if page.Folders, err = v.folderChoices(); err != nil {
		return err
	}
	page.Parts, page.Longest = partNames, rules.MaxText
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

// describeRule returns a filter in words.
func describeRule(n int, r *rules.Rule, folders []folderChoice) filterRow {
	row := filterRow{N: n, Off: r.Off}
	var when, do []string
	for _, c := range r.When {
		i := slices.IndexFunc(partNames, func(p partName) bool { return p.Part == c.Part })
		verb := " contains “"
		if c.Is {
			verb = " is “"
		}
		when = append(when, partNames[i].Name+verb+c.Text+"”")
	}
	between := " and "
	if r.Any {
		between = " or "
	}
	row.When = strings.Join(when, between)
	if r.Folder != "" {
		do = append(do, "move to "+labelOf(r.Folder))
		if !slices.ContainsFunc(folders, func(f folderChoice) bool { return f.Name == r.Folder }) && !isDefaultFolder(r.Folder) {
			row.Lost = r.Folder
		}
	}
	if r.Star {
		do = append(do, "star")
	}
	if r.Read {
		do = append(do, "mark as read")
	}
	if len(do) == 0 {
		do = append(do, "keep in the Inbox")
	}
	if r.GoOn {
		do = append(do, "go on with the next filter")
	}
	row.Do = strings.Join(do, ", ")
	return row
}

// isDefaultFolder reports whether mail for a folder that is gone makes it anew.
func isDefaultFolder(name string) bool {
	return slices.ContainsFunc(storage.DefaultFolders(), func(f storage.DefaultFolder) bool { return f.Name == name })
}

// changeFilters does what a form asks for: save one filter, delete it, move it up or down, turn it
// on or off, or apply all to the Inbox.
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
		return covey.Errorf(covey.Invalid, "number of a filter")
	}
	do := form.Get("do")
	if do == "apply" {
		return v.applyFilters(set, "The filters were applied: ")
	}
	if form.Get("version") != strconv.FormatUint(version, 10) || n > len(set) {
		return covey.Errorf(covey.Conflict, "the filters have version %d", version)
	}
	if do == "save" {
		return v.saveFilter(set, version, n)
	}
	if n == 0 {
		return covey.Errorf(covey.Invalid, "no filter is named")
	}
	done, i := "", n-1
	switch do {
	case "delete":
		set, done = slices.Delete(set, i, n), "The filter was deleted."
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

// saveFilter stores the filter of the form as number n, or at the end if that is 0.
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
		return v.applyFilters(rules.Set{r}, "The filter is saved, and was applied: ")
	}
	v.flash(notice{Text: "The filter is saved."})
	v.redirect("/settings/filters")
	return nil
}

// parseRule reads a filter. Conditions without a text are left out.
func (v filtersHandler) parseRule() (r rules.Rule, err error) {
	form := v.r.PostForm
	parts, how, texts := form["part"], form["how"], form["text"]
	if len(parts) != len(texts) || len(how) != len(texts) {
		return r, covey.Errorf(covey.Invalid, "conditions of a filter")
	}
	for i, text := range texts {
		part, err := strconv.ParseUint(parts[i], 10, 8)
		if err != nil || !slices.ContainsFunc(partNames, func(p partName) bool { return p.Part == rules.Part(part) }) {
			return r, covey.Errorf(covey.Invalid, "part of a message")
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

// applyFilters does with the latest messages of the Inbox what filters would have done.
func (v filtersHandler) applyFilters(set rules.Set, done string) error {
	view, err := v.mail.Open(v.r.Context(), storage.Inbox)
	if err != nil {
		return err
	}
	defer view.Close()
	uids := lastUIDs(view.Within([]storage.UIDRange{{First: 1, Last: 1<<32 - 1}}), maxFiltered)
	flags, folders := make(map[covey.SystemFlags][]storage.UIDRange), make(map[string][]storage.UIDRange)
	found := 0
	err = view.Messages(v.r.Context(), storage.Query{UIDs: uids, Summary: true, Heading: true}, func(m *storage.Message) error {
		mail, err := filterInput(m)
		if err != nil {
			return nil // it cannot be told
		}
		out := set.Apply(mail)
		if out.Rules > 0 {
			found++
		}
		one := storage.UIDRange{First: m.UID, Last: m.UID}
		if more := out.Flags &^ m.Flags.System; more != 0 {
			flags[more] = append(flags[more], one)
		}
		if out.Folder != "" {
			folders[out.Folder] = append(folders[out.Folder], one)
		}
		return nil
	})
	if err != nil {
		return err
	}
	for f, list := range flags {
		if _, err := view.Store(v.r.Context(), mailbox.Flags{UIDs: mergeRanges(list), Op: storage.AddFlags, Flags: covey.Flags{System: f}}); err != nil {
			return err
		}
	}
	for to, list := range folders {
		if _, err := view.Move(v.r.Context(), mergeRanges(list), to); err != nil && !errors.Is(err, covey.NotFound) { // without their folder they stay
			return err
		}
	}
	v.flash(notice{Text: done + messageCount(found) + " in the Inbox."})
	v.redirect("/settings/filters")
	return nil
}
