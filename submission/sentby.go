package submission

import (
	"slices"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/rawheader"
	"github.com/covey-mail/covey/internal/textclean"
)

// A Colleague is a delegate who sent a message from a shared mailbox. It holds the name and address
// of that time, so the message is not credited to a later owner of the address. It is stored in the
// Covey-Draft header field, which recipients do not get from any version of Covey.
type Colleague struct {
	Name    string `json:",omitempty"`
	Address string
}

// colleague returns the user if they are a delegate, and otherwise the zero value.
func (s *Session) colleague() (c Colleague) {
	d := s.user.Account.Delegate
	if d == nil {
		return c
	}
	fields, _ := s.cfg.Directory.Info(d.ID) // the address alone identifies the person
	if i := slices.IndexFunc(fields, func(f directory.Field) bool { return f.Key == directory.InfoName }); i >= 0 {
		c.Name = textclean.LineChars(fields[i].Value, addrlist.MaxName)
	}
	c.Address = d.Address.String()
	return c
}

// SentBy returns the delegate who sent a stored message, given its header and storage.Message.Prefix.
// Anyone can put a Covey-Draft field in a message, so the result is the zero value for one that was
// delivered, or that passed through another server before it was imported or uploaded.
func SentBy(header, prefix []byte) Colleague {
	if len(prefix) > 0 || rawheader.Get(header, "Received") != "" || rawheader.Get(header, "Return-Path") != "" {
		return Colleague{}
	}
	f, _ := parseDraftHeader(header)
	return Colleague{textclean.LineChars(f.SentBy.Name, addrlist.MaxName), textclean.Line(f.SentBy.Address, addrlist.MaxAddress)}
}
