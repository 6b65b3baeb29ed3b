package display

import (
	"regexp"
	"strings"

	"github.com/covey-mail/covey/internal/message"
)

const (
	attributionVerbs = `wrote|writes|schrieb|a écrit|escribió|escreveu|ha scritto|schreef|skrev|kirjoitti|napisał|pisze|napsal|írta|yazdı|пишет|писал|написал|έγραψε|写道|寫道|작성|쓴 글|のメール|書きました`
	fromLabels       = `from|von|de|da|van|från|fra|od|от|发件人|寄件者|差出人|送信者|送信元|보낸 ?사람|발신자|nadawca|expéditeur|lähettäjä|feladó|kimden|від|από|寄件人`
	fieldLabels      = `sent|date|to|subject|gesendet|datum|an|envoyé|à|enviado|enviado el|enviada em|fecha|para|inviato|data|verzonden|skickat|sendt|wysłano|отправлено|发送时间|寄件日期|送信日時|보낸 ?날짜|` +
		`betreff|objet|sujet|asunto|assunto|enviada|temat|do|日付|日時|件名|宛先|날짜|제목|받는 ?사람|` +
		`lähetetty|odesláno|elküldve|gönderildi|gönderilen|надіслано|дата|кому|тема|已发送|已傳送|傳送時間|日期|收件人|时间`

	// The first words of the titles that mail clients put between dashes, and Apple Mail's titles.
	separatorWords = `original|forwarded|reply|ursprüngliche|weitergeleitete|message|mensaje|mensagem|messaggio|oorspronkelijk|исходное|пересылаемое|原始邮件|` +
		`wiadomość|oryginalna|przekazana|treść przekazanej|転送|元のメッセージ|전달된|원본`
	forwardTitles = `begin forwarded message|anfang der weitergeleiteten nachricht|début du message (réexpédié|transféré)|inicio del mensaje reenviado|` +
		`início da mensagem (re)?encaminhada|początek przekaz(yw)?anej wiadomości|転送されたメッセージ|전달된 메시지( 시작)?`

	labelEnd = `[\s\p{Zs}]?[:：]` // French has a no-break space before the colon
)

var (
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
	if len(lines) < 3 || !fromLine.MatchString(lines[0].text) {
		return false
	}
	rest := lines[1:]
	if len(rest) > 2 && !fieldLine.MatchString(rest[0].text) { // a long sender wraps
		rest = rest[1:]
	}
	return fieldLine.MatchString(rest[0].text) && strings.ContainsAny(rest[1].text, ":：")
}

// nextText returns lines without its leading empty lines.
func nextText(lines []textLine) []textLine {
	for len(lines) > 0 && lines[0] == (textLine{}) {
		lines = lines[1:]
	}
	return lines
}
