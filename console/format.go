package console

import (
	"html/template"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/audittext"
	"github.com/covey-mail/covey/internal/admin/ruletext"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/node/control"
)

func templateFuncs(now func() time.Time) template.FuncMap {
	return template.FuncMap{
		"link": link, "join": strings.Join, "size": formatSize, "sentence": sentence, "runs": textRuns,
		"role": roleLabel, "capitalize": capitalize, "isTrue": isTrue, "summarize": summarize, "protocol": protocolLabel,
		"auditSentence": audittext.Sentence, "problem": problemText, "splitAfter": strings.SplitAfter, "summary": summarizeDomain,
		"conditions": ruletext.Conditions,
		"duration":   func(seconds int64) string { return formatDuration(time.Duration(seconds) * time.Second) },
		"warnAt":     func(quota int64) int64 { return quota / 10 * 8 },
		"number":     func(n any) string { return formatNumber(toInt(n)) },
		"plural":     func(n any, noun string) string { return plural(toInt(n), noun) },
		"time":       func(t time.Time) template.HTML { return timeElement(t, "minute", "2 Jan 2006, 15:04 UTC") },
		"second":     func(t time.Time) template.HTML { return timeElement(t, "second", "2 Jan, 15:04:05 UTC") },
		"date":       func(t time.Time) template.HTML { return timeElement(t, "day", "2 Jan 2006") },
		"ago":        func(t time.Time) string { return relativeTime(t, now()) },
	}
}

// toInt converts a count from a template, where both int and int64 occur.
func toInt(n any) int64 {
	if i, ok := n.(int); ok {
		return int64(i)
	}
	return n.(int64)
}

// timeElement formats t in UTC. The script converts it to the browser's time zone.
func timeElement(t time.Time, precision, layout string) template.HTML {
	t = t.UTC()
	return template.HTML(`<time datetime="` + t.Format(time.RFC3339) + `" data-to="` + precision + `">` + t.Format(layout) + `</time>`)
}

// relativeTime returns a text such as "5 minutes ago" or "in 2 hours".
func relativeTime(t, now time.Time) string {
	d := t.Sub(now)
	switch {
	case d <= -time.Minute:
		return formatDuration(-d) + " ago"
	case d <= 0:
		return "just now"
	}
	return "in " + formatDuration(d)
}

// formatDuration rounds d to its largest convenient unit.
func formatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d >= 2*day:
		return plural(int64(d.Round(day)/day), "day")
	case d >= time.Hour:
		return plural(int64(d.Round(time.Hour)/time.Hour), "hour")
	case d >= time.Minute:
		return plural(int64(d/time.Minute), "minute")
	}
	return plural(int64(d/time.Second), "second")
}

// formatSize formats bytes in the binary units in which quotas are given.
func formatSize(n int64) string {
	s := bytesize.Format(n)
	if i := strings.IndexFunc(s, unicode.IsLetter); i > 0 {
		return strings.TrimSuffix(strings.TrimSpace(s[:i]), ".0") + "\u00a0" + s[i:]
	}
	return s
}

// formatNumber formats a count with thousands separators.
func formatNumber(n int64) string {
	s := strconv.FormatInt(n, 10)
	for i := len(s) - 3; i > 0 && s[i-1] != '-'; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return s
}

func plural[N int | int64](n N, noun string) string {
	switch {
	case n == 1:
	case strings.HasSuffix(noun, "s"):
		noun += "es"
	default:
		noun += "s"
	}
	return formatNumber(int64(n)) + " " + noun
}

// sentence turns the text of an error into a sentence. A leading address or name keeps its case.
func sentence(text string) string {
	text = strings.ReplaceAll(strings.TrimSpace(text), "`", `"`)
	if text == "" {
		return ""
	}
	if word, _, _ := strings.Cut(text, " "); !strings.ContainsAny(word, "@./_") {
		text = capitalize(text)
	}
	return strings.TrimSuffix(text, ".") + "."
}

// flagNames replaces the flags of covey user import with the fields of the import form.
var flagNames = strings.NewReplacer("with --columns ", "with the Columns option set to ", "--columns", "the Columns option", "--encoding ", "the Encoding option set to ")

// problemText is like sentence, for the text of an error that was written for the command line.
func problemText(text string) string {
	return sentence(control.Message(covey.Errorf(covey.Invalid, "%s", flagNames.Replace(text))))
}

func capitalize(text string) string {
	if text == "" {
		return ""
	}
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}

// protocolLabel names the protocol of a login.
func protocolLabel(protocol string) string {
	switch protocol {
	case "web":
		return "Browser"
	case "dav":
		return "CalDAV/CardDAV"
	case "submission":
		return "SMTP"
	}
	return strings.ToUpper(protocol)
}

func isTrue(b *bool) bool { return b != nil && *b }
