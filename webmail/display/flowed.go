package display

import "strings"

// maxLines is how many lines of a plain text are shown.
const maxLines = 100_000

// maxDepth is how deep quotes are nested; deeper ones are shown as that deep.
const maxDepth = 12

// A textLine is a line or, of flowed text, a paragraph.
type textLine struct {
	depth int // of quotes
	text  string
}

// signature stands before what is no part of the text.
const signature = "-- "

func (l textLine) isSignature() bool { return l.depth == 0 && (l.text == signature || l.text == "--") }

// textLines takes a plain text apart. cut tells that there is more.
func textLines(text string, o Options) (lines []textLine, cut bool) {
	var flowing bool // the last line goes on in the next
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
		d, rest := quoted(line, o.Flowed)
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

// quoted returns how deep a line is quoted, and the line without that. Flowed text has the marks side by
// side and one blank that may be there for them (RFC 3676 sections 4.4 and 4.5); others write "> > ", too.
func quoted(line string, flowed bool) (depth int, rest string) {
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
