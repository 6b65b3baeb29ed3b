package mailrules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/mailrule"
)

// valueNotes points out values that are valid, but probably do not match what their author meant. It names
// the first value of each condition.
func valueNotes(r mailrule.Rule, dir *directory.Service) (notes []string) {
	note := func(values []string, suspect func(string) bool, format string) {
		if i := slices.IndexFunc(values, suspect); i >= 0 {
			notes = append(notes, fmt.Sprintf(format, values[i]))
		}
	}
	isExtension := func(v string) bool { return !strings.Contains(v, "*") && strings.LastIndexByte(v, '.') <= 0 }
	note(r.Attachments, isExtension, "attachment %q matches only a file with exactly that name; for an extension, write a pattern such as *.exe")

	isList := func(v string) bool { return strings.Contains(v, " *.") || strings.Contains(v, ";") }
	note(r.Attachments, isList, "attachment %q is a single pattern; separate several with commas")

	isEncoded := func(v string) bool { return strings.Contains(v, "=?") && strings.Contains(v, "?=") }
	note(r.Headers, isEncoded, "header %q has an encoded word, but rules match the decoded text")

	isExternal := func(v string) bool {
		domain := v[strings.LastIndexByte(v, '@')+1:]
		return r.Direction == mailrule.Incoming && !strings.Contains(domain, "*") && !dir.Local(strings.ToLower(domain))
	}
	note(r.Recipients, isExternal, "recipient %q is not local, so an incoming rule never matches it; the direction must be outgoing")
	return notes
}

// exceptionNotes says which rules still apply to the mail that an allow rule matches. It names the first
// rule for each reason.
func exceptionNotes(allow mailrule.Rule, table []mailrule.Rule) (notes []string) {
	if allow.Action != mailrule.Allow {
		return nil
	}
	noted := make(map[string]bool)
	earlier := true
	for _, r := range table {
		earlier = earlier && r.Name != allow.Name
		sameMail := r.Direction == allow.Direction || r.Direction == mailrule.Both || allow.Direction == mailrule.Both
		var reason string
		switch {
		case r.Action == mailrule.Allow || !sameMail:
		case allow.AtMessage() && !r.AtMessage():
			reason = "decides before the message has been read"
		case len(allow.Recipients) > 0 && r.AtMessage():
			reason = "decides for all recipients of a message"
		case earlier:
			reason = "comes first; to move the exception, add it again with --replace and --before"
		}
		if reason != "" && !noted[reason] {
			noted[reason] = true
			notes = append(notes, fmt.Sprintf("rule %s makes no exception to rule %s, which %s", allow.Name, r.Name, reason))
		}
	}
	return notes
}
