package webmail

import (
	"html/template"
	"net/url"
	"strings"

	"github.com/covey-mail/covey/webmail/display"
)

// asAttachment is the kind of answer that forwards a message as a message/rfc822 part.
const asAttachment = "attachment"

// maxQuotedText bounds the text of a quote, in bytes: the page saves all of it again and again.
const maxQuotedText = 512 << 10

// quote fills in the text of a reply or forward. For an HTML message that text is derived from the HTML, so that both parts
// of what is sent say the same.
func (v composeHandler) quote(page *composePage, o *openMessage, kind display.How) error {
	zone := v.zone(v.r.FormValue("zone")) // as the page of the message has it
	rich, cut, err := display.RichBody(display.Choose(o.sum, display.Want{}), o.src)
	if err != nil {
		return err
	}
	intro := v.signatureBlock() + "\n\n" + display.Introduction(&o.sum.Header, kind, zone)
	page.Text = intro
	if asText := display.Choose(o.sum, display.Want{Text: true}); rich == "" && !asText.HTML {
		var text string
		if text, cut, err = display.Quote(asText, o.src, kind, zone); err != nil {
			return err
		}
		page.Text = v.signatureBlock() + "\n\n" + text
	} else if rich != "" {
		cut = page.quoteHTML(rich, kind, cut)
	}
	if kind == display.Forward && (cut || len(page.Files) > maxFiles) {
		page.Text, page.HTML = intro, ""
		v.attachOriginal(page, o)
		v.warning = &notice{Text: "This message is too long to be changed here. It is attached as a whole."}
	}
	return nil
}

// quoteHTML appends the body of a message to the page's text, and reports whether some of it is missing.
func (p *composePage) quoteHTML(rich string, kind display.How, cut bool) bool {
	formatted := isFormatted(rich)
	if cut {
		rich += "<div>[…]</div>"
	}
	element := "div" // one block, which keeps or loses its formatting as a whole
	if kind == display.Reply {
		element = "blockquote"
	}
	rich = cleanRich("<" + element + ">" + rich + "</" + element + ">")
	text := plainOf(rich)
	if rich == "" || len(text) > maxQuotedText {
		p.Text += strings.ToValidUTF8(text[:min(len(text), maxQuotedText)], "") + "\n[…]\n"
		return true
	}
	switch {
	case kind == display.Reply:
		p.HTML, p.TextMode, p.PlainByDefault = rich, true, !formatted
	case formatted:
		p.HTML = cleanRich(richLines(strings.TrimSuffix(p.Text, "\n")) + rich)
		cut = cut || p.HTML == ""
	}
	p.Text += text + "\n"
	return cut
}

// attachOriginal makes a message the only attachment of its forward. It contains the others.
func (v composeHandler) attachOriginal(page *composePage, o *openMessage) {
	o.attachable = true
	page.Files = o.attachments()
	page.Files = page.Files[len(page.Files)-1:]
	page.Answers = asAttachment + " " + page.Source
}

// Rich returns the formatted text of the message for the editor. It is empty if the message is edited as plain text.
func (p *composePage) Rich() template.HTML {
	if p.TextMode {
		return ""
	}
	return p.editable(p.HTML)
}

// An editorBlock is what replaces some lines of the plain text when the user turns on formatting.
type editorBlock struct {
	HTML        template.HTML
	Line, Lines int
}

// Quoted returns the formatted blocks of a message that is edited as plain text. Those without text have no lines.
func (p *composePage) Quoted() (list []editorBlock) {
	if !p.TextMode {
		return nil
	}
	found, missing := findBlocks(p.Text, p.HTML)
	for _, b := range found {
		list = append(list, editorBlock{p.editable(b.html), b.Line, b.Lines})
	}
	if images := imageTag.FindAllString(strings.Join(missing, ""), -1); len(images) > 0 {
		list = append(list, editorBlock{HTML: p.editable(strings.Join(images, ""))})
	}
	return list
}

// editable returns sanitized HTML with its images where a browser finds them.
func (p *composePage) editable(rich string) template.HTML {
	prefix := href(imagePath, "letter", p.ID, "draft", decimal(p.Draft), "answers", p.Answers) + "&id="
	if strings.Count(rich, "<img ")*len(prefix) > maxRich { // the page would grow too large; the images are sent but not shown
		prefix = imagePath + "?id="
	}
	at := func(id string) string { return prefix + url.QueryEscape(id) }
	out, _ := display.CleanRich(rich, display.RichOptions{Max: 8 * maxRich, Image: imagesAt(at), Editor: true}) // it cannot grow that much
	return template.HTML(out)
}
