package webmail

import (
	"cmp"
	"net/url"
	"regexp"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/webui"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/outbound/mx"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

// An unsubscribeLink describes how to leave a mailing list (RFC 2369): by email or on a web page.
// The server never fetches that page itself.
type unsubscribeLink struct {
	ID            string // draft ID, so that repeated clicks send one message
	To            string // empty for a web page
	Subject, Text string
	Page, Host    string
}

// The subject and body of an unsubscribe message are normally a word or a token. Their length in
// bytes is limited, so that a sender cannot trick the user into sending a long text.
const (
	maxUnsubscribeText     = 500
	defaultUnsubscribeText = "unsubscribe"
)

// parseUnsubscribe parses the URLs in List-Unsubscribe. It returns the first mailto link, or else
// the first https link, or else the first http link, or nil.
func parseUnsubscribe(value string) *unsubscribeLink {
	var secure, insecure *unsubscribeLink
	for _, text := range unsubscribeURLs(value) {
		u, err := url.Parse(text)
		if err != nil {
			continue
		}
		switch u.Scheme {
		case "mailto":
			if f := unsubscribeMail(u); f != nil {
				return f
			}
		case "https":
			secure = cmp.Or(secure, unsubscribePage(u))
		case "http":
			insecure = cmp.Or(insecure, unsubscribePage(u))
		}
	}
	return cmp.Or(secure, insecure)
}

// unsubscribeURLs splits List-Unsubscribe into URLs. Contrary to RFC 2369, some senders write the field
// as encoded words, and some omit the angle brackets.
func unsubscribeURLs(value string) (urls []string) {
	if strings.HasPrefix(strings.TrimSpace(value), "=?") {
		value = (&message.Envelope{Subject: value}).SubjectText()
	}
	if !strings.Contains(value, "<") {
		for _, text := range strings.Fields(bareURLStart.ReplaceAllString(value, " $1")) {
			urls = append(urls, strings.TrimSuffix(text, ","))
		}
		return urls
	}
	for {
		_, rest, ok := strings.Cut(value, "<")
		text, rest, closed := strings.Cut(rest, ">")
		if !ok || !closed {
			return urls
		}
		value = rest
		urls = append(urls, strings.Join(strings.Fields(text), "")) // white space is ignored (RFC 2369 section 2)
	}
}

// bareURLStart matches a comma between URLs. Other commas belong to a URL.
var bareURLStart = regexp.MustCompile(`(?i),(https?:|mailto:)`)

// unsubscribePage returns the link to a web page, or nil if the URL could disguise its host. The
// host is converted to ASCII to expose lookalike characters.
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

// unsubscribeMail parses a mailto URL (RFC 6068), or returns nil unless it has exactly one address.
// Only the subject and body fields are used.
func unsubscribeMail(u *url.URL) *unsubscribeLink {
	address, fields, err := parseMailto(u)
	if err != nil {
		return nil
	}
	to, err := addrlist.Parse(address)
	if err != nil || len(to) != 1 {
		return nil
	}
	f := &unsubscribeLink{ID: submission.NewID(), To: to[0].Address.String(), Subject: defaultUnsubscribeText, Text: defaultUnsubscribeText}
	f.Subject = cmp.Or(textclean.Line(fields["subject"], maxUnsubscribeText), f.Subject)
	f.Text = cmp.Or(textclean.Line(fields["body"], maxUnsubscribeText), f.Text)
	return f
}

// unsubscribeLinks returns the links for the given messages, by UID. It returns none in Spam,
// because unsubscribing would confirm that the address is active.
func (v sendHandler) unsubscribeLinks(view *mailbox.View, uids []storage.UIDRange) (map[covey.UID]*unsubscribeLink, error) {
	found, box := make(map[covey.UID]*unsubscribeLink), view.Mailbox()
	if len(uids) == 0 || mailbox.LikelyUse(&box) == storage.Junk {
		return found, nil
	}
	err := view.Messages(v.r.Context(), storage.Query{UIDs: uidset.Normalize(uids), Heading: true, OmitPrefix: true}, func(m *storage.Message) error {
		if len(m.Heading) == 0 {
			return nil // not indexed yet
		}
		h, err := message.DecodeHeading(m.Heading)
		if f := parseUnsubscribe(h.ListUnsubscribe); err == nil && f != nil {
			found[m.UID] = f
		}
		return err
	})
	return found, err
}

// addUnsubscribeLinks adds unsubscribe links to the messages on a page. Errors are only logged.
func (s *folderView) addUnsubscribeLinks(list []*brief, views []messageView) {
	var uids []storage.UIDRange
	for _, m := range list {
		if m.Mailbox == s.box.ID {
			uids = append(uids, storage.UIDRange{First: m.UID, Last: m.UID})
		}
	}
	found, err := sendHandler{s.v}.unsubscribeLinks(s.view, uids)
	if err != nil {
		s.v.s.log.Debug("cannot read unsubscribe links", "err", err)
	}
	for i, m := range list {
		if m.Mailbox == s.box.ID {
			views[i].Unsubscribe = found[m.UID]
		}
	}
}

// unsubscribe sends an unsubscribe message, which can be undone like any other.
func (v sendHandler) unsubscribe() error {
	if err := v.parseForm(); err != nil {
		return err
	}
	id := v.r.PostForm.Get("id")
	if !submission.IsID(id) {
		return errBadDraftID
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
	link := found[o.msg.UID]
	if link == nil || link.To == "" {
		return userError{Status: 404, Text: v.lang.T("This message has no unsubscribe address.")}
	}
	header, err := o.header()
	if err != nil {
		return err
	}
	from, err := v.submission().ReplyFrom(v.r.Context(), &o.sum.Header, header) // reply from the address that is subscribed to the list
	if err != nil {
		return err
	}
	f := &composeForm{next: webui.LocalPath(v.r.PostForm.Get("next")), generated: true}
	f.Fields = submission.Fields{ID: id, From: from, To: link.To, Subject: link.Subject, Text: link.Text, Version: v.s.cfg.Now().UnixMilli()}
	f.Sanitize()
	return v.sendForm(f)
}
