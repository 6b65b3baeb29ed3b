package message

// Part returns the part with the given IMAP part number (RFC 9051 section 6.4.5), or nil if there
// is none. An empty number selects the message itself.
func (s *Summary) Part(number []int) *Part { return s.find(number) }

// Param returns a Content-Type parameter, decoded if it is an extended one (RFC 2231), or "" if it
// is absent.
func (p *Part) Param(name string) string { return param(p.Params, name) }

// FileName returns the part's decoded file name on one line, or "" if it has none. It also decodes
// RFC 2047 encoded words, which many senders use here, sometimes together with RFC 2231. The result
// is untrusted and is not safe to use as a path.
func (p *Part) FileName() string {
	name := ""
	if p.Rare != nil {
		name = param(p.Rare.DispositionParams, "filename")
	}
	if name == "" {
		name = param(p.Params, "name")
	}
	return decodeText(name)
}

// NameText returns the decoded display name, on one line.
func (a *Address) NameText() string { return decodeText(a.Name) }

// Given returns as much of the address as the sender supplied; some devices omit the domain.
// complete reports whether mail can be sent to it.
func (a *Address) Given() (text string, complete bool) {
	switch {
	case a.Mailbox == missingMailbox:
		return "", false
	case a.Host == missingHost, a.Host == "": // for a group, just its name
		return a.Mailbox, false
	}
	return a.Mailbox + "@" + a.Host, true
}
