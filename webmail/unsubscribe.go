package webmail

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/storage"
)

// A unsubscribeLink is how one leaves the list that a message came by (RFC 2369): with a letter, or on a page elsewhere.
// This server asks nobody for that page.
type unsubscribeLink struct {
	ID            string // of the letter: however often the button is pressed, it is sent once
	To            string // empty: it is a page
	Subject, Text string

	Page, Host string
}

// Limits on what a list wants to be told, in octets. It is a word or a code: nobody is to send more than that
// with one click for a stranger.
const (
	maxUnsubscribeText     = 500
	defaultUnsubscribeText = "unsubscribe"
)

// parseUnsubscribe reads List-Unsubscribe, URLs in angle brackets. It returns the first letter, or else the first page,
// and nil if there is neither.
func parseUnsubscribe(value string) (found *unsubscribeLink) {
	for {
		_, rest, ok := strings.Cut(value, "<")
		text, rest, closed := strings.Cut(rest, ">")
		if !ok || !closed {
			return found
		}
		value = rest
		u, err := url.Parse(strings.Join(strings.Fields(text), "")) // RFC 2369 section 2: blanks do not count
		if err != nil {
			continue
		}
		switch u.Scheme {
		case "mailto":
			if f := unsubscribeMail(u); f != nil {
				return f
			}
		case "https":
			if found == nil {
				found = unsubscribePage(u)
			}
		}
	}
}

// unsubscribePage returns a page that names its host as it is; nil for others. Letters that look like others are told apart in
// its ASCII form.
func unsubscribePage(u *url.URL) *unsubscribeLink {
	host, err := mx.ASCII(u.Hostname())
	if err != nil || u.User != nil {
		return nil
	}
	port := ""
	if u.Port() != "" {
		port = ":" + u.Port()
	}
	u.Host = host + port
	return &unsubscribeLink{Page: u.String(), Host: host}
}

// unsubscribeMail reads a mailto: URL (RFC 6068) with one address; nil for others. Fields but the subject and the text are
// not taken.
func unsubscribeMail(u *url.URL) *unsubscribeLink {
	address, fields, err := parseMailto(u)
	if err != nil {
		return nil
	}
	to, err := addrlist.Parse(address)
	if err != nil || len(to) != 1 {
		return nil
	}
	f := &unsubscribeLink{ID: newID(), To: to[0].Address.String(), Subject: defaultUnsubscribeText, Text: defaultUnsubscribeText}
	f.Subject = cmp.Or(textclean.Line(fields["subject"], maxUnsubscribeText), f.Subject)
	f.Text = cmp.Or(textclean.Line(fields["body"], maxUnsubscribeText), f.Text)
	return f
}

// unsubscribeLinks returns those of messages in a folder, by UID. In Spam there are none: to answer there tells that
// somebody reads it.
func (v sendHandler) unsubscribeLinks(view *mailbox.View, uids []storage.UIDRange) (map[covey.UID]*unsubscribeLink, error) {
	found, box := make(map[covey.UID]*unsubscribeLink), view.Mailbox()
	if len(uids) == 0 || guessUse(&box) == storage.Junk {
		return found, nil
	}
	err := view.Messages(v.r.Context(), storage.Query{UIDs: mergeRanges(uids), Heading: true}, func(m *storage.Message) error {
		if len(m.Heading) == 0 {
			return nil // it is not known yet
		}
		h, err := message.DecodeHeading(m.Heading)
		if f := parseUnsubscribe(h.ListUnsubscribe); err == nil && f != nil {
			found[m.UID] = f
		}
		return err
	})
	return found, err
}

// addUnsubscribeLinks fills in how to leave the lists by which the messages of a page came. Without that they can be read
// all the same.
func (s *folderView) addUnsubscribeLinks(list []*brief, sheets []messageView) {
	var uids []storage.UIDRange
	for _, one := range list {
		if one.Mailbox == s.box.ID {
			uids = append(uids, storage.UIDRange{First: one.UID, Last: one.UID})
		}
	}
	found, err := s.v.sender().unsubscribeLinks(s.view, uids)
	if err != nil {
		s.v.s.log.Debug("nobody is told how to leave a list", "err", err)
	}
	for i, one := range list {
		if one.Mailbox == s.box.ID {
			sheets[i].Leave = found[one.UID]
		}
	}
}

// unsubscribe sends the letter that leaves a list. It can be taken back as others can.
func (v sendHandler) unsubscribe() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	id := v.r.PostForm.Get("id")
	if !isID(id) {
		return covey.Errorf(covey.Invalid, "letter without an id")
	}
	o, err := v.openRequested()
	if err != nil {
		return err
	}
	defer o.view.Close()
	found, err := v.unsubscribeLinks(o.view, []storage.UIDRange{{First: o.msg.UID, Last: o.msg.UID}})
	if err != nil {
		return err
	}
	is := found[o.msg.UID]
	if is == nil || is.To == "" {
		return userError{Status: 404, Text: "This message does not say how to unsubscribe by mail."}
	}
	header, err := o.header()
	if err != nil {
		return err
	}
	mine, err := v.composer().findOwnAddresses(o.sum, header) // a list knows its readers by their addresses
	if err != nil {
		return err
	}
	f := &composeForm{
		draft: draft{ID: id, From: v.composer().identity(mine.from), To: is.To, Subject: is.Subject, Text: is.Text},
		next:  localPath(v.r.PostForm.Get("next")), generated: true,
	}
	f.Typed = v.s.cfg.Now().UnixMilli()
	f.sanitize()
	return v.dispatch(f)
}
