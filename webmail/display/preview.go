package display

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
)

// How much of a part is read for a preview, in bytes. HTML often starts with a long style sheet.
const (
	previewText = 8 << 10
	previewHTML = 64 << 10
)

const (
	attributionVerbs = `wrote|writes|schrieb|a écrit|escribió|escreveu|ha scritto|schreef|skrev|kirjoitti|napisał|pisze|napsal|írta|yazdı|пишет|писал|написал|έγραψε|写道|寫道|작성|쓴 글|のメール|書きました`
	fromLabels       = `from|von|de|da|van|från|fra|od|от|发件人|寄件者|差出人|送信者|送信元|보낸 ?사람|발신자|nadawca|expéditeur`
	fieldLabels      = `sent|date|to|subject|gesendet|datum|an|envoyé|à|enviado|enviado el|enviada em|fecha|para|inviato|data|verzonden|skickat|sendt|wysłano|отправлено|发送时间|寄件日期|送信日時|보낸 ?날짜|` +
		`betreff|objet|sujet|asunto|assunto|enviada|temat|do|日付|日時|件名|宛先|날짜|제목|받는 ?사람`

	// The first words of the titles that mail clients put between dashes, and Apple Mail's titles.
	separatorWords = `original|forwarded|reply|ursprüngliche|weitergeleitete|message|mensaje|mensagem|messaggio|oorspronkelijk|исходное|пересылаемое|原始邮件|` +
		`wiadomość|oryginalna|przekazana|treść przekazanej|転送|元のメッセージ|전달된|원본`
	forwardTitles = `begin forwarded message|anfang der weitergeleiteten nachricht|début du message (réexpédié|transféré)|inicio del mensaje reenviado|` +
		`início da mensagem (re)?encaminhada|początek przekaz(yw)?anej wiadomości|転送されたメッセージ|전달된 메시지( 시작)?`

	labelEnd = `[\s\p{Zs}]?[:：]` // French has a no-break space before the colon
)

var (
	// replySubject matches a prefix such as "Re:" or "AW:", which may follow a mailing list's tag.
	replySubject = regexp.MustCompile(`^\s*(\[[^]]*\]\s*)?\pL{1,6}(\[\d+\])?` + labelEnd)

	// attribution matches a line that ends in a colon and has a verb such as "wrote", an address at its
	// end, or a year and a time.
	attribution = regexp.MustCompile(`(?i)(` + attributionVerbs + `).*[:：]$|(@.*>\s?|\d:\d\d.*\d{4}.*|\d{4}.*\d:\d\d.*)[:：]$`)

	// datedLine matches the start of an attribution, such as "On Monday, 3 May".
	datedLine = regexp.MustCompile(`^(On|Am|Le|El|Em|Il|Op|Den|Dne|W dniu|Dnia|Wiadomość napisana przez|(pon|wt|śr|czw|pt|sob|niedz)\.,) .*\d|^\d{4}[-/.年년]`)

	// separator matches a line such as "-----Original Message-----".
	separator = regexp.MustCompile(`(?i)^-{2,} ?(` + separatorWords + `)[^-]*-{2,}$|^(` + forwardTitles + `)` + labelEnd + `$`)

	fromLine  = regexp.MustCompile(`(?i)^\*?(` + fromLabels + `)` + labelEnd)
	fieldLine = regexp.MustCompile(`(?i)^\*?(` + fieldLabels + `)` + labelEnd)
)

// MayQuote reports whether the preview in a summary may include quoted text, so that Preview could
// return a better one.
func MayQuote(s *message.Summary) bool {
	if s.Preview == "" {
		return false
	}
	return s.Header.InReplyTo != "" || replySubject.MatchString(s.Header.SubjectText()) ||
		slices.ContainsFunc([]string{">", "wrote:", "From: ", "-----"}, func(mark string) bool { return strings.Contains(s.Preview, mark) })
}

// Preview returns the start of what a message's author wrote, as one line of at most
// message.MaxPreview bytes. It stops at quoted text and the line that introduces it. If the message
// starts with a quote, the preview is the text below it, or the quote if there is nothing else. It
// fails only if reading src fails.
func Preview(s *Shown, src message.Source) (string, error) {
	for _, l := range s.Body {
		if isImageType(l.Part.Media) {
			continue
		}
		lines, err := previewLines(l, src)
		if err != nil {
			return "", err
		}
		if text := joinWords(ownLines(lines)); text != "" {
			return text, nil
		}
		if text := joinWords(lines); text != "" {
			return text, nil
		}
	}
	return "", nil
}

// previewLines returns the first lines of a text part, without surrounding white space.
func previewLines(l Leaf, src message.Source) ([]textLine, error) {
	b := body{src: src}
	r, o := b.open(l)
	if b.err != nil {
		return nil, b.err
	}
	limit, isHTML := int64(previewText), l.Part.Media == "text/html"
	var declared func([]byte) string
	if isHTML {
		limit, declared = previewHTML, charset.FromHTML
	}
	start, err := io.ReadAll(io.LimitReader(r, limit))
	if err != nil {
		return nil, err
	}
	for n := 1; n < utf8.UTFMax && int64(len(start)) == limit && !utf8.Valid(start); n++ {
		if whole := start[:len(start)-n]; utf8.Valid(whole) { // a partial character would make it look like another charset
			start = whole
		}
	}
	text, _, err := readText(strings.NewReader(string(start)), o, declared)
	if isHTML {
		if quote := findQuote(text); quote >= 0 {
			text = text[:quote] + "<blockquote>…" // not all quotes are blockquote elements
		}
		p := textConverter{scanner: newScanner(text), preview: true}
		p.read(func() bool { return p.out.Len() > previewText })
		text, o = p.out.String(), Options{}
	}
	lines, _ := textLines(text, o)
	for i := range lines {
		lines[i].text = strings.TrimSpace(lines[i].text)
	}
	return lines, err
}

// ownLines returns the first lines that are neither quoted nor part of a quote's introduction.
func ownLines(lines []textLine) []textLine {
	start := -1
	for i := 0; i < len(lines); i++ {
		l := lines[i]
		if l.depth == 0 && l.text == "" {
			continue
		}
		n, toEnd := introduction(lines[i:])
		switch quoted := l.depth > 0 || n > 0; {
		case quoted && start >= 0:
			return lines[start:i]
		case toEnd:
			return nil
		case quoted:
			i += max(n, 1) - 1
		case start < 0:
			start = i
		}
	}
	if start < 0 {
		return nil
	}
	return lines[start:]
}

// introduction returns the number of lines, at the start of lines, that introduce a quote. toEnd
// reports that the quote has no quote marks, so it extends to the end of the text.
func introduction(lines []textLine) (n int, toEnd bool) {
	first := lines[0].text
	if lines[0].depth > 0 || len(first) > 2*message.MaxPreview {
		return 0, false
	}
	rest := nextText(lines[1:])
	if separator.MatchString(first) || isHeader(lines) || strings.Trim(first, "_-") == "" && len(first) > 8 && isHeader(rest) {
		return 1, true
	}
	n, dated := 1, datedLine.MatchString(first)
	if dated && !attribution.MatchString(first) && len(lines) > 1 && lines[1].depth == 0 && !datedLine.MatchString(lines[1].text) { // mail clients wrap a long attribution
		n, first, rest = 2, first+" "+lines[1].text, nextText(lines[2:])
	}
	marked := len(rest) > 0 && rest[0].depth > 0
	if attribution.MatchString(first) && (marked || dated) {
		return n, !marked
	}
	return 0, false
}

// isHeader reports whether lines start with the header that Outlook puts above a quoted message.
func isHeader(lines []textLine) bool {
	return len(lines) > 2 && fromLine.MatchString(lines[0].text) && fieldLine.MatchString(lines[1].text) && strings.ContainsAny(lines[2].text, ":：")
}

// nextText returns lines without its leading empty lines.
func nextText(lines []textLine) []textLine {
	for len(lines) > 0 && lines[0] == (textLine{}) {
		lines = lines[1:]
	}
	return lines
}

// joinWords returns the start of lines as one line of at most message.MaxPreview bytes.
func joinWords(lines []textLine) string {
	var out strings.Builder
	for _, l := range lines {
		for word := range strings.FieldsSeq(l.text) {
			if out.Len() < message.MaxPreview {
				out.WriteString(word + " ")
			}
		}
	}
	return strings.TrimSpace(textclean.Truncate(out.String(), message.MaxPreview))
}
