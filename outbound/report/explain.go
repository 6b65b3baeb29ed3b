package report

import (
	"slices"
	"strings"
)

// explain returns what happened to a recipient, and what the sender can do. Large providers use
// some status codes in ways of their own, so the text of the reply is consulted first.
func (r *Recipient) explain() (what, advice string) {
	status, text := r.status(), strings.ToLower(r.Reply)
	code := status[2:]
	has := func(phrases ...string) bool {
		return slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(text, p) })
	}
	switch {
	case code == "6.7" && has("sender's address"):
		return "Your own address has non-ASCII characters before the @, which the recipient's mail system does not support.",
			"Please send the message again from an address without such characters."
	case code == "6.7" && has("header"):
		status = "5.6.9"
	case !r.isRemoteReply():
	case has("sender address rejected", "sender verify failed", "sender rejected") && !strings.HasPrefix(code, "7."):
		status = "5.1.7"
	case code == "4.1" && has("recipient address rejected"), // Microsoft 365, for an unknown user
		code == "1.10" && !has("null mx", "nullmx") && has("recipient") && has("notfound", "not found"),
		slices.Contains([]string{"0.0", "1.0", "5.0"}, code) && has("user unknown", "unknown user", "no such user", "mailbox unavailable", "address rejected"):
		status = "5.1.1"
	case code == "1.0":
		status = "5.0.0" // "other address status" can refer to the sender or the recipient
	case strings.HasPrefix(text, "521"), strings.HasPrefix(text, "556"):
		status = "5.1.10"
	case code == "0.0" && strings.HasPrefix(text, "552") && has("message size", "too large", "too big", "size limit"):
		status = "5.3.4"
	case code == "7.1" && has("spf", "dkim", "dmarc"):
		status = "5.7.26"
	case (code == "7.1" || code == "0.0") && has("client host", "block list", "blocklist", "blacklist", "spamhaus"):
		status = "5.7.606"
	}
	return explain(status)
}
