package webmail

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/webmail/display"
)

// A reply, a forward or a formatted draft can be edited as plain text: replies are by default, and without scripts all are. The page
// then carries the HTML in a form field. Each block of it whose text the user has left unchanged is sent with its formatting, and the
// rest as it was typed. Thus the HTML never contains text that the user has deleted.

// maxBlocks is how many formatted blocks are searched for in a text. The largest ones are.
const maxBlocks = 200

// A formattedBlock is HTML for some lines of a plain text.
type formattedBlock struct {
	html        string
	Line, Lines int // the first one, from 0, and how many
}

// findBlocks returns the formatted blocks of sanitized HTML that text contains unchanged, in the order of the text, and those that it does not.
// A block without formatting is in neither list.
func findBlocks(text, rich string) (found []formattedBlock, missing []string) {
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
		if i < maxBlocks {
			if plain := plainOf(block); plain != "" {
				needle = normalLines(plain)
				at = strings.LastIndex(haystack, needle) // quotes are mostly at the end
			}
		}
		if at < 0 {
			missing = append(missing, block)
			continue
		}
		b := formattedBlock{block, strings.Count(haystack[:at], "\n"), strings.Count(needle, "\n") - 1}
		found = append(found, b)
		// No other block may match these lines.
		haystack = haystack[:at] + strings.Repeat("\n\x00", b.Lines) + haystack[at+len(needle)-1:]
	}
	slices.SortFunc(found, func(a, b formattedBlock) int { return a.Line - b.Line })
	return found, missing
}

// normalLines returns a text with a line feed before and after each line, and without the differences in spacing that storing
// it as a draft causes.
func normalLines(text string) string {
	var b strings.Builder
	b.Grow(len(text) + 2)
	b.WriteByte('\n')
	for line := range strings.SplitSeq(text, "\n") {
		depth, rest := unquote(line)
		b.WriteString(strings.Repeat(">", depth))
		b.WriteString(strings.TrimSpace(rest))
		b.WriteByte('\n')
	}
	return b.String()
}

// reformat gives a message that was edited as plain text the formatting of the sanitized HTML that its page began with. The images of a changed
// block follow the text, except in a reply, where trimming the quote is meant to remove them.
func (l *draft) reformat(rich string) error {
	found, missing := findBlocks(l.Text, rich)
	var images []string
	for _, block := range missing {
		if l.InReplyTo == "" || plainOf(block) == "" {
			images = append(images, imageTag.FindAllString(block, -1)...)
		}
	}
	if len(found)+len(images) == 0 {
		return nil
	}
	var b strings.Builder
	rest, line := strings.TrimRight(l.Text, "\n")+"\n", 0
	take := func(n int) (taken string) {
		end := 0
		for ; n > 0; n-- {
			end += lineEnd(rest[end:])
			line++
		}
		taken, rest = rest[:end], rest[end:]
		return taken
	}
	typed := func(text string) {
		if text != "" && b.Len() <= maxRich {
			b.WriteString(richLines(strings.TrimSuffix(text, "\n")))
		}
	}
	for _, block := range found {
		typed(take(block.Line - line))
		take(block.Lines)
		if strings.HasPrefix(block.html, "<div") || strings.HasPrefix(block.html, "<blockquote") {
			b.WriteString(block.html)
		} else { // it may be inline
			b.WriteString("<div>" + block.html + "</div>")
		}
	}
	typed(rest)
	if len(images) > 0 {
		b.WriteString("<div>" + strings.Join(images, "") + "</div>")
	}
	var err error
	l.HTML, err = checkRich(b.String())
	l.TextMode = l.HTML != ""
	return err
}
