package display

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	answerWords = `comment|answer|respon[sd]|repl(y|ies|ied)|remark|feedback|notes|thoughts|inputs|antwort|kommentar|anmerkung|réponse|répond|remarque|` +
		`respuesta|respond|comentario|resposta|comentário|rispost|antwoord|opmerking|reactie|svar|odpowied|komentarz|uwagi|ответ|коммент|回复|回覆|答复|回答|返信|コメント|답변`
	placeWords = `below|embedded|interspersed|interleaved|within|in (the |your )?(text|e?-?mail|message|body)|(marked|tagged|prefixed) |unten|im text|dessous|plus bas|dans le (texte|corps)|` +
		`abajo|debajo|entre líneas|abaixo|sotto|nel testo|hieronder|in de tekst|nedan|nedenfor|poniżej|w tekście|w treści|ниже|по тексту|в тексте|如下|下面|下方|下文|以下|下記|文中|아래|본문`
	colorWords = `\b(in|en|em|na) (red|blue|green|purple|orange|bold|colou?r|caps|rot|blau|grün|rouge|bleu|vert|rojo|azul|verde|vermelho|rosso|blu|rood|blauw|czerwono|niebiesko)\b|` +
		`красным|синим|[红紅蓝藍][色字]|[赤青]字|빨간|파란`

	maxAnnouncement = 4 << 10 // bytes of a reply that are searched for an announcement
	maxAnswerTag    = 40      // bytes
)

// announcement matches lowercase text such as "see my comments below" or "answers in red".
var announcement = regexp.MustCompile(`\bin[- ]?lined?\b|インライン|인라인|\b(see|siehe|voir|ver|zie) (` + placeWords + `)\s*([.,!]|$|for |in )|` + colorWords +
	`|(` + answerWords + `)[^.?!]{0,40}(` + placeWords + `)|(` + placeWords + `)[^.?!]{0,25}(` + answerWords + `)`)

// announcesAnswers reports whether the start of a reply says that there are answers inside the quoted text.
func announcesAnswers(lines []textLine) bool {
	var own strings.Builder
	for _, l := range lines {
		if l.depth > 0 {
			continue
		}
		text := l.text[:min(len(l.text), maxAnnouncement-own.Len())]
		own.WriteString(text + " ")
		if own.Len() >= maxAnnouncement {
			break
		}
	}
	return announcement.MatchString(strings.ToLower(strings.TrimSpace(own.String())))
}

// isAnsweredInside reports whether the author seems to have written in the unmarked history that starts at
// line start. Only the newest message in it is searched, because older ones contain earlier answers.
func (h *historyFinder) isAnsweredInside(start int) bool {
	names := strings.FieldsFunc(strings.ToLower(h.author), func(r rune) bool { return !unicode.IsLetter(r) })
	body := h.headerEnd(start, names)
	if body == len(h.lines) {
		return announcesAnswers(h.lines[:start])
	}
	hasMarks := h.lines[body].depth > 0 // so the lines without marks are new
	if hasMarks || announcesAnswers(h.lines[:start]) {
		return true
	}
	ownColor := h.colorOf(0)
	if ownColor == h.colorOf(body) {
		ownColor = ""
	}
	maySign := len(names) > 0 && !h.isFrom(start, names[0])
	end := min(h.footerStart(start), body+maxMessageLines)
	for i := body; i < end && !h.startsHeader(i); i++ {
		l := h.lines[i]
		if l.depth > 0 {
			continue
		}
		maySign = maySign && !datedLine.MatchString(l.text) // an older message follows
		signed := maySign && i > body && (strings.EqualFold(l.text, names[0]) || l.text == h.author)
		if signed || hasAnswerTag(l.text, names) || ownColor != "" && h.colorOf(i) == ownColor {
			return true
		}
	}
	return false
}

// colorOf returns the color of line i, or "" for the default.
func (h *historyFinder) colorOf(i int) string {
	if h.markup == nil {
		return ""
	}
	return h.markup[i].color
}

// isFrom reports whether the sender in the header at or just below line start has the given lowercase name.
func (h *historyFinder) isFrom(start int, name string) bool {
	return slices.ContainsFunc(h.lines[start:min(start+3, len(h.lines))], func(l textLine) bool {
		return fromLine.MatchString(l.text) && strings.Contains(strings.ToLower(l.text), name)
	})
}

// headerEnd returns the line after the header that is at or just below line start. One line of a field
// may be wrapped.
func (h *historyFinder) headerEnd(start int, names []string) int {
	end := start + 1
	for i := end; i < min(start+maxHeaderLines, len(h.lines)) && i <= end+1; i++ {
		l := h.lines[i]
		if i > start+2 && fromLine.MatchString(l.text) { // the next header
			break
		}
		if isField(l) && !strings.HasSuffix(l.text, ":") && !hasAnswerTag(l.text, names) {
			end = i + 1
		}
	}
	return end
}

// answerTag matches the mark that people put before an answer: "[Ann]", "<Ann>", "Ann>" or "Ann: ".
var answerTag = regexp.MustCompile(`^[*>\s-]*(?:[\[<(]([\pL .]+)[\]>)]|([\pL ]+)(?:>|:\s+\S))`)

// hasAnswerTag reports whether a line starts with a tag that has one of the author's names, or the initials.
func hasAnswerTag(line string, names []string) bool {
	m := answerTag.FindStringSubmatch(line[:min(len(line), maxAnswerTag)])
	if m == nil || len(names) == 0 {
		return false
	}
	first, _, _ := strings.Cut(strings.TrimSpace(m[1]+m[2]), " ")
	a, b := string([]rune(names[0])[0]), string([]rune(names[len(names)-1])[0])
	isInitials := first == strings.ToUpper(a+b) || first == strings.ToUpper(b+a)
	return isInitials || slices.Contains(names, strings.ToLower(first))
}
