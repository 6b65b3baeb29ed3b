package clutter

import (
	"regexp"
	"slices"
	"strings"
)

// The words of notices, in English, German, French, Spanish, Portuguese, Italian, Dutch, Swedish, Danish,
// Polish, Czech, Russian, Japanese, Chinese and Korean. A space stands for the start or end of a word.
const (
	mailWords = `mail|message|newsletter| issue |nachricht|courriel|lettre|mensaje|correo|boletín|mensagem|messaggio|bericht|nieuwsbrief|brev|mejl|` +
		`wiadomoś|zpráv|письм|сообщени|рассылк|メール|メルマガ|邮件|郵件|메일`
	thisWords = ` this | diese| ce | cet | cette | este | esta | quest| deze | dit | detta | det här | dette | denne | ta | tej | tę | ten |` +
		` tento | это|この|本メール|此|本邮件|本郵件| 이 | 본 `
	viewWords = ` view| display| see| read| show| open| render|darstell|dargestellt|anzeig|angezeigt|sehen |öffnen | lesen | lesbar|` +
		` affich| voir | visuali| lire | lisez | consult| ver | verlo | ves | vea | veja | leer | abr| vedi| legg|bekijk| lees| lezen |weergegeven|` +
		` vis| läs| læs| se | öppna|wyświetl| zobacz| otwórz| widzisz|zobraz|отобража|смотр|откр|表示|ご覧|見る|查看|显示|顯示|浏览|瀏覽|보이|보기|보시`
	browserWords = `browser|navigateur|navegador|webbläsar|przeglądar|prohlížeč|браузер|ブラウザ|浏览器|瀏覽器|브라우저`
	onlineWords  = ` online | on line | web | webpage | en ligne | en línea |ウェブ|网页|網頁|在线|웹`
	versionWords = `version|versión|versão|versie|wersj|verze|верси|ansicht|版|버전`
	troubleWords = ` trouble| problem| difficult| cannot | can t | unable | not | nicht | pas | no | não | non | niet | inte | ikke | nie | не |` +
		`ない|无法|無法|不能|않|안 `
	properlyWords = ` correct| properly | richtig | korrekt| corret| goed | poprawn| prawidłow|správně|правильно|корректно|正しく|うまく|正常|제대로`
	clientWords   = ` client| reader| program| software | support| capable | enabled |unterstütz| logiciel| soporta| suporta|obsług|поддерж|対応|支持|지원`
	clickWords    = ` click| here | klick| hier | cliqu| ici | clic| aquí | aqui | qui | klik| här | tutaj | zde |здесь|сюда|нажмите|こちら|点击|點擊|여기|클릭`

	// A person who complains that a message cannot be read has not written a notice.
	firstPerson = ` i can| i don t | i have | i am | i m | my | ich | mein| je ne | mon | puedo | consigo | riesco | ik | jag | mogę | я `

	// Phrases that make a notice by themselves.
	noticePhrases = `webversi|onlineversi|browserversi|webansicht|browseransicht|onlineansicht|webbversion|` +
		` to your address book | safe sender| ihrem adressbuch | votre carnet d adresses |` +
		` you are receiving this | you re receiving this | you received this | you have received this | to unsubscribe | unsubscribe here |` +
		` begin pgp signed message `
)

// Lengths of sentences, in bytes.
const (
	maxLabel  = 32  // such as "View online"
	maxLink   = 70  // such as "Klicken Sie hier, um zur Ansicht im Browser zu wechseln"
	maxNotice = 300 // anything longer has more to say
)

var sentenceEnd = regexp.MustCompile(`[.?!] |[。？！]| [|•·] `)

// WithoutNotices returns a paragraph without the sentences that are about displaying the message, and
// without a "Click here" that follows one.
func WithoutNotices(paragraph string) string {
	var out strings.Builder
	afterNotice := false
	for paragraph != "" {
		end := len(paragraph)
		if at := sentenceEnd.FindStringIndex(paragraph); at != nil {
			end = at[1]
		}
		if end <= maxNotice {
			s := newSentence(paragraph[:end])
			afterNotice = s.isNotice() && !s.has(firstPerson) || afterNotice && len(s) <= maxLink && s.has(clickWords)
		} else {
			afterNotice = false
		}
		if !afterNotice {
			out.WriteString(paragraph[:end])
		}
		paragraph = paragraph[end:]
	}
	return strings.TrimRight(out.String(), " |•·")
}

// A sentence is in lower case, and has a space instead of punctuation and at both ends.
type sentence string

func newSentence(text string) sentence {
	words := strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !isWordPart(r) })
	return sentence(" " + strings.Join(words, " ") + " ")
}

// has reports whether s has a word from any of the lists.
func (s sentence) has(lists ...string) bool {
	return slices.ContainsFunc(lists, func(list string) bool {
		for word := range strings.SplitSeq(list, "|") {
			if strings.Contains(string(s), word) {
				return true
			}
		}
		return false
	})
}

// isNotice needs several kinds of words together, because each of them is common in other sentences.
func (s sentence) isNotice() bool {
	switch {
	case s.has(noticePhrases):
		return true
	case len(s) <= maxLabel && s.has(onlineWords, browserWords) && s.has(viewWords, versionWords): // "Web version"
		return true
	case len(s) <= maxLink && s.has(browserWords) && s.has(viewWords) && !s.has(troubleWords): // "Open it in your browser"
		return true
	case !s.has(mailWords):
		return false
	case s.has("html"): // "Your mail client does not support HTML"
		return s.has(viewWords, clientWords)
	case !s.has(viewWords):
		return false
	case s.has(browserWords, properlyWords): // "Email not displaying correctly?"
		return true
	}
	return s.has(thisWords) && s.has(onlineWords, troubleWords, " text ") // "Can't see this email?"
}
