package display

import (
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/covey-mail/covey/internal/message"
)

const (
	longQuote       = 6       // lines; a shorter quote in the middle of a text is not collapsible
	maxFooterLines  = 12      // of a footer below an unmarked history
	maxHeaderLines  = 10      // searched for the fields of a quoted header, whose lists of addresses wrap
	maxMessageLines = 2000    // searched for the start of the next quoted message
	maxLineText     = 1 << 10 // bytes of a line that are examined

	listTags = `^\s*(\[[^]]*\]\s*)*`
)

var (
	// These match the subjects of forwards and replies in several languages.
	forwardSubject = regexp.MustCompile(`(?i)` + listTags + `(fwd?|wg|tr|rv|enc|i|vs|vb|vl|doorst|pd|转发|轉寄|转寄|転送|전달)\s*[:：]`)
	answerSubject  = regexp.MustCompile(`(?i)` + listTags + `(re|aw|sv|antw|odp|res|r|ynt|отв|ответ|回复|回覆|答复|返信|회신|답장)(\[\d+\])?` + labelEnd)

	// subjectPrefixes matches what mail clients and mailing lists put before a subject.
	subjectPrefixes = regexp.MustCompile(`^(\s*(\[[^]]*\]|\pL{1,6}` + labelEnd + `))*\s*`)

	// forwardTitle matches a line such as "Begin forwarded message:". Gmail's has ten dashes in any language.
	forwardTitle = regexp.MustCompile(`(?i)^-{10} \pL|^-{2,} ?[^-]*(forwarded|weitergeleitet|transféré|reenviado|encaminhada|inoltrato|doorgestuurd|przekazan|` +
		`пересыла|转发|転送|전달)|^(` + forwardTitles + `)` + labelEnd + `$`)

	// labeledLine matches a header field in any language, such as "Lähettäjä: Ann".
	labeledLine = regexp.MustCompile(`^\*?\pL[\pL\pM .\x{3000}]{0,19}` + labelEnd)

	timeOfDay   = regexp.MustCompile(`\d[:.：h]\d\d\b`)
	subjectLine = regexp.MustCompile(`(?i)^\*?(subject|betreff|objet|sujet|asunto|assunto|oggetto|onderwerp|ämne|emne|aihe|temat|předmět|tárgy|konu|тема|θέμα|主题|主旨|件名|제목)` + labelEnd)

	// footerRule matches the line above a signature or a mailing list's footer.
	footerRule = regexp.MustCompile(`^(--$|--\s|[-_=*~]{8}|-{3,}$|-{2,}[~=])`)

	// listFooter matches words that are typical of a mailing list's footer.
	listFooter = regexp.MustCompile(`(?i)subscri|mailing.?list|listinfo`)

	// greeting matches a line such as "Hi Ann" or "Ann,".
	greeting = regexp.MustCompile(`(?i)^(hi|hello|hey|dear|hallo|hej|hoi|bonjour|salut|hola|olá|ciao|cześć|привет)(\P{L}+\pL+){0,2}\P{L}*$|^\S+( \S+){0,2}[,:，：]$`)
)

// An origin holds what the header of a message says about its body. In the zero value, nothing is known.
type origin struct {
	forward  bool
	original bool   // neither a reply nor a forward
	subject  string // without prefixes
	author   string // the sender's display name
}

func originOf(h *message.Envelope) origin {
	subject := h.SubjectText()
	o := origin{forward: forwardSubject.MatchString(subject), subject: subjectPrefixes.ReplaceAllString(subject, "")}
	o.original = !o.forward && h.InReplyTo == "" && !answerSubject.MatchString(subject)
	if len(h.From) > 0 {
		o.author = h.From[0].NameText()
	}
	return o
}

// A historyFinder finds the earlier messages that a reply quotes below its own text. It prefers an open
// history to a hidden answer.
type historyFinder struct {
	origin
	lines  []textLine // trimmed, and none is empty
	markup []htmlLine // for each of lines; nil for plain text
}

// find returns the range of lines to collapse, which is empty if there is none.
func (h *historyFinder) find() (start, end int) {
	if h.forward {
		return 0, 0
	}
	for i, l := range h.lines[:min(len(h.lines), maxMessageLines)] {
		switch {
		case l.depth > 0:
		case isForwardTitle(l.text):
			return 0, 0
		case h.startsHistory(i):
			if h.hasOwnText(i) && !h.isAnsweredInside(i) {
				return i, h.footerStart(i)
			}
			return h.lastQuote()
		}
	}
	return h.lastQuote()
}

func isForwardTitle(text string) bool {
	mayBeTitle := text[0] == '-' || strings.HasSuffix(text, ":") || strings.HasSuffix(text, "：")
	return mayBeTitle && forwardTitle.MatchString(text)
}

// startsHistory reports whether line i starts a history without quote marks, as Outlook writes it.
func (h *historyFinder) startsHistory(i int) bool {
	if h.markup != nil && h.markup[i].history {
		return true
	}
	if h.original { // a digest or a bounce also contains headers
		return false
	}
	text := h.lines[i].text
	if text[0] == '-' && separator.MatchString(text) {
		return h.countFields(i+1) >= 2
	}
	if strings.Trim(text, "_-") == "" && len(text) > 8 {
		i++
	}
	return h.startsHeader(i)
}

// startsHeader reports whether line i starts the header of a quoted message. In an unknown language, the
// header is recognized by its subject.
func (h *historyFinder) startsHeader(i int) bool {
	n := h.countFields(i)
	if n < 3 {
		return false
	}
	block := h.lines[i:min(i+maxHeaderLines, len(h.lines))]
	isPatch := n == 3 && strings.HasPrefix(block[1].text, "Date:") // git format-patch writes From, Date and Subject
	if isPatch || slices.ContainsFunc(h.lines[max(i-3, 0):i+len(block)], isTransportField) {
		return false
	}
	if isHeader(block) {
		return isDatedHeader(block)
	}
	hasSubject := func(l textLine) bool { return isField(l) && strings.HasSuffix(l.text, " "+h.subject) }
	isFrom := func(l textLine) bool { return fromLine.MatchString(l.text) }
	return n > 3 && h.subject != "" && slices.ContainsFunc(block[2:], hasSubject) && !slices.ContainsFunc(block[1:], isFrom) &&
		strings.Contains(block[0].text, "@") && strings.ContainsAny(block[1].text, "0123456789") && !strings.Contains(block[1].text, "@")
}

// isDatedHeader reports whether fields have a date and a subject, or a time of day and an address. A journey
// or a booking also has lines such as "From: London", "To: Paris" and "Date: 3 May".
func isDatedHeader(block []textLine) bool {
	var hasDate, hasTime, hasSubject, hasAddress bool
	for i, l := range block {
		switch {
		case !isField(l):
		case subjectLine.MatchString(l.text):
			hasSubject = true
		case strings.Contains(l.text, "@"):
			hasAddress = hasAddress || i == 0 || fieldLine.MatchString(l.text)
		case i > 0:
			hasDate = hasDate || strings.ContainsAny(l.text, "0123456789")
			hasTime = hasTime || timeOfDay.MatchString(l.text)
		}
	}
	return hasDate && hasSubject || hasTime && hasAddress
}

// countFields returns the number of header fields from line i on. A field may wrap.
func (h *historyFinder) countFields(i int) int {
	n := 0
	for _, l := range h.lines[min(i, len(h.lines)):min(i+maxHeaderLines, len(h.lines))] {
		if isField(l) {
			n++
		} else if n == 0 {
			break
		}
	}
	return n
}

func isField(l textLine) bool {
	return l.depth == 0 && strings.ContainsAny(l.text, ":：") && labeledLine.MatchString(l.text)
}

// isTransportField reports whether a line belongs to a complete header, which people paste and then discuss.
func isTransportField(l textLine) bool {
	name, _, _ := strings.Cut(l.text, ":")
	return slices.ContainsFunc([]string{"Received", "Return-Path", "MIME-Version", "Content-Type"}, func(s string) bool { return strings.EqualFold(name, s) })
}

// hasOwnText reports whether the author wrote more than a greeting before line end.
func (h *historyFinder) hasOwnText(end int) bool {
	for i := 0; i < end; i++ {
		l := h.lines[i]
		if n, _ := introduction(h.lines[i:]); n > 0 {
			i += n - 1
		} else if l.depth == 0 && (i > 0 || !greeting.MatchString(l.text)) {
			return true
		}
	}
	return false
}

// footerStart returns the first line of the footer below the unmarked history that starts at line start,
// or the number of lines. A signature there is usually that of the oldest message.
func (h *historyFinder) footerStart(start int) int {
	footer, isOurs := len(h.lines), false
	for i := len(h.lines) - 1; i > start+2 && i >= len(h.lines)-maxFooterLines; i-- {
		l := h.lines[i]
		if l.depth > 0 || fromLine.MatchString(l.text) {
			break
		}
		isOurs = isOurs || listFooter.MatchString(l.text) || h.author != "" && strings.HasPrefix(l.text, h.author)
		if footerRule.MatchString(l.text) && (isOurs || !l.isSignature()) {
			footer, isOurs = i, false
		}
	}
	return footer
}

// lastQuote returns the range of the last marked quote, if the reader needs it only as history.
func (h *historyFinder) lastQuote() (start, end int) {
	end = len(h.lines)
	for end > 0 && h.lines[end-1].depth == 0 {
		end--
	}
	start = end
	for start > 0 && h.lines[start-1].depth > 0 {
		start--
	}
	if start == end || !slices.ContainsFunc(h.lines[:start], func(l textLine) bool { return l.depth == 0 }) {
		return 0, 0
	}
	introduced := h.isIntroduced(start)
	var collapse bool
	switch {
	case isForwardTitle(h.lines[start].text):
	case introduced && (!h.hasOwnText(start) || announcesAnswers(h.lines[:start])):
	case !introduced && h.markup != nil && h.markup[start].indented:
	case end == len(h.lines), h.lines[end].isSignature():
		collapse = true
	case footerRule.MatchString(h.lines[end].text):
		collapse = introduced || !h.original
	default: // a disclaimer or a signature may follow, but also an answer, which needs a short quote as its context
		collapse = introduced && h.isLong(start, end)
	}
	if !collapse {
		return 0, 0
	}
	return start, end
}

// isIntroduced reports whether the quote at line start has an attribution or a header, above it or as its
// first line. Other quotes continue after an answer, or are logs and excerpts that the author has pasted.
func (h *historyFinder) isIntroduced(start int) bool {
	above := h.lines[start-1].text
	if start > 1 && h.lines[start-2].depth == 0 && datedLine.MatchString(h.lines[start-2].text) {
		above = h.lines[start-2].text + " " + above
	}
	first := h.lines[start].text
	return attribution.MatchString(above) || separator.MatchString(above) || fieldLine.MatchString(above) ||
		attribution.MatchString(first) || separator.MatchString(first) || fromLine.MatchString(first)
}

// isLong reports whether a range fills longQuote lines on the screen, where a paragraph wraps.
func (h *historyFinder) isLong(start, end int) bool {
	const width = 80
	n := 0
	for _, l := range h.lines[start:end] {
		n += 1 + len(l.text)/width
	}
	return n >= longQuote
}

// hasText reports whether a line has anything but white space and invisible characters.
func hasText(s string) bool {
	return strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsSpace(r) && !unicode.Is(unicode.Cf, r) })
}
