package inbound

import "bytes"

// Upstream returns the verdict for mail from a trusted MTA, given the start of the message. It
// returns nil unless a header field marks the message as spam:
//
//	X-Spam-Flag: YES
//	X-Spam: Yes
//	X-Spam-Status: Yes, score=7.1 ...
//
// Any such field counts, so a sender gains nothing by adding one that says No.
func (s *Service) Upstream(start []byte) *Verdict {
	name := findSpamFlag(start)
	if name == "" {
		return nil
	}
	v := &Verdict{Content: Content{Source: ReasonUpstream, Spam: true, Detail: name}}
	s.cfg.Metrics.count(v)
	return v
}

// findSpamFlag returns the name of a field that marks the message as spam, or "".
func findSpamFlag(start []byte) string {
	for len(start) > 0 && start[0] != '\r' {
		if start[0]|0x20 == 'x' {
			if name := spamFlag(start); name != "" {
				return name
			}
		}
		_, start, _ = bytes.Cut(start, []byte("\n"))
	}
	return ""
}

// spamFlag returns the name of the header's first field if that field marks the message as spam.
func spamFlag(header []byte) string {
	for _, name := range [...]string{"X-Spam-Flag", "X-Spam", "X-Spam-Status"} {
		value, ok := cutName(header, name)
		if !ok {
			continue
		}
		value = skipSpace(value)
		if end := bytes.IndexAny(value, " \t\r,;("); end >= 0 {
			value = value[:end]
		}
		if bytes.EqualFold(value, []byte("yes")) || bytes.EqualFold(value, []byte("true")) {
			return name
		}
	}
	return ""
}
