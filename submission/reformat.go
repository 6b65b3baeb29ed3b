package submission

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/compose"
	"github.com/covey-mail/covey/webmail/display"
)

// A reply, forward or formatted draft can be edited as plain text. That is the only option without
// JavaScript. The editor then sends back the original HTML along with the text. Each block whose
// text is unchanged keeps its formatting, and everything else is sent as typed, so the HTML never
// contains text that the user has deleted.

// maxBlocks limits how many formatted blocks, largest first, are searched for in the text.
const maxBlocks = 200

// A Block is the HTML for a range of lines in a plain text.
type Block struct {
	HTML        string
	Line, Lines int // zero-based first line and number of lines
}

// findBlocks searches the plain text for each formatted block of the sanitized HTML. It returns the
// blocks that appear unchanged, in order, and separately the rest. It ignores unformatted blocks.
func findBlocks(text, rich string) (found []Block, missing []string) {
	var blocks []string
	display.RichBlocks(rich, func(block string) {
		if isFormatted(block) {
			blocks = append(blocks, block)
		}
	})
	slices.SortStableFunc(blocks, func(a, b string) int { return len(b) - len(a) })
	haystack := normalLines(text)
	for i, block := range blocks {
		at, needle := -1, ""
		for _, convert := range []func(string) string{plainText, editorText} { // the text can come from either editor
			if at >= 0 || i >= maxBlocks {
				break
			}
			if plain := convert(block); plain != "" {
				needle = normalLines(plain)
				at = strings.LastIndex(haystack, needle) // quotes are usually at the end
			}
		}
		if at < 0 {
			missing = append(missing, block)
			continue
		}
		b := Block{block, strings.Count(haystack[:at], "\n"), strings.Count(needle, "\n") - 1}
		found = append(found, b)
		// Mask these lines so that no other block can match them.
		haystack = haystack[:at] + strings.Repeat("\n\x00", b.Lines) + haystack[at+len(needle)-1:]
	}
	slices.SortFunc(found, func(a, b Block) int { return a.Line - b.Line })
	return found, missing
}

// normalLines returns text with a line feed before and after each line. It also strips the spaces
// that can change when text is stored as a draft.
func normalLines(text string) string {
	var b strings.Builder
	b.Grow(len(text) + 2)
	b.WriteByte('\n')
	for line := range strings.SplitSeq(text, "\n") {
		depth, rest := compose.Unquote(line)
		b.WriteString(strings.Repeat(">", depth))
		b.WriteString(strings.TrimSpace(rest))
		b.WriteByte('\n')
	}
	return b.String()
}

// reformat sets HTML for a message that was edited as plain text, using the formatting of the
// sanitized HTML that the editor started with. Images from a changed block are appended after the
// text, except in a reply, where trimming the quote is meant to remove them.
func (f *Fields) reformat(rich string) error {
	found, missing := findBlocks(f.Text, rich)
	var images []string
	for _, block := range missing {
		if f.InReplyTo == "" || plainText(block) == "" {
			images = append(images, imageTag.FindAllString(block, -1)...)
		}
	}
	if len(found)+len(images) == 0 {
		return nil
	}
	var b strings.Builder
	rest, line := strings.TrimRight(f.Text, "\n")+"\n", 0
	take := func(n int) (taken string) {
		end := 0
		for ; n > 0; n-- {
			end += strings.IndexByte(rest[end:], '\n') + 1
			line++
		}
		taken, rest = rest[:end], rest[end:]
		return taken
	}
	addText := func(text string) {
		if text != "" && b.Len() <= MaxHTML {
			b.WriteString(textToHTML(strings.TrimSuffix(text, "\n")))
		}
	}
	for _, block := range found {
		addText(take(block.Line - line))
		take(block.Lines)
		if strings.HasPrefix(block.HTML, "<div") || strings.HasPrefix(block.HTML, "<blockquote") {
			b.WriteString(block.HTML)
		} else { // the block may be an inline element
			b.WriteString("<div>" + block.HTML + "</div>")
		}
	}
	addText(rest)
	if len(images) > 0 {
		b.WriteString("<div>" + strings.Join(images, "") + "</div>")
	}
	var err error
	f.HTML, err = checkHTML(b.String())
	f.TextMode = f.HTML != ""
	return err
}

// Blocks returns the HTML that replaces ranges of Text when the user turns on formatting. It
// returns nil if TextMode is off. Images with no matching text go in a final block of 0 Lines.
func (f *Fields) Blocks() []Block {
	if !f.TextMode {
		return nil
	}
	found, missing := findBlocks(f.Text, f.HTML)
	if images := imageTag.FindAllString(strings.Join(missing, ""), -1); len(images) > 0 {
		found = append(found, Block{HTML: strings.Join(images, "")})
	}
	return found
}
