package listfile

import (
	"bytes"
	"cmp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
)

// Separators lists the characters that separate the cells of a table.
const Separators = ";,\t|"

// Limits of the rows that are examined for a header.
const (
	maxPreambleRows = 50
	maxColumns      = 512
)

// A List is a file with an email address in each row.
type List struct {
	Header []string // the column names; nil if there is no header row
	Titles []int    // the numbers of the lines that were skipped as titles
	Rows   []Row    // without comments and empty rows

	// Assumed is the first line that was read as Windows-1252, or 0. That happens only in a file with
	// Windows line endings. In others, text that is not UTF-8 is left unchanged.
	Assumed int
}

// A Row is one line of a List, or several if a quoted cell spans them.
type Row struct {
	Line  int
	Text  string   // the line as written, without leading spaces
	Sep   byte     // 0 if the row is not a table row; see Words
	Cells []string // without quotes and trailing empty cells
	Err   error    // why Text cannot be split into cells
}

// Read splits a list into rows. A row is a table row if one of Separators is next to an address in
// it, or if the rows above it are table rows. Lines that start with # are comments.
func Read(b []byte) (List, error) { return ReadTable(b, 0) }

// ReadTable is like Read, but prefers the given separator unless it is 0 or the file declares one.
func ReadTable(b []byte, sep byte) (List, error) {
	text, err := Decode(b, "")
	if err != nil {
		return List{}, err
	}
	var l List
	lines := strings.Split(text, "\n")
	windows := bytes.Contains(b, []byte("\r\n"))
	for i, line := range lines {
		if windows && !utf8.ValidString(line) {
			lines[i], l.Assumed = AssumeWindows1252(line), cmp.Or(l.Assumed, i+1)
		}
		if inner := unquote(lines[i]); len(Words(inner, 2)) == 2 && IsAddress(Words(inner, 2)[0]) { // a whole line in one cell
			lines[i] = inner
		}
	}
	if declared := DeclaredSeparator(lines[0]); declared != 0 {
		sep = declared
		lines[0] = ""
	}
	if first := slices.IndexFunc(lines, func(s string) bool { return strings.Contains(s, "@") && !isComment(s) }); first >= 0 && sep == 0 {
		sep = separatorOf(lines[first], 0)
	}
	for i := 0; i < len(lines); i++ {
		if isComment(lines[i]) || strings.TrimFunc(lines[i], isFiller) == "" {
			continue
		}
		r := Row{Line: i + 1, Text: strings.TrimLeft(lines[i], " "), Sep: separatorOf(lines[i], sep)}
		var more int
		r.Cells, more, r.Err = splitLines(lines[i:], r.Sep)
		i += more
		l.Rows = append(l.Rows, r)
	}
	l.cutPreamble()
	return l, nil
}

// DeclaredSeparator returns the separator in Excel's "sep=;" line, or 0 if line is something else.
func DeclaredSeparator(line string) byte {
	rest, ok := strings.CutPrefix(strings.ToLower(strings.TrimPrefix(line, `"`)), "sep=")
	if !ok || rest == "" || strings.IndexByte(Separators, rest[0]) < 0 {
		return 0
	}
	return rest[0]
}

func isComment(line string) bool {
	line = strings.TrimLeftFunc(line, isPadding)
	return strings.HasPrefix(line, "#") || strings.HasPrefix(line, `"#`) && !strings.Contains(line, "@")
}

func isPadding(r rune) bool { return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) }

func isFiller(r rune) bool { return isPadding(r) || strings.ContainsRune(Separators+`"`, r) }

// Trim removes the spaces and invisible characters that copy and paste leaves around a value.
func Trim(s string) string { return strings.TrimFunc(s, isPadding) }

// IsAddress reports whether s, once trimmed, is an email address.
func IsAddress(s string) bool {
	a, err := covey.ParseAddress(Trim(s))
	return err == nil && !strings.ContainsFunc(a.Local, func(r rune) bool { return r > unicode.MaxASCII && unicode.IsSpace(r) })
}

// separatorOf returns the separator that yields the earliest address in a line. It returns 0 if the
// line is words that start with an address, and usual if it has no address.
func separatorOf(line string, usual byte) byte {
	line = strings.TrimLeftFunc(line, isPadding)
	if words := Words(line, 2); len(words) == 2 && IsAddress(words[0]) {
		after := strings.TrimLeftFunc(line[strings.IndexFunc(line, unicode.IsSpace):], func(r rune) bool { return r != '\t' && isPadding(r) })
		if strings.IndexAny(after, Separators) != 0 {
			return 0
		}
	}
	best, earliest := usual, len(line)
	for _, sep := range []byte(Separators) {
		cells, _ := split(line, sep)
		at := slices.IndexFunc(cells, func(cell string) bool { return IsAddress(Address(cell)) })
		if at < 0 || strings.IndexByte(line, sep) < 0 {
			continue
		}
		if at < earliest || sep == usual {
			best, earliest = sep, at
		}
		if sep == usual {
			break
		}
	}
	return best
}

var errQuote = covey.Errorf(covey.Invalid, "a quote is not closed; put the whole value in quotes, and double any quotes inside it")

// splitLines splits the row that starts at lines[0], and returns the number of further lines that it
// uses. A quoted cell cannot continue on a line with an address, so that a stray quote hides no row.
func splitLines(lines []string, sep byte) (cells []string, more int, err error) {
	const maxLines = 50
	if sep == 0 {
		return []string{unquote(Trim(lines[0]))}, 0, nil
	}
	text := lines[0]
	for {
		cells, closed := split(text, sep)
		if closed {
			return cells, more, nil
		}
		if more++; more == min(len(lines), maxLines) || separatorOf(lines[more], 0) != 0 && IsAddress(firstCell(lines[more], sep)) {
			return nil, 0, errQuote
		}
		text += "\n" + lines[more]
	}
}

func firstCell(line string, sep byte) string {
	cell, _, _ := strings.Cut(line, string(sep))
	return strings.Trim(cell, `"`)
}

// split splits a table row (RFC 4180), and reports whether its last quote is closed. A quote is an
// ordinary character unless it is around a whole cell. A space after every separator is dropped.
func split(text string, sep byte) (cells []string, closed bool) {
	spaced := sep != '\t' && strings.Count(text, string(sep)) == strings.Count(text, string(sep)+" ")
	for more := true; more; {
		start := strings.TrimLeft(text, " ")
		if spaced {
			text = start
		}
		cell, rest, ok := cutQuoted(start)
		if rest = strings.TrimLeft(rest, " "); !ok && strings.HasPrefix(start, `"`) {
			return cells, false
		}
		if ok && (rest == "" || rest[0] == sep) {
			text, more = strings.CutPrefix(rest, string(sep))
		} else {
			cell, text, more = strings.Cut(text, string(sep))
		}
		cells = append(cells, cell)
	}
	for len(cells) > 0 && Trim(cells[len(cells)-1]) == "" {
		cells = cells[:len(cells)-1]
	}
	return cells, true
}

// cutQuoted returns the quoted value at the start of s, and what follows its closing quote.
func cutQuoted(s string) (value, rest string, ok bool) {
	if !strings.HasPrefix(s, `"`) {
		return "", s, false
	}
	for i := 1; i < len(s); i++ {
		if strings.HasPrefix(s[i:], `""`) {
			i++
		} else if s[i] == '"' {
			return strings.ReplaceAll(s[1:i], `""`, `"`), s[i+1:], true
		}
	}
	return "", s, false
}

// unquote removes the quotes around a whole value.
func unquote(s string) string {
	if value, rest, ok := cutQuoted(s); ok && Trim(rest) == "" {
		return value
	}
	return s
}

// Words splits a line at spaces and tabs into at most n values, each of which may be in quotes. The
// last value is the rest of the line, including trailing spaces but not trailing tabs.
func Words(line string, n int) (words []string) {
	line = strings.TrimRight(strings.TrimLeftFunc(line, isPadding), "\t")
	for ; line != "" && len(words) < n-1; line = strings.TrimLeftFunc(line, unicode.IsSpace) {
		word, rest, ok := cutQuoted(line)
		if !ok || rest != "" && strings.IndexFunc(rest, unicode.IsSpace) != 0 {
			end := strings.IndexFunc(line, unicode.IsSpace)
			if end < 0 {
				end = len(line)
			}
			word, rest = line[:end], line[end:]
		}
		words, line = append(words, word), rest
	}
	if line != "" {
		words = append(words, unquote(line))
	}
	return words
}

// cutPreamble removes the header row and the titles above the first address. Any other row there
// may be a mistyped entry, so it is left for the caller to reject.
func (l *List) cutPreamble() {
	first := slices.IndexFunc(l.Rows, func(r Row) bool { return strings.Contains(r.Text, "@") })
	if first < 0 {
		first = len(l.Rows)
	}
	if first > maxPreambleRows {
		return
	}
	head, end := -1, 0
	for i, r := range l.Rows[:first] {
		if names := r.columnNames(); names != nil {
			l.Header, head, end = names, i, i+1
		}
	}
	for end < first && l.Rows[end].isTitle() {
		end++
	}
	for i, r := range l.Rows[:end] {
		if i != head {
			l.Titles = append(l.Titles, r.Line)
		}
	}
	if l.Rows = l.Rows[end:]; head >= 0 { // concatenated files repeat the header
		header := strings.Join(l.Header, "\n")
		l.Rows = slices.DeleteFunc(l.Rows, func(r Row) bool { return strings.Join(r.Cells, "\n") == header })
	}
}

// isTitle reports whether r is a table row with only a title. A single word without separators could
// be a user name without its domain.
func (r Row) isTitle() bool {
	return r.Sep != 0 && len(r.Cells) == 1 && strings.ContainsAny(r.Text, " "+Separators) && !strings.Contains(r.Text, " /")
}

// columnNames returns the cells of a header row, or nil if r is not one. A row with a path is not,
// even if it starts with an account such as "mail".
func (r Row) columnNames() []string {
	isAddressName := func(name string) bool { return Named(name, AddressNames+","+PrimaryAddressNames+","+PrincipalNames) }
	names := r.Cells[:min(len(r.Cells), maxColumns)]
	if r.Sep == 0 && !isAddressName(r.Text) {
		if names = Words(r.Text, maxColumns); len(names) == 0 || !isAddressName(names[0]) {
			return nil
		}
	}
	isPath := func(name string) bool { return strings.IndexAny(name, `/\.~`) == 0 }
	if !slices.ContainsFunc(names, isAddressName) || slices.ContainsFunc(names, isPath) {
		return nil
	}
	return names
}

// Column returns the index of the first column that has one of names, or -1.
func (l List) Column(names string) int {
	return slices.IndexFunc(l.Header, func(name string) bool { return Named(name, names) })
}

// OtherColumns returns the names of the columns whose indexes are not in used.
func (l List) OtherColumns(used ...int) (names []string) {
	for i, name := range l.Header {
		if name = Trim(AssumeWindows1252(name)); name != "" && !slices.Contains(used, i) {
			names = append(names, name)
		}
	}
	return names
}

// Cell returns cell i, or "" if the row has no such cell.
func (r Row) Cell(i int) string {
	if i < 0 || i >= len(r.Cells) {
		return ""
	}
	return r.Cells[i]
}

// Address returns the address in a cell, without padding, quotes, a mailto: prefix or a display
// name. It returns any other text trimmed, for the caller to reject.
func Address(cell string) string {
	cell = Trim(unquote(Trim(AssumeWindows1252(Trim(cell)))))
	if name, rest, ok := strings.Cut(cell, "<"); ok && strings.HasSuffix(rest, ">") && !strings.Contains(name, "@") && !strings.Contains(rest, "<") {
		cell = strings.TrimSuffix(rest, ">")
	}
	return strings.TrimPrefix(cell, "mailto:")
}
