package rules

import (
	"slices"
	"strconv"
	"strings"
)

// spamTags are subject prefixes that spam filters add.
var spamTags = []string{"[spam]", "{spam?}", "***spam***", "*** spam ***", "*****spam*****"}

// minSpamSCL is the lowest spam confidence level that Microsoft's filters treat as spam.
const minSpamSCL = 5

// marksSpam reports whether a header field is a spam filter's verdict that the message is spam.
// The sender of spam is usually forged, so a reply would be backscatter. Name and value are in
// lower case. Scores alone are ignored, because each site has its own threshold.
func marksSpam(name, value string) bool {
	switch name {
	case "subject":
		return slices.ContainsFunc(spamTags, func(tag string) bool { return strings.HasPrefix(value, tag) })
	case "x-rspamd-action", "x-spam-action":
		return slices.Contains([]string{"add header", "rewrite subject", "quarantine", "reject"}, strings.ReplaceAll(value, "_", " "))
	case "x-spamd-result": // Rspamd: "default: True [16.10 / 15.00]"
		return strings.HasPrefix(value, "default: true")
	case "x-ms-exchange-organization-scl":
		return spamSCL(value)
	case "x-forefront-antispam-report":
		_, level, ok := strings.Cut(value, "scl:")
		return ok && spamSCL(level)
	case "x-proofpoint-spam-details":
		return strings.HasPrefix(value, "rule=spam")
	case "x-bogosity", "x-crm114-status", "x-dspam-result":
		return spamVerdict(value)
	}
	// SpamAssassin's names, which other filters use too, some with a prefix of their own.
	for _, suffix := range []string{"-spam", "-spam-flag", "-spam-status", "-spam-result", "-spamcheck"} {
		if strings.HasPrefix(name, "x-") && strings.HasSuffix(name, suffix) {
			return spamVerdict(value)
		}
	}
	return false
}

// spamVerdict reports whether a value begins with a word that means "this is spam".
func spamVerdict(value string) bool {
	word := firstWord(value)
	return word == "yes" || word == "true" || word == "spam"
}

func spamSCL(value string) bool {
	level, err := strconv.Atoi(firstWord(value))
	return err == nil && level >= minSpamSCL
}

func firstWord(s string) string {
	if i := strings.IndexAny(s, " ,;:("); i >= 0 {
		return s[:i]
	}
	return s
}
