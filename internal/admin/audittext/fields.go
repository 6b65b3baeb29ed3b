package audittext

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/textclean"
)

// notLogged is what the log stores instead of a secret or of personal data.
const notLogged = "(not logged)"

// details describes the fields that a phrase has no place for, sorted by name.
func details(fields map[string]string) (list []string) {
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		if fields[name] == notLogged {
			if text := unloggedLabel(name); text != "" {
				list = append(list, text)
			}
		} else if value := formatValue(name, fields[name]); value != "" && (fields[name] != "false" || hasState(name)) {
			list = append(list, label(name)+": "+value)
		}
	}
	return list
}

// unloggedLabel names a field whose presence says something even though its value is not logged.
func unloggedLabel(field string) string {
	return map[string]string{
		"password": "with a password", "hash": "with a password hash", "info": "name or profile", "client_secret": "new client secret",
		"target": "new destination", "reason": "with a reason", "reply": "with an automatic reply",
	}[field]
}

// hasState reports whether false is a value that was set, and not merely an option that was not used.
func hasState(field string) bool {
	s, ok := setting(field)
	return ok && s.Default != "" || slices.Contains([]string{"list", "members_only", "everyone", "named_senders", "keep_copy"}, field)
}

func setting(field string) (settings.Setting, bool) {
	all := append(settings.Account(), settings.Cluster()...)
	if i := slices.IndexFunc(all, func(s settings.Setting) bool { return s.Field() == field }); i >= 0 {
		return all[i], true
	}
	return settings.Setting{}, false
}

func label(field string) string {
	if s, ok := setting(field); ok {
		if s.Label[1] >= 'a' { // not an abbreviation
			return strings.ToLower(s.Label[:1]) + s.Label[1:]
		}
		return s.Label
	}
	special := map[string]string{
		"noPassword": "without a password", "forward": "forwarding", "targets": "delivers to", "at": "time of day", "list_id": "List-Id",
		"client_id": "client ID", "id": "ID", "untried": "without a test", "remove_second_factor": "turn off two-factor authentication",
		"removal": "removal ID", "selected": "messages selected", "messages": "total", "helo": "HELO", "larger": "larger than",
	}
	return cmp.Or(special[field], strings.ReplaceAll(field, "_", " "))
}

// formatValue returns a logged value as people read it, or "" if it says nothing.
func formatValue(field, value string) string {
	if field == "query" || field == "removal" || field == "text" { // free text, even if it looks like a list or a time
		return value
	}
	if n, err := strconv.ParseInt(value, 10, 64); err == nil {
		if text, ok := formatNumber(field, n); ok {
			return text
		}
	}
	if s, ok := setting(field); ok && s.Type.JSON != "string" && json.Valid([]byte(value)) {
		return s.Type.Format(json.RawMessage(value))
	}
	if field == "keep" {
		if r, err := backup.ParseRetention(value); err == nil {
			return r.Describe()
		}
	}
	if t, err := time.Parse(time.RFC3339, value); err == nil {
		if t.IsZero() {
			return ""
		}
		return t.UTC().Format("2 Jan 2006, 15:04 UTC")
	}
	switch {
	case field == "accounts" && !strings.HasPrefix(value, `["`): // of an import
		return strings.ReplaceAll(value, " ", ", ")
	case value == "true":
		return "yes"
	case value == "false":
		return "no"
	case value == "[]":
		return "none"
	case strings.HasPrefix(value, `["`):
		return formatList(value)
	case strings.HasPrefix(value, `{"`):
		return formatObject(value)
	}
	return value
}

func formatNumber(field string, n int64) (string, bool) {
	limit := slices.Contains([]string{"quota", "rate", "hourly", "daily", "bounces"}, field)
	switch {
	case limit && n < 0:
		return "default", true
	case limit && n == 0:
		return "unlimited", true
	case field == "quota" || field == "bytes" || field == "larger":
		return bytesize.Format(n), true
	case field == "messages":
		return textclean.Plural(n, "message"), true
	case field == "rate":
		return bytesize.Format(n) + " per second", true
	case field == "every" && n > 0 && n < 1<<32:
		count, unit := backup.SplitAge(time.Duration(n) * time.Second)
		return textclean.Plural(count, unit.Name), true
	case field == "at":
		return time.Unix(n, 0).UTC().Format("15:04 UTC"), true
	case field == "first", field == "limit": // of one request in a series
		return "", true
	}
	return "", false
}

// withoutSyntax removes the punctuation from JSON that the log has truncated.
func withoutSyntax(value string) string {
	return strings.NewReplacer(`","`, ", ", `":`, ": ", `"`, "", "[", "", "]", "", "{", "", "}", "").Replace(value)
}

func formatList(value string) string {
	var list []string
	if json.Unmarshal([]byte(value), &list) != nil {
		return withoutSyntax(value)
	}
	return strings.Join(list, ", ")
}

// formatObject formats a nested request, such as an account's forwarding.
func formatObject(value string) string {
	var raw map[string]json.RawMessage
	if json.Unmarshal([]byte(value), &raw) != nil {
		return withoutSyntax(value)
	}
	fields := make(map[string]string)
	for name, value := range raw {
		text := string(value)
		_ = json.Unmarshal(value, &text) // unquotes a string, and leaves other values in JSON
		if text != "null" {
			fields[name] = text
		}
	}
	list := details(fields)
	for i, text := range list {
		list[i] = strings.Replace(text, ": ", " ", 1)
	}
	return strings.Join(list, ", ")
}
