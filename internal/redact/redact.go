// Package redact removes credentials from URLs, and from the requests that earlier versions stored in the
// audit log. It does not decide which fields of a new request are logged; package control does.
//
// The directory's state machine stores the results, so changing any of them requires a new cluster level.
// Redacting a result again does not change it.
package redact

import (
	"encoding/json"
	"slices"
	"strings"
)

// Mark stands in for what was removed.
const Mark = "(redacted)"

// URL cuts a text after the scheme of a URL that may have credentials in its user, query or fragment. It
// does not parse the URL, because a password can make that invalid: https://ann:p/w@host. A text that the
// audit log has shortened may have lost its "@", and is cut too.
func URL(text string) string {
	scheme, rest, _ := strings.Cut(text, "://")
	if strings.ContainsAny(rest, "@?#…") {
		return scheme + "://" + Mark
	}
	return text
}

// Server is like URL for the address of a server, which may have no scheme: ann:password@host:587.
func Server(text string) string {
	text = URL(text)
	if strings.ContainsAny(text, "@?#…") {
		return Mark
	}
	return text
}

// Field returns the logged value of a request's field without its secrets.
func Field(name, value string) string {
	switch {
	case name == "account" && strings.HasPrefix(value, "{"): // a whole account in JSON, possibly cut short
		return Mark
	case name == "via", name == "issuer", name == "webmail_url":
		return Server(value)
	}
	return URL(value)
}

// Request applies Field to a JSON object of strings. If that may have a secret but cannot be parsed, or if
// the result is longer than limit bytes, the result is empty.
func Request(request string, limit int) string {
	// A search reads up to 100,000 entries, and few need parsing.
	signs := []string{`"account"`, `"via"`, `"issuer"`, `"webmail_url"`, "://"}
	if !slices.ContainsFunc(signs, func(sign string) bool { return strings.Contains(request, sign) }) {
		return request
	}
	var fields map[string]string
	if json.Unmarshal([]byte(request), &fields) != nil {
		return ""
	}
	changed := false
	for name, value := range fields {
		fields[name] = Field(name, value)
		changed = changed || fields[name] != value
	}
	if !changed {
		return request
	}
	b, _ := json.Marshal(fields) // strings cannot fail, and the keys are sorted
	if len(b) > limit {
		return ""
	}
	return string(b)
}
