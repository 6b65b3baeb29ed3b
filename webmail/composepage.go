package webmail

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// A composeHandler serves the compose page.
type composeHandler struct{ *request }

func (v *request) composer() composeHandler { return composeHandler{v} }

// A composePage is what the page for a letter shows.
type composePage struct {
	draft
	Draft  covey.UID    // where it is stored; 0: nowhere yet
	Source string       // the message that is forwarded; see sourceText
	Files  []attachment // that stay unless they are taken off
	Had    []string     // names of files that the draft may still have: those that are not among Files were taken off
	Next   string       // where to go afterwards
	More   bool         // Cc or Bcc are in use

	Senders []string // what From may be, with the one that it is
	Most    int64    // octets of all files
	Unsaved bool     // what is shown is stored nowhere
	Known   int64    // letter.Typed of what is stored

	// PlainByDefault reports that HTML is only for a user who turns on formatting: the text says all that it does.
	PlainByDefault bool
}

// editorFactor estimates the memory for rendering a byte of a message's text: escaping can make it five, and buffers double.
const editorFactor = 16

// TextPieces returns the text in pieces, because package template makes several copies of each value that it escapes.
func (p *composePage) TextPieces() (pieces []string) {
	for text := p.Text; text != ""; {
		n := min(len(text), 16<<10)
		for n < len(text) && !utf8.RuneStart(text[n]) {
			n++
		}
		pieces, text = append(pieces, text[:n]), text[n:]
	}
	return pieces
}

// showCompose shows an empty letter, an answer, or a draft.
func (v composeHandler) showCompose() error {
	page := composePage{draft: draft{ID: newID(), To: cleanAddresses(v.r.FormValue("to")), Subject: textclean.LineChars(v.r.FormValue("subject"), maxSubject)}}
	page.applyMailto(v.r.FormValue("mailto"))
	var title string
	var err error
	switch {
	case v.r.FormValue("draft") != "":
		var uid covey.UID
		if uid, err = v.uidParam("draft"); err == nil {
			title, err = "Draft", v.openDraft(&page, uid)
		}
		id := v.r.FormValue("letter")
		if v.scheduler().alreadySent(err, id) {
			return v.redirectSent(id)
		}
		if errors.Is(err, covey.NotFound) && isID(id) { // it was stored anew
			err = v.openDraftByID(&page, id)
		}
	case v.r.FormValue("letter") != "":
		title = "Draft"
		if err = v.openDraftByID(&page, v.r.FormValue("letter")); errors.Is(err, covey.NotFound) && !errors.Is(err, errAlreadySent) {
			title, err = v.startDraft(&page)
		}
	default:
		title, err = v.startDraft(&page)
	}
	if errors.Is(err, errAlreadySent) {
		return v.redirectSent(v.r.FormValue("letter"))
	}
	if errors.Is(err, errLongDraft) { // it can be read
		return v.showLongDraft()
	}
	if err != nil {
		return err
	}
	if page.Next == "" {
		page.Next = localPath(v.r.FormValue("next"))
	}
	v.completePage(&page)
	if err := v.reserve(editorFactor * int64(len(page.Text)+len(page.HTML))); err != nil {
		return err
	}
	return v.show("compose", title, "", &page)
}

// startDraft fills in an answer, or an empty letter, and returns the title of its page.
func (v composeHandler) startDraft(page *composePage) (title string, err error) {
	switch how := v.r.FormValue("answer"); how {
	case "":
		page.Text += v.signatureBlock()
		return "New message", nil
	case "forward", asAttachment:
		return "Forward", v.startReply(page, how)
	default:
		return "Reply", v.startReply(page, how)
	}
}

// showLongDraft leads from the page for a letter to the one that shows the draft.
func (v composeHandler) showLongDraft() error {
	drafts, err := v.specialFolder(storage.Drafts)
	if err != nil {
		return err
	}
	v.flash(notice{Text: covey.BoundOf(errLongDraft, "")})
	v.redirect(href("/message", "folder", drafts, "uid", v.r.FormValue("draft")))
	return nil
}

// completePage fills in what the page has beside the letter.
func (v composeHandler) completePage(page *composePage) {
	page.More = page.Cc+page.Bcc != ""
	page.Senders = v.senders(page.From)
	if page.From == "" {
		page.From = page.Senders[0]
	}
	page.Known = page.Typed
	if r, err := v.mail.Record(v.r.Context(), storage.LetterRecord, tombstoneKey(page.ID)); err == nil {
		page.Typed = max(page.Typed, autosaveTime(r.Value))
	}
	if page.Unsaved { // the next press of the button is to come after what is stored
		if is, _, err := v.drafts().latestVersion(page.ID); err == nil && is != nil {
			page.Typed = max(page.Typed, is.Typed)
		}
	}
	page.Typed = min(max(page.Typed+1, v.s.cfg.Now().UnixMilli()), maxSafeInteger)
	page.Most = (v.s.cfg.MaxMessageBytes - textAllowance) / 78 * 57 // as lines of base64
}

// textAllowance is what a message has beside its files, mostly.
const textAllowance = 64 << 10

// Aliases that are offered to write as. Where a directory has very many, they are not looked for:
// it may have to read them all.
const (
	maxAliases   = 50
	maxAliasScan = 50_000
)

// senders returns what From may be: the user's addresses, each with the user's name. chosen is one
// more, unless it is empty or among them.
func (v composeHandler) senders(chosen string) []string {
	list := []string{v.identity(v.account.Address)}
	for _, a := range v.aliases() {
		list = append(list, v.identity(a))
	}
	if chosen != "" && !slices.Contains(list, chosen) {
		list = append(list, chosen)
	}
	return list
}

// aliases returns those by which mail comes to the account, without catch-alls.
func (v composeHandler) aliases() []covey.Address {
	all := int64(0)
	for _, d := range v.s.cfg.Directory.Domains() {
		all += d.Aliases
	}
	if all == 0 || all > maxAliasScan {
		return nil
	}
	list, err := v.s.cfg.Directory.LeadingTo(v.account.Address)
	if err != nil {
		v.s.log.Warn("aliases are not offered", "account", v.account.Address.String(), "err", err)
		return nil
	}
	list = slices.DeleteFunc(list, func(a covey.Address) bool { return a.Local == "" })
	slices.SortFunc(list, func(a, b covey.Address) int {
		return cmp.Or(cmp.Compare(a.Domain, b.Domain), cmp.Compare(a.Local, b.Local))
	})
	return list[:min(len(list), maxAliases)]
}

// identity returns an address of the user with the user's name.
func (v composeHandler) identity(addr covey.Address) string {
	name := v.preferences().Name
	if name == "" {
		info, err := v.s.cfg.Directory.Info(v.account.ID)
		if err != nil {
			v.s.log.Warn("name of a user cannot be read", "account", v.account.Address.String(), "err", err)
		}
		for _, f := range info {
			if f.Key == directory.InfoName {
				name = textclean.LineChars(f.Value, addrlist.MaxName)
			}
		}
	}
	return addrlist.Format(name, addr.String())
}

// signatureBlock returns what a letter begins with: a line to write on, and the signature behind it.
func (v composeHandler) signatureBlock() string {
	text := v.preferences().Signature
	if text == "" {
		return ""
	}
	return "\n\n" + signatureSeparator + "\n" + text // RFC 3676 section 4.3
}

// errAlreadySent says that a letter is in Sent, and no draft any more.
var errAlreadySent = covey.Errorf(covey.NotFound, "the letter was sent")

// redirectSent leads from a page about a letter that was sent, which somebody went back to, to where that went on.
func (v composeHandler) redirectSent(id string) error {
	v.flash(v.scheduler().sentNotice(id))
	v.redirect(localPath(v.r.FormValue("next")))
	return nil
}

// openDraftByID is openDraft for one that was begun here, whether it is among the drafts yet or not.
func (v composeHandler) openDraftByID(page *composePage, id string) error {
	if !isID(id) {
		return covey.Errorf(covey.Invalid, "id of a letter")
	}
	drafts, uid, err := v.drafts().findDraft(id)
	if err != nil {
		return err
	}
	if uid != 0 {
		return v.openDraft(page, uid)
	}
	f, err := v.drafts().loadAutosave(id)
	if err != nil {
		return err
	}
	sent, err := v.sender().wasSent(id)
	switch {
	case err != nil:
		return err
	case sent: // somebody went back to look
		return errAlreadySent
	case f == nil:
		return covey.Errorf(covey.NotFound, "letter %s", id)
	}
	page.draft, page.Draft, page.Source, page.Had = f.draft, f.draftUID, f.source, f.knownFiles
	var begun []storedDraft // by another program
	if f.draftUID != 0 {
		begun = []storedDraft{{uid: f.draftUID, foreign: true}}
	}
	base, err := v.drafts().attachmentSource(drafts, f, begun) // that, or the message that is forwarded
	if err != nil {
		v.warning = &notice{Text: v.drafts().saveErrorText(err)}
	}
	if base != nil {
		defer base.view.Close()
		page.Files = slices.DeleteFunc(base.attachments(), func(a attachment) bool { return !slices.Contains(f.keep, a.Name) })
	}
	return nil
}

// openDraft fills in a letter that was stored, here or by another program.
func (v composeHandler) openDraft(page *composePage, uid covey.UID) error {
	drafts, err := v.specialFolder(storage.Drafts)
	if err != nil {
		return err
	}
	o, err := withRestoredParts(v.open(drafts, uid))
	if err != nil {
		return err
	}
	defer o.view.Close()
	header, err := o.header()
	if err != nil {
		return err
	}
	h := &o.sum.Header
	l, ours := parseDraftHeader(header)
	if !ours {
		l = draft{
			From: formatAddresses(h.From), To: formatAddresses(h.To), Cc: formatAddresses(h.Cc), Bcc: formatAddresses(h.Bcc), Subject: h.SubjectText(),
			InReplyTo: h.InReplyTo, References: headerValue(header, "References"),
		}
		l.sanitize()
	}
	l.ID = v.s.draftID(h.MessageID)
	sent := false // and copied to be sent again
	if l.ID != "" {
		if sent, err = v.sender().wasSent(l.ID); err != nil {
			return err
		}
	}
	if l.Bcc == "" {
		l.Bcc = formatAddresses(h.Bcc)
	}
	page.Draft, page.Files = uid, o.attachments()
	if l.ID != "" && !sent {
		later, err := v.drafts().loadAutosave(l.ID)
		if err != nil {
			return err
		}
		if later != nil && later.Typed >= l.Typed {
			page.draft, page.Had = later.draft, later.knownFiles
			page.Files = slices.DeleteFunc(page.Files, func(f attachment) bool { return !later.keeps(f.Name) })
			return nil
		}
	} else {
		l.ID = page.ID
	}
	if l.HTML, err = o.rich(ours); !ours && l.HTML != "" {
		l.Text = plainOf(l.HTML) // so that it matches; see reformat
		if !isFormatted(l.HTML) {
			l.HTML = ""
		}
	} else if err == nil {
		l.Text, err = o.text(display.Choose(o.sum, display.Want{Text: true}), ours)
	}
	page.draft = l
	if err == nil && len(page.Files) > maxFiles {
		err = errLongDraft
	}
	return err
}

// errLongDraft says that a draft of another program has more text than an editor in a page can take. With a part of it alone,
// its writer would lose the rest.
var errLongDraft = covey.Errorf(covey.TooBig, "%w", covey.Boundf("This draft is too long to be changed here. Write on with the program that you began it with."))

// rich returns the formatted text of a draft as cleanRich has it, empty for one that is plain.
func (o *openMessage) rich(ours bool) (string, error) {
	shown := display.Choose(o.sum, display.Want{})
	if !shown.HTML {
		return "", nil
	}
	if !ours {
		text, cut, err := display.RichBody(shown, o.src)
		if err == nil && cut {
			err = errLongDraft
		}
		return cleanRich(text), err
	}
	r, err := shown.Body[0].Open(o.src)
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.LimitReader(r, maxTextPart))
	return cleanRich(strings.TrimSpace(textclean.Lines(strings.ReplaceAll(string(b), quoteTag, "<blockquote>")))), err
}

// sendable returns the message without what is for its writer alone, or for the one who has it.
func (o *openMessage) sendable() (io.Reader, error) {
	header, err := o.header()
	if err != nil {
		return nil, err
	}
	if int64(len(header)) < int64(o.src.Prefix)+o.sum.HeaderSize() { // the rest would go out, Bcc and all
		return nil, covey.Errorf(covey.TooBig, "%w", covey.Boundf("too many addresses"))
	}
	r, err := o.src.Open()
	if err != nil {
		return nil, err
	}
	var sent strings.Builder
	for name, whole := range headerFields(header[o.src.Prefix:]) {
		if !strings.EqualFold(name, "Bcc") && !strings.EqualFold(name, draftField) {
			sent.WriteString(whole)
		}
	}
	sent.WriteString("\r\n")
	return io.MultiReader(strings.NewReader(sent.String()), io.NewSectionReader(r, int64(len(header)), o.msg.Size-int64(len(header)))), nil
}

// maxHeader bounds what is read of a message's header. A draft has less, whatever was typed.
const maxHeader = 1 << 20

// header returns the header of a message as it is stored.
func (o *openMessage) header() ([]byte, error) {
	r, err := o.src.Open()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(int64(o.src.Prefix)+o.sum.HeaderSize(), maxHeader, o.msg.Size))
	n, err := r.ReadAt(b, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}

// text returns the text of a draft for an editor that wraps lines: as it was typed, if that was
// here.
func (o *openMessage) text(shown *display.Shown, ours bool) (string, error) {
	if !ours && shown.HTML { // rich found no text in it
		return "", nil
	}
	if !ours || len(shown.Body) == 0 {
		text, report, err := display.Plain(shown, o.src)
		if err == nil && report.Cut {
			err = errLongDraft
		}
		return text, err
	}
	r, err := shown.Body[0].Open(o.src)
	if err != nil {
		return "", err
	}
	b, err := io.ReadAll(io.LimitReader(r, maxTextPart))
	return unflow(string(b)), err
}

// startReply fills in an answer to a message: reply, all, forward or asAttachment.
func (v composeHandler) startReply(page *composePage, how string) error {
	o, err := withRestoredParts(v.openRequested())
	if err != nil {
		return err
	}
	defer o.view.Close()
	header, err := o.header()
	if err != nil {
		return err
	}
	box := o.view.Mailbox()
	h, kind := &o.sum.Header, display.Reply
	page.Next, page.Answers = v.messageLink("/message"), how+" "+sourceText(&box, o.msg.UID)
	before := headerValue(header, "References")
	if ids := cleanIDs(h.InReplyTo); before == "" && !strings.Contains(ids, " ") { // RFC 5322 section 3.6.4
		before = ids
	}
	page.References = cleanIDs(before + " " + h.MessageID)
	mine, err := v.findOwnAddresses(o.sum, header)
	if err != nil {
		return err
	}
	page.From = v.identity(mine.from)
	switch how {
	case "forward", asAttachment:
		kind = display.Forward
		page.Subject, page.Source, page.Files = prefixSubject("Fwd: ", h.SubjectText()), sourceText(&box, o.msg.UID), o.attachments()
	case "reply", "all":
		page.Subject, page.InReplyTo = prefixSubject("Re: ", stripReplyPrefixes(h.SubjectText())), cleanIDs(h.MessageID)
		page.To, page.Cc = mine.replyRecipients(h, how == "all")
	default:
		return covey.Errorf(covey.Invalid, "unknown kind of answer")
	}
	if how == asAttachment {
		page.Text = v.signatureBlock()
		v.attachOriginal(page, o)
		return nil
	}
	return v.quote(page, o, kind)
}

// prefixSubject puts Re: or Fwd: in front of a subject that has none.
func prefixSubject(with, subject string) string {
	for _, have := range []string{with, "Fw: "} {
		if have != "Fw: " || with == "Fwd: " {
			if len(subject) >= len(have)-1 && strings.EqualFold(subject[:len(have)-1], have[:len(have)-1]) {
				return subject
			}
		}
	}
	return with + subject
}

// replyPrefixes are what programs put in front of the subject of an answer in other languages than English.
var replyPrefixes = []string{"aw", "antw", "antwort", "sv", "odp", "ynt", "res", "回复", "答复", "回覆"}

// stripReplyPrefixes returns a subject without the marks of answers in front, if some are in another language, or as the French write
// theirs: "RE : ". Else each side would add its own: Re: AW: Re: AW: …
func stripReplyPrefixes(subject string) string {
	rest, other := subject, false
	for {
		i := strings.IndexAny(rest, ":：")
		if i < 0 {
			break
		}
		mark := strings.ToLower(rest[:i])
		if word := strings.TrimSpace(mark); word != "re" && !slices.Contains(replyPrefixes, word) {
			break
		}
		_, colon := utf8.DecodeRuneInString(rest[i:])
		rest, other = strings.TrimSpace(rest[i+colon:]), other || mark != "re"
	}
	if !other {
		return subject
	}
	return rest
}

// ownAddresses is the addresses of a message that are the user's.
type ownAddresses struct {
	from covey.Address // the one that it was sent to
	own  map[string]bool
}

// maxOwnerLookups is how many addresses of a message the directory is asked about.
const maxOwnerLookups = 100

// findOwnAddresses finds the user's addresses. That of the envelope counts first, where the message has kept it: one that came by a
// list or by Bcc has no other.
func (v composeHandler) findOwnAddresses(sum *message.Summary, header []byte) (ownAddresses, error) {
	m := ownAddresses{own: make(map[string]bool)}
	h, asked := &sum.Header, 0
	for _, list := range [][]message.Address{envelopeAddresses(header, "X-Original-To"), h.To, h.Cc, h.From, h.ReplyTo, envelopeAddresses(header, "Delivered-To")} {
		for _, a := range list {
			text := a.Mailbox + "@" + a.Host
			addr, err := covey.ParseAddress(text)
			if err != nil || asked == maxOwnerLookups {
				continue
			}
			asked++
			owns, err := v.s.cfg.Directory.Owns(v.r.Context(), v.account.ID, addr)
			if err != nil {
				return m, err
			}
			if m.own[strings.ToLower(text)] = owns; owns && m.from.IsZero() {
				m.from = addr
			}
		}
	}
	if m.from.IsZero() {
		m.from = v.account.Address
	}
	return m, nil
}

// envelopeAddresses returns the addresses that servers have noted in fields of a name, the last server's first.
func envelopeAddresses(header []byte, name string) (list []message.Address) {
	for n, whole := range headerFields(header) {
		if !strings.EqualFold(n, name) {
			continue
		}
		_, value, _ := strings.Cut(whole, ":")
		if at := strings.LastIndexByte(value, '@'); at > 0 {
			list = append(list, message.Address{Mailbox: strings.Trim(value[:at], "< \t"), Host: strings.Trim(value[at+1:], "> \t\r\n")})
		}
	}
	return list
}

// replyRecipients returns to whom an answer goes. One to the user's own message goes to whom that went.
func (m ownAddresses) replyRecipients(h *message.Envelope, all bool) (to, cc string) {
	seen := make(map[string]bool)
	others := func(list []message.Address) (out []message.Address) {
		for _, a := range joinNames(list) {
			if key := strings.ToLower(a.Mailbox + "@" + a.Host); !m.own[key] && !seen[key] {
				seen[key] = true
				out = append(out, a)
			}
		}
		return out
	}
	first := slices.DeleteFunc(joinNames(h.ReplyTo), func(a message.Address) bool { _, whole := a.Given(); return !whole })
	if len(first) == 0 {
		first = h.From
	}
	author := others(first)
	switch {
	case !all && len(author) > 0:
		return formatAddresses(author), ""
	case !all:
		return formatAddresses(h.To), ""
	}
	if to = formatAddresses(append(author, others(h.To)...)); to == "" {
		to = formatAddresses(first) // a note to oneself
	}
	return to, formatAddresses(others(h.Cc))
}

// sourceText names a message in a form: the folder's id and name, and the UID.
func sourceText(box *storage.Mailbox, uid covey.UID) string {
	return decimal(uint64(box.ID)) + " " + decimal(uid) + " " + box.Name
}
