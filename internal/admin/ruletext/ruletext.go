// Package ruletext describes mail rules for the lists of the CLI and the console. Its text is for people,
// and cannot be parsed back.
package ruletext

import (
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/node/admin"
)

// Conditions describes the conditions in one line, such as "sender *@example.net; attachment *.exe, *.js".
// It shows at most maxValues values of each list.
func Conditions(c admin.RuleConditions, maxValues int) string {
	var parts []string
	add := func(name string, values ...string) {
		if len(values) == 0 || values[0] == "" {
			return
		}
		text := name + " " + strings.Join(values[:min(len(values), maxValues)], ", ")
		if more := len(values) - maxValues; more > 0 {
			text += fmt.Sprintf(" and %d more", more)
		}
		parts = append(parts, text)
	}
	add("client", c.Clients...)
	add("helo", c.HELO...)
	add("tls", c.TLS)
	add("account", c.Accounts...)
	add("sender", c.Senders...)
	add("recipient", c.Recipients...)
	for _, headers := range byField(c.Headers) {
		add("header", headers...)
	}
	add("attachment", c.Attachments...)
	if c.Larger > 0 {
		add("larger than", bytesize.Format(c.Larger))
	}
	add("spam", c.Spam...)
	return strings.Join(parts, "; ")
}

// byField groups header values by their field name, because each field is a condition of its own.
func byField(headers []string) [][]string {
	var fields []string
	var groups [][]string
	for _, header := range headers {
		field, _, _ := strings.Cut(header, ":")
		field = strings.ToLower(strings.TrimSpace(field))
		if i := slices.Index(fields, field); i >= 0 {
			groups[i] = append(groups[i], header)
			continue
		}
		fields = append(fields, field)
		groups = append(groups, []string{header})
	}
	return groups
}
