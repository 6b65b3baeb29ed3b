// Package audittext describes the entries of the audit log in sentences, for the console and for
// covey audit. The log stores an operation's name and the fields of its request, so old entries get
// the current wording.
//
// An operation without a phrase, such as one of a newer node, is described by its name and its fields.
// The result is plain text with untrusted parts, and is not meant to be parsed.
package audittext

import (
	"cmp"
	"maps"
	"regexp"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// Sentence returns what an entry's caller did or tried to do, such as "Created the account
// ann@example.org (quota: 5 GiB)."
func Sentence(e admin.AuditEntry) string {
	fields := make(map[string]string)
	maps.Copy(fields, e.Request)
	text := fill(choosePhrase(e, fields), e, fields)
	switch e.Outcome {
	case directory.AuditOK:
		verb, rest, _ := strings.Cut(text, " ")
		verb = pastTense(verb)
		text = strings.ToUpper(verb[:1]) + verb[1:] + " " + rest
	case directory.AuditStarted:
		text = "Began to " + text
	default:
		text = "Tried to " + text
	}
	maps.DeleteFunc(fields, func(_, value string) bool { return value == e.Target })
	if list := details(fields); len(list) > 0 {
		text += " (" + strings.Join(list, "; ") + ")"
	}
	return text + "."
}

// choosePhrase returns the first phrase that applies to an entry, and deletes the field that selected it.
func choosePhrase(e admin.AuditEntry, fields map[string]string) string {
	for _, p := range phrases() {
		operation, condition, _ := strings.Cut(p.when, " ")
		name, want, exact := strings.Cut(condition, "=")
		if value, has := fields[name]; operation == e.Operation && (condition == "" || has && (!exact || value == want)) {
			delete(fields, name)
			return p.text
		}
	}
	if e.Target == "" {
		return "run “{operation}”"
	}
	return "run “{operation}” for {target}"
}

// placeholder matches {field}, and {field|text if it is missing}.
var placeholder = regexp.MustCompile(`\{(\w+)(?:\|([^}]*))?\}`)

// fill replaces the placeholders of a phrase, and deletes the fields that it has used.
func fill(phrase string, e admin.AuditEntry, fields map[string]string) string {
	return placeholder.ReplaceAllStringFunc(phrase, func(text string) string {
		m := placeholder.FindStringSubmatch(text)
		name, missing := m[1], cmp.Or(m[2], "(unknown)")
		switch name {
		case "operation":
			return strings.NewReplacer(".", " ", "-", " ").Replace(e.Operation)
		case "target":
			return cmp.Or(e.Target, missing)
		}
		value := formatValue(name, fields[name])
		delete(fields, name)
		return cmp.Or(value, missing)
	})
}

func pastTense(verb string) string {
	switch verb {
	case "set", "reset", "let", "read":
		return verb
	case "log", "stop":
		return verb + verb[len(verb)-1:] + "ed"
	case "give":
		return "gave"
	case "hold":
		return "held"
	case "make":
		return "made"
	case "retry":
		return "retried"
	case "run":
		return "ran"
	case "withdraw":
		return "withdrew"
	}
	return strings.TrimSuffix(verb, "e") + "ed"
}
