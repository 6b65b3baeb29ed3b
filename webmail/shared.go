package webmail

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
)

// Handlers and templates use the same URLs for every mailbox. In a shared mailbox, package httpd
// removes the prefix from the request, and inMailbox and prefixLinks put it back in the response.

// inMailbox returns the URL of a local path in the mailbox that r is for.
func inMailbox(r *http.Request, path string) string {
	prefix := httpd.Prefix(r)
	if strings.HasPrefix(path, prefix+"/") { // a script has passed the URL of its page
		return path
	}
	return prefix + path
}

// prefixLinks adds a prefix to the local URLs in a page's tags, except for static files and in tags
// that have the attribute data-own. It relies on how pages are generated: attribute values are in
// double quotes, and angle brackets are escaped in both text and values.
func prefixLinks(page []byte, prefix string) []byte {
	out := make([]byte, 0, len(page)+len(page)/8)
	for {
		start := bytes.IndexByte(page, '<')
		length := bytes.IndexByte(page[max(start, 0):], '>')
		if start < 0 || length < 0 {
			return append(out, page...)
		}
		out = appendTag(append(out, page[:start]...), page[start:start+length], prefix)
		page = page[start+length:]
	}
}

func appendTag(out, tag []byte, prefix string) []byte {
	for {
		markup, rest, _ := bytes.Cut(tag, []byte(`"`))
		value, rest, ok := bytes.Cut(rest, []byte(`"`))
		if !ok || bytes.Contains(markup, []byte(" data-own")) {
			return append(out, tag...)
		}
		out = append(append(out, markup...), '"')
		switch string(markup[bytes.LastIndexAny(markup, " \n\t")+1:]) {
		case "href=", "src=", "action=", "formaction=":
			if needsPrefix(string(value), prefix) {
				out = append(out, prefix...)
			}
		}
		out, tag = append(append(out, value...), '"'), rest
	}
}

func needsPrefix(url, prefix string) bool {
	return strings.HasPrefix(url, "/") && !strings.HasPrefix(url, "//") && !strings.HasPrefix(url, assetPath) && !strings.HasPrefix(url, prefix+"/")
}

// A sharedLink leads to a mailbox that the user can open.
type sharedLink struct {
	Address, URL string
	Access       string
	Unread       uint32 // in the Inbox; only set in the sidebar, and 0 if it is not known
}

// sharedLinks returns the mailboxes that are shared with the user, and the entries for the sidebar.
func sharedLinks(v *request) (all, sidebar []sharedLink, err error) {
	if !v.canSwitch {
		return nil, nil, nil
	}
	person := v.account.Actor()
	list, err := httpd.SharedWith(v.r.Context(), v.s.cfg.Directory, person)
	if v.account.Delegate != nil {
		sidebar = append(sidebar, sharedLink{Address: person.Address.String(), URL: "/", Access: v.lang.T("Your mailbox"), Unread: v.s.knownUnread(person)})
	}
	for i, a := range list {
		link := sharedLink{Address: a.Address.String(), URL: httpd.SharedPrefix(a.Address) + httpd.OpenPath, Access: accessLabel(v.lang, a.Delegate.Rights)}
		if all = append(all, link); i < httpd.MaxCountedShares {
			link.Unread = v.s.knownUnread(a)
			sidebar = append(sidebar, link)
		}
	}
	return all, sidebar, err
}

// knownUnread returns an Inbox's unread count if this node has a replica of it, and otherwise 0. A page
// must not wait for another account's shard, so it leaves the other counts to the event stream.
func (s *Server) knownUnread(a directory.Account) uint32 {
	n, _ := s.cfg.Mailboxes.Account(a.ID, a.Shard, 0).UnseenHere()
	return n
}

// MoreShared reports whether the sidebar omits some of the shared mailboxes.
func (v pageData) MoreShared() bool { return len(v.Shared) > httpd.MaxCountedShares }

func accessLabel(lang *i18n.Language, r directory.Rights) string {
	switch {
	case r.ReadOnly && r.SendAs:
		return lang.T("Read-only, can send")
	case r.ReadOnly:
		return lang.T("Read-only, cannot send")
	case r.SendAs:
		return lang.T("Full access, can send")
	}
	return lang.T("Full access, cannot send")
}

// Access describes the user's rights in the open shared mailbox.
func (v pageData) Access() string {
	return accessLabel(v.lang, directory.Rights{ReadOnly: !v.Can.Change, SendAs: v.Can.Send})
}

// openMailbox is the target of the account switcher. Package httpd has already started the session.
func openMailbox(v *request) error {
	v.redirect("/")
	return nil
}

// showDraftReadOnly shows a draft as a message, to a delegate who may not edit it.
func showDraftReadOnly(v *request) error {
	drafts, err := v.mail.SpecialFolder(v.r.Context(), storage.Drafts)
	if err == nil {
		v.redirect(href("/message", "folder", drafts, "uid", v.r.FormValue("draft")))
	}
	return err
}

// isShared reports whether more than one person can work in the open mailbox.
func (v draftHandler) isShared() bool { return len(v.s.cfg.Directory.SharesOf(v.account.ID)) > 0 }

// separateAuthors keeps a posted form from replacing what another user of a shared mailbox wrote.
func (v draftHandler) separateAuthors(f *composeForm) {
	if f.Tab == "" && v.isShared() { // without JavaScript there is no tab ID, and the last save would win
		f.Tab = v.session.Key()[:32]
	}
	if v.account.ReadOnly() {
		// Sending replaces the stored draft with the same ID or UID, so this user gets a range of IDs
		// that no draft is in. A form that is shown again keeps its ID.
		tag := sha256.Sum256([]byte(decimal(v.account.Delegate.ID)))
		f.ID, f.UID = hex.EncodeToString(tag[:6])+f.ID[12:], 0
	}
}

// keepsOthersEdits reports whether a draft must not be discarded, because someone else has edited it
// since this form was loaded or saved. It tells the user so.
func (v draftHandler) keepsOthersEdits(f *composeForm) bool {
	if !v.isShared() || !v.submission().EditedElsewhere(v.r.Context(), &f.Draft) {
		return false
	}
	v.flash(notice{Text: v.lang.T("The draft was not discarded, because someone has edited it since you opened it."), Problem: true})
	v.redirect(f.next)
	return true
}

// showUnsentReadOnly handles a failed send for a delegate who may not keep drafts, and reports
// whether it has responded. The message goes back into the form instead of staying in Drafts.
func (v sendHandler) showUnsentReadOnly(f *composeForm, err error) bool {
	var unsent *submission.UnsentError
	if !v.account.ReadOnly() || !errors.As(err, &unsent) {
		return false
	}
	problem := userError{Status: http.StatusBadRequest, Text: v.notSentText(unsent.Err)}
	if covey.KindOf(unsent.Err).Temporary() { // the stored copy is what keeps a retry from sending it twice
		problem.Status = http.StatusServiceUnavailable
	} else if err := v.submission().DeleteDraft(v.r.Context(), unsent.UID); err != nil {
		v.s.log.Warn("cannot delete the draft of a rejected message", "account", v.account.Address.String(), "err", err)
	}
	if f.Uploads != nil {
		problem.Text += " " + v.lang.T("You will need to select your attachments again.")
	}
	return v.drafts().showUnsaved(f, problem) == nil
}
