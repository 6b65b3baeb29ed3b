package display

import (
	"bytes"
	"strconv"
	"strings"

	"golang.org/x/net/html"
)

const (
	cellSeparator = " | "
	strikeMark    = "~~"
	maxSpan       = 32        // merged cells are tracked only in the first maxSpan columns
	maxPadding    = 256 << 10 // limit on the total bytes of separators inserted for merged cells
)

// RichText converts the output of CleanRich to plain text. Unlike TextOf, it preserves formatting
// that affects the meaning. Each table row is one line with | between its cells, including empty
// ones. Strikethrough text appears between ~~ marks, superscripts and subscripts follow ^ and _,
// and list items keep their numbers.
func RichText(rich string) string { return TextOf(flatten(rich)) }

// EditorText is like RichText, but has the same lines as the formatting editor: it keeps every empty
// line, and adds none around quotes, lists and tables. Nested lists are indented. An unquoted line that
// starts with ">" is indented by a space, so that it is not mistaken for a quote.
func EditorText(rich string) string {
	p := textConverter{scanner: newScanner(flatten(rich)), editor: true}
	return p.convert()
}

func flatten(rich string) string {
	f := flattener{scanner: newScanner(rich), isData: dataRows(rich), lists: numbering{lengths: listLengths(rich)}}
	for {
		switch f.next() {
		case html.ErrorToken:
			return f.out.String()
		case html.TextToken:
			f.text(rich[f.from:f.at])
		case html.StartTagToken:
			f.start(rich[f.from:f.at])
		case html.EndTagToken:
			f.endSupSub(rich[f.at:])
			f.end(rich[f.from:f.at])
		}
	}
}

// dataRows reports, for each table row in order, whether to write it as a line of cells. A row that
// contains a table, a single cell or no text is treated as layout. In a layout table, so is a row
// with an image or with several lines in a cell.
func dataRows(rich string) (isData []bool) {
	type row struct {
		index, cells        int
		text, nested        bool
		inLayout            bool
		cellText, lineEnded bool // the current cell has text; a line has ended after that text
		tall                bool // there is an image, or a cell with several lines
	}
	var open []row
	var layout []bool // for each open table
	for s := newScanner(rich); ; {
		t := s.next()
		if t == html.ErrorToken {
			return isData
		}
		name, _ := s.TagName()
		switch {
		case t == html.StartTagToken && string(name) == "table":
			layout = append(layout, isLayoutTable(rich[s.from:s.at]))
		case t == html.EndTagToken && string(name) == "table" && len(layout) > 0:
			layout = layout[:len(layout)-1]
		case t == html.StartTagToken && string(name) == "tr":
			open = append(open, row{index: len(isData), inLayout: len(layout) > 0 && layout[len(layout)-1]})
			isData = append(isData, false)
		}
		if len(open) == 0 {
			continue
		}
		r := &open[len(open)-1]
		if string(name) == "br" || blockBreaks(string(name)) > 0 {
			r.lineEnded = r.cellText
		}
		switch {
		case t == html.TextToken && strings.TrimSpace(rich[s.from:s.at]) != "":
			r.text, r.cellText = true, true
			r.tall = r.tall || r.lineEnded
		case t == html.EndTagToken && string(name) == "tr":
			isLayout := r.nested || r.inLayout && r.tall
			isData[r.index] = r.cells > 1 && r.text && !isLayout
			open = open[:len(open)-1]
		case t == html.EndTagToken:
		case string(name) == "td", string(name) == "th":
			r.cells++
			r.cellText, r.lineEnded = false, false
		case string(name) == "img":
			r.tall = true
		case string(name) == "table":
			r.nested = true
		}
	}
}

// isLayoutTable reports whether a sanitized table tag says that the table only arranges its content.
func isLayoutTable(tag string) bool { return strings.Contains(tag, ` role="presentation"`) }

// strikesOut reports whether a sanitized, lowercase style draws a line through text.
func strikesOut(style string) (struck bool) {
	for declaration := range strings.SplitSeq(style, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(declaration), ":")
		if name == "text-decoration" || name == "text-decoration-line" {
			struck = strings.Contains(value, "line-through")
		}
	}
	return struck
}

// A flattener rewrites HTML so that TextOf produces the output described for RichText.
type flattener struct {
	scanner
	out    bytes.Buffer
	isData []bool // for the remaining rows; see dataRows

	depth       int  // open elements
	strikeDepth int  // depth of the outermost strikethrough element, or 0
	strikeOpen  bool // the opening ~~ has been written, but not the closing one

	supSubs []supSub // the open superscripts and subscripts
	lists   numbering
	label   string // the pending label of a list item

	tables  [][maxSpan]int // for each open table and column, the number of rows that a cell still spans
	inRow   bool           // inside a data row, which cannot contain another row
	column  int            // index of the next cell
	padding int            // counts toward maxPadding
}

func (f *flattener) text(escaped string) {
	if strings.TrimSpace(escaped) == "" {
		f.out.WriteString(escaped)
		return
	}
	f.writeLabel()
	if f.strikeDepth > 0 && !f.strikeOpen {
		f.out.WriteString(strikeMark)
		f.strikeOpen = true
	}
	f.extendSupSubs(escaped)
	f.out.WriteString(escaped)
}

func (f *flattener) writeLabel() {
	f.out.WriteString(f.label)
	f.label = ""
}

// closeStrike writes the ~~ that ends any struck-out text. Each line and cell has its own pair.
func (f *flattener) closeStrike() {
	if f.strikeOpen {
		f.out.WriteString(strikeMark)
		f.strikeOpen = false
	}
}

func (f *flattener) start(tag string) {
	b, more := f.TagName()
	name := string(b)
	struck, columns, rows := name == "s" || name == "del" || name == "strike", 1, 1
	var style string
	var list listAttributes
	for more {
		var key, value []byte
		switch key, value, more = f.TagAttr(); string(key) {
		case "style":
			style = strings.ToLower(string(value))
			struck = struck || strikesOut(style)
		case "start", "value", "type", "reversed":
			list.set(name, string(key), string(value))
		case "colspan":
			columns, _ = strconv.Atoi(string(value)) // 0 after an error
		case "rowspan":
			rows, _ = strconv.Atoi(string(value))
		}
	}
	if !isVoid(name) {
		if f.depth++; struck && f.strikeDepth == 0 {
			f.strikeDepth = f.depth
		}
		f.beginSupSub(name, style)
	}
	switch {
	case name == "ol", name == "ul":
		f.lists.begin(name, list.withStyle(style))
	case name == "li":
		var numbered bool
		if f.label, numbered = f.lists.next(list.withStyle(style)); numbered {
			tag = "<div>" // TextOf would add its own number
		}
	case name == "img":
		f.writeLabel()
	case name == "table":
		f.tables = append(f.tables, [maxSpan]int{})
	case name == "tr" && len(f.isData) > 0:
		f.inRow, f.isData, f.column = f.isData[0], f.isData[1:], 0
	case (name == "td" || name == "th") && len(f.tables) > 0:
		f.cell(min(max(columns, 1), maxSpan), rows)
		return
	}
	f.tag(name, tag)
}

// cell begins a table cell. It pads for merged cells, so that values stay under their headings.
func (f *flattener) cell(columns, rows int) {
	spans := &f.tables[len(f.tables)-1]
	first := f.column
	for f.column < maxSpan && spans[f.column] > 0 {
		f.column++
	}
	switch {
	case !f.inRow:
		f.out.WriteString("<div></div>")
	case first > 0:
		f.out.WriteString(cellSeparator)
	}
	if n := (f.column - first) * len(cellSeparator); f.inRow && f.padding+n <= maxPadding {
		f.out.WriteString(strings.Repeat(cellSeparator, f.column-first))
		f.padding += n
	}
	for i := f.column; i < min(f.column+columns, maxSpan); i++ {
		spans[i] = max(rows, 1)
	}
	f.column++
}

func (f *flattener) end(tag string) {
	b, _ := f.TagName()
	name := string(b)
	if f.depth == f.strikeDepth {
		f.closeStrike()
		f.strikeDepth = 0
	}
	f.depth--
	switch name {
	case "ol", "ul":
		f.lists.end()
	case "li":
		f.label = ""
	}
	switch n := len(f.tables) - 1; {
	case n < 0:
	case name == "table":
		f.tables = f.tables[:n]
	case name == "tr":
		f.inRow = false
		for i, rows := range f.tables[n] {
			f.tables[n][i] = max(rows-1, 0)
		}
	}
	f.tag(name, tag)
}

// tag copies a tag to the output. Inside a data row, it writes a space instead of a tag that would
// start a new line.
func (f *flattener) tag(name, tag string) {
	breaks := blockBreaks(name) > 0 || name == "br" || name == "td" || name == "th"
	if breaks {
		f.closeStrike()
	}
	if breaks && f.inRow && name != "tr" {
		tag = " "
	}
	f.out.WriteString(tag)
}

// RichBlocks splits the output of CleanRich into its top-level block elements. Any text and inline
// elements between two such elements form a block of their own.
func RichBlocks(rich string, yield func(block string)) {
	depth, from := 0, 0
	emit := func(to int) {
		if to > from {
			yield(rich[from:to])
		}
		from = to
	}
	for s := newScanner(rich); ; {
		t := s.next()
		b, _ := s.TagName()
		switch name := string(b); {
		case t == html.ErrorToken:
			emit(len(rich))
			return
		case t == html.StartTagToken:
			if depth == 0 && blockBreaks(name) > 0 {
				emit(s.from)
			}
			if !isVoid(name) {
				depth++
			}
		case t == html.EndTagToken:
			if depth--; depth == 0 && blockBreaks(name) > 0 {
				emit(s.at)
			}
		}
	}
}
