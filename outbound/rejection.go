package outbound

import (
	"slices"
	"strings"

	"github.com/covey-mail/covey/outbound/client"
)

// This file recognizes kinds of rejections by their text. Status codes are not enough: Exim and
// qmail send none, and Postfix uses 5.7.1 for almost everything.

// replyText returns a reply's text in lower case, without the addresses and links that it quotes.
func replyText(r client.Reply) string {
	words := strings.Fields(strings.ToLower(strings.Join(r.Lines, " ")))
	return strings.Join(slices.DeleteFunc(words, func(w string) bool { return strings.Contains(w, "@") || strings.Contains(w, "://") }), " ")
}

func containsAny(text string, phrases ...string) bool {
	return slices.ContainsFunc(phrases, func(p string) bool { return strings.Contains(text, p) })
}

// rejectsClient reports whether a server refuses to relay for this host or requires authentication.
func rejectsClient(r client.Reply) bool {
	text, policy := replyText(r), strings.HasPrefix(r.Enhanced, "5.7.")
	switch {
	case r.Code == 530, r.Code == 535, r.Code == 538, slices.Contains([]string{"5.7.8", "5.7.57", "5.7.64"}, r.Enhanced):
		return true
	case r.Code < 500, strings.HasPrefix(r.Enhanced, "5.1."), strings.HasPrefix(r.Enhanced, "5.2."), containsAny(text, "user unknown", "unknown user", "no such user"):
		return false // as in "User unknown in relay recipient table"
	case r.Stage == client.AtEnd: // other rejections at this stage are about the content
		return policy && strings.Contains(text, "relay")
	}
	return policy && strings.Contains(text, "recipient address rejected: access denied") || containsAny(text,
		"relay", "rcpthosts", "client host", "authentication required", "authentication is required", "not authenticated", "authenticate first", "must authenticate")
}

// tooBig reports whether a reply rejects the message because of its size.
func tooBig(r client.Reply) bool {
	if r.Enhanced != "" && r.Enhanced != "5.0.0" {
		return r.Enhanced == "5.3.4" || r.Enhanced == "5.2.3"
	}
	text := replyText(r)
	return containsAny(text, "message size", "too large", "too big", "size limit") && !containsAny(text, "mailbox", "quota")
}

// rejectsNullSender reports whether a reply to a transaction from <> rejects that sender. Many
// servers delay their verdict on the sender until RCPT or the end of the data.
func rejectsNullSender(r client.Reply) bool {
	return r.Code >= 500 && (r.Stage == client.AtMail || r.Enhanced == "5.1.7" || r.Enhanced == "5.1.8" ||
		containsAny(replyText(r), "<>", "sender", "mail from", "return path", "return-path", "reverse-path", "bounce"))
}
