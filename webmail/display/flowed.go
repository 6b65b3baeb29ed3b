package display

import "strings"

// maxLines limits the lines of plain text that are shown.
const maxLines = 100_000

// maxDepth limits the nesting of quotes. Deeper quotes are shown at this depth.
const maxDepth = 12

// A textLine is a line, or a whole paragraph of flowed text.
type textLine struct {
	depth int // quote depth
	text  string
}

// signature is the line that separates the signature from the text.
const signature = "-- "

func (l textLine) isSignature() bool { return l.depth == 0 && (l.text == signature || l.text == "--") }

// textLines splits plain text into lines. It reports in cut whether it stopped at maxLines.
func textLines(text string, o Options) (lines []textLine, cut bool) {
	var flowing bool // the previous line ended with a soft break
	var parts []string
	depth := 0
	lines = make([]textLine, 0, min(strings.Count(text, "\n")+1, maxLines))
	end := func() {
		if flowing {
			lines = append(lines, textLine{depth, strings.Join(parts, "")})
			parts, flowing = parts[:0], false
		}
	}
	for text != "" {
		if len(lines)+len(parts) >= maxLines {
			cut = true
			break
		}
		var line string
		line, text, _ = strings.Cut(text, "\n")
		line = strings.TrimSuffix(line, "\r")
		d, rest := splitQuote(line, o.Flowed)
		if flowing && (d != depth || rest == signature) { // RFC 3676 section 4.5, 4.3
			end()
		}
		depth = d
		soft := o.Flowed && strings.HasSuffix(rest, " ") && rest != signature
		if !soft && !flowing {
			lines = append(lines, textLine{depth, rest})
			continue
		}
		if soft && o.DelSp {
			rest = rest[:len(rest)-1]
		}
		parts, flowing = append(parts, rest), true
		if !soft {
			end()
		}
	}
	end()
	return lines, cut
}

// splitQuote returns the quote depth of a line and the text after the quote marks. In flowed text
// the marks are adjacent and may be followed by one space (RFC 3676 sections 4.4 and 4.5). Other
// text may also use "> > ".
func splitQuote(line string, flowed bool) (depth int, rest string) {
	for strings.HasPrefix(line, ">") {
		depth++
		line = line[1:]
		if after := strings.TrimPrefix(line, " "); !flowed && strings.HasPrefix(after, ">") {
			line = after
		}
	}
	if flowed || depth > 0 {
		line = strings.TrimPrefix(line, " ")
	}
	return min(depth, maxDepth), line
}
