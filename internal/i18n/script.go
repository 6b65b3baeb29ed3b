package i18n

import (
	"encoding/json"
	"regexp"
	"strconv"
)

// scriptCall matches tr("text" and trn("one", "many".
var scriptCall = regexp.MustCompile(`\btr\("([^"\\]+)"|\btrn\("([^"\\]+)",\s*"([^"\\]+)"`)

func scriptMessages(source string) (list []message) {
	for _, m := range scriptCall.FindAllStringSubmatch(source, -1) {
		list = append(list, message{Text(m[1] + m[2]), Text(m[3])})
	}
	return list
}

// ForScripts returns JSON with the translations that some JavaScript uses, or "" for English.
func (l *Language) ForScripts(source string) string {
	if l == nil {
		return ""
	}
	table := struct {
		Texts map[Text][]string `json:"texts"`
		Forms string            `json:"forms"` // the plural form of 0 to 199; larger numbers repeat the last hundred
	}{Texts: make(map[Text][]string)}
	for _, m := range scriptMessages(source) {
		table.Texts[m.one] = l.forms(m)
	}
	for n := range int64(200) {
		table.Forms += strconv.Itoa(l.form(n))
	}
	encoded, _ := json.Marshal(table) // strings can always be encoded
	return string(encoded)
}
