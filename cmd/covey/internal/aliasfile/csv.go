package aliasfile

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/listfile"
)

// hashRow matches a row that listfile skips as a comment, although an address can start with #.
var hashRow = regexp.MustCompile(`^(#[^\s,;]*@[^\s,;]+)[,;\t]`)

// readCSV reads the console's export, given as it was saved and as decoded text.
func (p *parser) readCSV(b []byte, text string) (Table, error) {
	t := Table{Format: CSV}
	if csvHeader.MatchString(text) && !strings.Contains(listfile.Trim(text), "\n") { // an export of no aliases
		return t, nil
	}
	list, err := listfile.ReadTable(b, headerSeparator(text))
	if err != nil {
		return t, err
	}
	names := []string{"address", "targets", "list", "members_only", "named_senders", "senders", "except"}
	if list.Header == nil {
		list.Header = names
	}
	columns := make(map[string]int)
	var used []int
	for _, name := range names {
		columns[name] = list.Column(name)
		used = append(used, columns[name])
	}
	if columns["address"] < 0 || columns["targets"] < 0 {
		return t, errors.New(`the header row needs the columns "address" and "targets"`)
	}
	t.Warnings = csvWarnings(list, used)
	for _, row := range list.Rows {
		e := Entry{Line: row.Line}
		cell := func(name string) string {
			return listfile.StripFormulaGuards(listfile.Trim(row.Cell(columns[name])))
		}
		e.Err = cmp.Or(row.Err, p.parseRow(&e, cell))
		if len(row.Cells) > len(list.Header) {
			e.Err = errors.New("the row has more cells than the header; separate targets with spaces")
		}
		t.Entries = append(t.Entries, e)
	}
	for i, raw := range strings.Split(text, "\n") {
		if m := hashRow.FindStringSubmatch(raw); m != nil {
			err := errors.New("this could be a comment or an address; put a space after the #, or quotes around the address")
			t.Entries = append(t.Entries, Entry{Line: i + 1, Name: m[1], Err: err})
		}
	}
	slices.SortFunc(t.Entries, func(a, b Entry) int { return a.Line - b.Line })
	return t, nil
}

// headerSeparator returns the separator in the header row, or 0. Other rows can be ambiguous, because a
// cell may have several addresses.
func headerSeparator(text string) byte {
	for row := range strings.Lines(text) {
		if i := strings.IndexAny(row, listfile.Separators); i >= 0 && csvHeader.MatchString(row) {
			return row[i]
		}
	}
	return 0
}

func csvWarnings(list listfile.List, usedColumns []int) (warnings []string) {
	for _, name := range list.OtherColumns(usedColumns...) {
		warnings = append(warnings, fmt.Sprintf("ignoring the column %.80q", name))
	}
	for _, number := range list.Titles {
		warnings = append(warnings, fmt.Sprintf("line %d is skipped as a title, because it has no address", number))
	}
	if list.Assumed > 0 {
		warnings = append(warnings, fmt.Sprintf("line %d is not UTF-8, so it is read as Windows-1252", list.Assumed))
	}
	return warnings
}

// parseRow fills in an entry, and returns the error of its first invalid cell.
func (p *parser) parseRow(e *Entry, cell func(column string) string) error {
	if cell("address") == "" {
		return errors.New("the row has no address")
	}
	first := p.setName(e, cell("address"))
	addresses := func(column string) (list []covey.Address) {
		words, err := splitTargets(cell(column))
		first = cmp.Or(first, err)
		for _, word := range words {
			a, err := p.address(cmp.Or(unquote(word), "<>"))
			first = cmp.Or(first, err)
			list = append(list, a)
		}
		return list
	}
	option := func(column string) *bool {
		on, err := parseOption(column, cell(column))
		first = cmp.Or(first, err)
		return on
	}
	e.Targets = addresses("targets")
	e.List = option("list")
	e.MembersOnly = option("members_only")
	e.NamedSenders = option("named_senders")
	e.Senders = addresses("senders")
	e.Except = addresses("except")
	return first
}

// parseOption also accepts the words into which spreadsheets translate true and false.
func parseOption(column, text string) (*bool, error) {
	switch strings.ToLower(text) {
	case "":
		return nil, nil
	case "true", "yes", "y", "1", "wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar":
		return new(true), nil
	case "false", "no", "n", "0", "falsch", "faux", "falso", "onwaar":
		return new(false), nil
	}
	return nil, fmt.Errorf("column %s is %.80q: expected true or false", column, text)
}
