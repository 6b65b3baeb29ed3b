package report

import (
	"strings"
	"time"
)

// words returns what people read. Its lines end in CR LF.
func (w *writer) words(worst Action) string {
	var t text
	t.para("", "This is the mail system of "+line(w.m.Domain)+".")
	for a := worst; a <= Delivered; a++ {
		var list []*Recipient
		for i := range w.m.Recipients {
			if r := &w.m.Recipients[i]; min(r.Action, Delivered) == a {
				list = append(list, r)
			}
		}
		if len(list) == 0 {
			continue
		}
		t.para("", introduction(a, len(list) == 1))
		if a == worst {
			w.which(&t)
		}
		for _, r := range list {
			w.recipient(&t, r)
		}
	}
	t.para("", "The rest is for mail programs and administrators: the same in technical terms, and your message or its header.")
	return t.String()
}

// introduction says what happened to one recipient or to several.
func introduction(a Action, one bool) string {
	s := [...]string{
		"Your message could not be delivered to the recipients below. It will not be tried again.",
		"Your message has not reached the recipients below yet. You need not do anything: this mail system keeps trying, and will tell you if it has to give up.",
		"Your message was passed on to the mail servers of the recipients below. They send no reports of their own, so you will hear no more unless something goes wrong.",
		"Your message was delivered to the recipients below.",
	}[a]
	if one {
		s = strings.NewReplacer("recipients", "recipient", "mail servers", "mail server", "They send no reports of their own", "It sends no reports of its own").Replace(s)
	}
	return s
}

// which says what message this is about.
func (w *writer) which(t *text) {
	about := ""
	if s := clip(w.about.SubjectText(), 200); s != "" {
		about = "Subject: " + s
	}
	t.lines("    ", about, day("Sent: ", w.m.Arrived))
}

// recipient says what became of the message for one recipient, and what to do.
func (w *writer) recipient(t *text, r *Recipient) {
	t.lines("", line(r.Address.String()))
	if r.Action <= Delayed {
		what, advice := r.explain()
		t.para("    ", what)
		if r.Action == Failed {
			t.para("    ", advice)
		} else {
			t.lines("    ", day("It will be tried until ", r.RetryUntil))
		}
	}
	if said := line(r.Reply); said != "" {
		who := "Our own server noted:"
		if r.answered() && r.Remote == "" {
			who = "The recipient's mail system answered:"
		} else if r.answered() {
			who = "The server " + line(r.Remote) + " answered:"
		}
		t.lines("    ", who)
		t.para("    > ", said)
	}
}

// day returns a time as people write it, behind some words; nothing for no time.
func day(words string, t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return words + t.UTC().Format("Monday, 2 January 2006, 15:04 UTC")
}

// explain returns what a status code means, and what the sender of a message that
// failed can do (RFC 3463, and the registry that goes with it). The class says only
// whether it was for good.
func explain(status string) (what, advice string) {
	const (
		askThem = "Please ask the recipient in another way, by telephone for example."
		askUs   = "Please show this message to whoever looks after your mail system."
		again   = "Please send the message again later, or reach the recipient in another way."
	)
	code := status[2:]
	switch code {
	case "1.0", "1.1", "1.3", "1.6":
		return "There is no mailbox with this address.",
			"Please check the address for typing mistakes and send the message again. If the address looks right, it may no longer be in use."
	case "1.7", "1.8":
		return "The recipient's mail system rejected your sender address. The recipient's address may well be correct.",
			"You probably cannot change that yourself. " + askUs
	case "1.2", "4.4":
		return "The part of the address behind the @ does not exist, or has no mail server that ours can send to.",
			"Please check this part of the address for typing mistakes and send the message again. If it looks right, p" + askUs[1:]
	case "1.10":
		return "The part of the address behind the @ belongs to somebody who takes no mail there.",
			"Please check the address for typing mistakes. " + askThem
	case "2.0", "2.1":
		return "The mailbox exists, but takes no messages at present.", again
	case "2.2":
		return "The recipient's mailbox is full.", again
	case "2.3", "3.4":
		return "The message is too big for the recipient's mail system.",
			"Please send it without attachments or with smaller ones, or send a link to the files instead."
	case "3.0", "3.1", "3.2":
		return "The recipient's mail system has a problem of its own, or is overloaded.", again
	case "4.0", "4.1", "4.2", "4.3", "4.5", "4.7":
		return "The recipient's mail system could not be reached, or did not take the message in time.", again
	case "4.6":
		return "The message went round in a circle between mail servers.", askUs
	case "6.7":
		return "This address has non-ASCII characters before the @, which the recipient's mail system does not support.",
			"Please use an address with the letters a to z only, if there is one."
	case "6.9":
		return "The header of your message has non-ASCII characters that cannot be encoded, and the recipient's mail system does not support them. This recipient's address is not the cause.",
			"Please send the message again without addresses in From, To, Cc or Reply-To that have such characters before the @."
	}
	switch {
	case code == "7.511", code == "7.708", len(code) == 5 && "7.606" <= code && code <= "7.649": // Microsoft
		return "The recipient's mail system blocks mail from our server. The content of your message is not the cause.",
			"You cannot change that yourself. " + askUs
	case strings.HasPrefix(code, "7.2") && len(code) == 4, code == "7.30", code == "7.31", code == "7.32", code == "7.40", code == "7.509", code == "7.515":
		return "The recipient's mail system doubts that the message really comes from your address.",
			"You cannot change that yourself. " + askUs
	case strings.HasPrefix(code, "7."):
		return "The recipient's mail system refused the message. Mostly that means that it was taken for spam, or that only certain senders may write to this address.",
			"Please write again in other words, without links and attachments. If that is refused too, p" + askUs[1:]
	}
	return "The recipient's mail system did not accept the message.", "Its answer may say why. If it does not help you, p" + askUs[1:]
}

// A text is made of paragraphs with an empty line between them.
type text struct{ b strings.Builder }

// String returns the text.
func (t *text) String() string { return t.b.String() }

// para adds a paragraph, with indent before each line.
func (t *text) para(indent, s string) {
	t.gap()
	col := 0
	for word := range strings.FieldsSeq(s) {
		switch {
		case col == 0:
			t.b.WriteString(indent)
			col = len(indent)
		case col+1+len(word) > width:
			t.b.WriteString("\r\n" + indent)
			col = len(indent)
		default:
			t.b.WriteByte(' ')
			col++
		}
		t.b.WriteString(word)
		col += len(word)
	}
	t.b.WriteString("\r\n")
}

// lines adds a paragraph of lines that stay as they are, but for empty ones.
func (t *text) lines(indent string, lines ...string) {
	begun := false
	for _, s := range lines {
		if s == "" {
			continue
		}
		if !begun {
			t.gap()
		}
		begun = true
		t.b.WriteString(indent + s + "\r\n")
	}
}

func (t *text) gap() {
	if t.b.Len() > 0 {
		t.b.WriteString("\r\n")
	}
}
