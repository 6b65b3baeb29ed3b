package webmail

import (
	"errors"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/httpd"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/junk"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
	"github.com/covey-mail/covey/webmail/unwrap"
)

// A messageView is the template data for one message of a conversation. An empty URL field means
// that the link is not shown.
type messageView struct {
	Key         string // identifies the message on the page
	FolderLabel string // set if the message is in another folder
	Open        bool   // expanded
	Focus       bool   // the page scrolls to this message
	Unread      bool   // unread until this page was opened
	Draft       string // URL for editing the message, if it is a draft

	Load string // URL that shows the message, if it did not fit in this page's budget

	subject    string
	Origin     origin
	From       person
	Colleague  person         // the delegate who sent it, if any; not labeled "Sent by", which any Sender field can cause
	Reply      bool           // the message answers another
	Recipients string         // one-line summary of the recipients
	Fields     []addressField // all address fields in full
	Date       time.Time
	Preview    string

	Text        template.HTML // empty if the body is in a frame
	Frame       string
	Sandbox     string // sandbox attribute of the iframe
	HTML        bool
	OtherFormat string // URL of the plain text or HTML alternative
	Remote      int    // number of blocked remote images; -1 if unknown
	Images      string // URL of this page with remote images shown
	Trusted     bool   // remote images from this sender are always shown

	Entire    string // URL of the full text; set only if the displayed text is truncated
	Encrypted string // "PGP" or "S/MIME" if the message is encrypted

	OutlookMeeting bool // it is about a meeting that only winmail.dat describes
	OutlookText    bool // its only text is in winmail.dat, as RTF

	Files       []attachment
	MoreFiles   int    // number of attachments not listed
	NextFiles   string // URL of the page that lists them
	Zip         string // URL of a ZIP file with all attachments
	Invitations []invitation

	Folder          string // Folder and UID identify the message in forms
	UID             string
	Source          string
	Print, Download string // URLs for this message alone
	Here            string // URL of this page, scrolled to this message
	Dark            bool   // show HTML on a dark background in dark mode
	Themed          bool   // the HTML has no colors of its own, so it follows the theme regardless of Dark
	Last            bool   // the newest message, which keyboard shortcuts apply to
	Spam            bool   // in Spam, where remote images are never shown automatically
	Attached        bool   // attached to another message, so it cannot be replied to

	Can httpd.Rights

	SpamReason  string            // why the message is in Spam, or is suspect
	MailingList *junk.MailingList // the user can exempt it from DMARC; usually nil
	CanBlock    bool              // false for a forgery, because the real sender would be blocked
	FromList    bool              // From has the address of a mailing list instead of the author's

	Contact string // URL for adding the author to contacts; empty for the user and for spam

	Unsubscribe *unsubscribeLink // nil if the message offers no way to unsubscribe
}

// A person is a name and address from a header.
type person struct{ Name, Address string }

// An addressField is a header field that contains addresses.
type addressField struct {
	Label  string
	People []person
}

// maxInlineNames is the number of recipients per field shown in the one-line summary.
const maxInlineNames = 8

// addressFields returns the address fields of a header and a one-line summary of the recipients.
// Bcc is present in the user's own messages.
func addressFields(lang *i18n.Language, h *message.Envelope) (list []addressField, line string) {
	for _, field := range []struct {
		label, short   i18n.Text
		list           []message.Address
		defaultsToFrom bool
	}{
		{label: i18n.Text("From"), list: h.From},
		{label: i18n.Text("Sender"), list: h.Sender, defaultsToFrom: true},
		{label: i18n.Text("Reply-To"), list: h.ReplyTo, defaultsToFrom: true},
		{label: i18n.Text("To"), short: i18n.Text("to {names}"), list: h.To},
		{label: i18n.Text("Cc"), short: i18n.Text("cc {names}"), list: h.Cc},
		{label: i18n.Text("Bcc"), short: i18n.Text("bcc {names}"), list: h.Bcc},
	} {
		all := people(field.list)
		if len(all) == 0 || field.defaultsToFrom && slices.Equal(all, people(h.From)) {
			continue
		}
		list = append(list, addressField{lang.T(field.label), all})
		if field.short == "" {
			continue
		}
		var names []string
		for _, p := range all[:min(len(all), maxInlineNames)] {
			names = append(names, p.Name)
		}
		text := strings.Join(names, ", ")
		if more := len(all) - len(names); more > 0 {
			text = lang.N(more, "{names} and {n} more", "{names} and {n} more", text)
		}
		line += lang.T(field.short, text) + " · "
	}
	return list, line
}

// peopleText lists names with their addresses.
func peopleText(list []person) string {
	texts := make([]string, len(list))
	for i, p := range list {
		texts[i] = p.Name
		if p.Address != "" && p.Address != p.Name {
			texts[i] += " <" + p.Address + ">"
		}
	}
	return strings.Join(texts, ", ")
}

// An attachment is a downloadable file.
type attachment struct {
	Name  string
	Size  int64
	URL   string
	Image string // URL of the preview, for an image that is small enough
	View  string // URL of the page that shows an attached message
	PDF   string // URL that opens a PDF in the browser's viewer
}

// messageViews renders the messages of a conversation; requested is the message in the page's URL.
func (s *folderView) messageViews(list []*brief, requested *brief) ([]messageView, error) {
	r := s.v.r
	target := r.FormValue("at")
	filter := listOptionsOf(s.v).Filter
	isMatch := r.FormValue("q") != "" || filter == onlyStarred || filter == onlyAttachments
	if r.FormValue("in") != "" || target == "" && (isMatch || r.FormValue("as")+r.FormValue("images") != "") {
		target = anchorOf(requested.Located)
	}
	p := threadRenderer{folderView: s, target: target, budget: newPageBudget(), print: r.FormValue("print") != ""}
	last := len(list) - 1
	focus := slices.IndexFunc(list, func(b *brief) bool { return anchorOf(b.Located) == target })
	if focus < 0 {
		focus = slices.IndexFunc(list, p.isUnread)
	}
	invitation := s.answeredInvitation(list)
	if focus < 0 && !requested.isAnswer {
		focus = invitation
	}
	if focus < 0 {
		focus = last
	}
	out := make([]messageView, len(list))
	for _, i := range renderOrder(focus, last) {
		b, required := list[i], i == focus || i == last
		out[i] = p.outline(b, required || i == invitation || b.staysOpen || p.isUnread(b) || p.print)
		if len(list) > 1 && !p.print { // only a message that can be collapsed shows its preview
			out[i].Preview = s.withoutQuote(b.Located, b.quote, b.preview)
		}
		switch err := p.fill(&out[i], b, required); {
		case err == nil:
		case errors.Is(err, errOverBudget):
			out[i].Open, out[i].Load = false, p.pageOf(&out[i])
		case len(list) == 1, errors.Is(err, memory.ErrExhausted):
			return nil, err
		default:
			s.v.s.log.Warn("cannot show a message in a conversation", "account", s.v.account.Address.String(), "err", err)
			out[i].Text = template.HTML(template.HTMLEscapeString(s.v.lang.T("This message can't be displayed right now.")))
		}
	}
	out[focus].Focus, out[last].Last = true, true
	s.addUnsubscribeLinks(list, out)
	return out, p.reserve(0)
}

// renderOrder returns the indexes 0 through last in order of priority for the page's budget: the
// focused message, the newest, those between the two, and then the older ones, newest first.
func renderOrder(focus, last int) []int {
	order := []int{focus}
	if last != focus {
		order = append(order, last)
	}
	for i := focus + 1; i < last; i++ {
		order = append(order, i)
	}
	for i := focus - 1; i >= 0; i-- {
		order = append(order, i)
	}
	return order
}

// anchorOf returns the key that identifies a message on a page.
func anchorOf(at storage.Located) string { return fmt.Sprintf("s%d-%d", at.Mailbox, at.UID) }

// A threadRenderer renders the messages of one conversation page.
type threadRenderer struct {
	*folderView
	target         string // key of the message that the request's parameters apply to
	budget         pageBudget
	print          bool            // all messages are expanded, on a light background
	trusted        map[string]bool // senders whose remote images are shown; loaded lazily
	versions       []eventVersion  // loaded lazily by findUpdate
	versionsLoaded bool
	filings        int // see maxFilings
}

// isUnread reports whether a message is shown as unread. Sent messages and drafts always count as
// read, even if the client that stored them did not set \Seen.
func (p *threadRenderer) isUnread(b *brief) bool {
	use := p.use(b.Mailbox)
	return b.Flags&covey.Seen == 0 && use != storage.Drafts && use != storage.Sent
}

// reserve reserves memory for the page so far plus n bytes of working space.
func (p *threadRenderer) reserve(n int64) error {
	return p.v.reserve(markupCopies*(maxPageMarkup-p.budget.markup) + n)
}

// pageOf returns the URL of this page scrolled to a message, with the given parameters changed.
func (p *threadRenderer) pageOf(s *messageView, change ...string) string {
	return p.v.messageLink("/message", append([]string{"at", s.Key, "in", "", "as", "", "images", "", "files", ""}, change...)...) + "#now"
}

// outline returns a messageView with only the fields needed for a collapsed message.
func (p *threadRenderer) outline(b *brief, open bool) messageView {
	f := p.list.Folder(b.Mailbox)
	if f == nil { // not expected: threads include only known folders
		f = new(mailbox.Folder)
	}
	out := messageView{
		Can: p.v.session.Can(), Key: anchorOf(b.Located), Open: open, Spam: p.use(b.Mailbox) == storage.Junk, Unread: p.isUnread(b), Dark: p.v.preferences().Dark && !p.print,
		Preview: b.preview, Folder: f.Name, UID: decimal(b.UID), Source: href("/source", "folder", f.Name, "uid", decimal(b.UID)),
	}
	out.Print, out.Download = href("/message", "folder", f.Name, "uid", out.UID, "print", "1"), out.Source+"&download=1"
	out.setAuthor(&message.Envelope{From: b.From, Date: b.Date}, b.msg.Date)
	if b.Mailbox != p.box.ID {
		out.FolderLabel = labelOf(p.v.lang, f.Name)
	}
	if p.use(b.Mailbox) == storage.Drafts {
		out.Draft = href("/write", "draft", decimal(b.UID))
	}
	return out
}

// setAuthor fills in the author and date of a message.
func (s *messageView) setAuthor(h *message.Envelope, received time.Time) {
	s.From, s.Date = person{}, received
	if from := people(h.From); len(from) > 0 {
		s.From = from[0]
	}
	if sent, ok := h.Sent(); ok {
		s.Date = sent
	}
}

// fill adds the body and details to a messageView created by outline. Unless the required flag is
// set, it returns errOverBudget if the message does not fit in the page's budget.
func (p *threadRenderer) fill(out *messageView, msg *brief, required bool) error {
	b := bodyRenderer{threadRenderer: p, brief: msg, out: out}
	var want display.Want
	if r := p.v.r; out.Key == p.target {
		want = readHandler{p.v}.displayChoice()
		b.in, b.as, b.remote = partNumberText(want.In), r.FormValue("as"), r.FormValue("images") != ""
		b.firstFile, _ = strconv.Atoi(r.FormValue("files")) // 0 if absent
	}
	header, err := b.load(want, required)
	if err != nil {
		return err
	}
	h, prefix := b.shown.Header, msg.msg.Prefix
	if out.Attached = want.In != nil; out.Attached {
		out.setAuthor(h, msg.msg.Date)
		out.subject, out.Preview, header, prefix = textclean.Line(h.SubjectText(), maxSubject), "", nil, nil
	} else {
		decision := inbound.ReadReport(prefix).Decision
		out.SpamReason, out.MailingList = spamReason(p.v.lang, decision, out.Spam), spamHandler{p.v}.offeredList(decision, header)
		if out.Draft == "" {
			out.Colleague, out.Reply = colleagueOf(header, prefix), h.InReplyTo != ""
		}
	}
	out.Fields, out.Recipients = addressFields(p.v.lang, h)
	out.Origin, out.Encrypted = originOf(h, header, prefix), b.shown.Encrypted
	if len(prefix) > 0 && !out.Origin.Forged {
		report := inbound.ReadReport(prefix)
		if out.Origin.Imitates, err = p.impersonation(out.From, report, header); err != nil {
			return err
		}
		p.excuseListPost(&out.Origin, out.From, report.Decision, header)
	}
	if out.Origin.Service != "" && !p.v.s.cfg.Directory.Local(out.Origin.Service) {
		out.Origin.Service = "" // only the display name or the envelope sender is local
	}
	out.FromList = isListAddress(out.From.Address, header)
	out.CanBlock = out.From.Address != "" && !p.isFromUser(msg) && !out.Origin.Forged
	if out.From.Address != "" && !p.isFromUser(msg) && !out.Spam {
		author := out.From
		if out.FromList {
			author = listAuthor(out.From, h, header)
		}
		out.Contact = addContactURL(author)
	}
	if b.remote {
		out.Print += "&images=1"
	}
	out.Here = b.page("images", p.v.r.FormValue("images"))
	b.files()
	p.budget.markup -= out.markupSize()
	return b.write()
}

// load chooses the parts of a message to show and returns its header. Each step is charged to the
// page's budget before it runs.
func (b *bodyRenderer) load(want display.Want, required bool) (header []byte, err error) {
	if err := b.budget.spend(0, required); err != nil {
		return nil, err
	}
	sum, encoded, err := b.summary(b.Located)
	if err != nil {
		return nil, err
	}
	b.budget.input -= summaryWeight * int64(encoded) // the summary has been decoded, so charge for it even if the rest does not fit
	if err := b.budget.spend(structureCost(sum), required); err != nil {
		return nil, err
	}
	structure := structureMemory(sum, encoded)
	if err := b.reserve(structure); err != nil {
		return nil, err
	}
	o := openMessage{msg: b.msg, sum: sum, src: b.view.Source(b.v.r.Context(), &b.msg)}
	if header, err = o.header(); err != nil {
		return nil, err
	}
	if sum, b.src, err = unwrap.ForDisplay(sum, o.src); err != nil {
		return nil, err
	}
	if b.shown = display.Choose(sum, want); b.shown.Header == nil {
		return nil, covey.Errorf(covey.NotFound, "attached message in message %d", b.UID)
	}
	if err := b.budget.spend(bodyCost(b.shown), required); err != nil {
		return nil, err
	}
	text, _ := b.shown.Sizes()
	return header, b.reserve(structure + textFactor*max(text, 4*calendarSize(b.shown)))
}

// A bodyRenderer renders the body and attachments of one message.
type bodyRenderer struct {
	*threadRenderer
	*brief
	out       *messageView
	shown     *display.Shown
	src       message.Source
	in        string // part number of the attached message being shown, if any
	as        string // "text" to prefer plain text over HTML
	remote    bool   // show remote images
	firstFile int    // index of the first attachment that is listed
	compared  bool   // see compareWithCalendar
}

// url returns the URL of a resource that belongs to the message.
func (b *bodyRenderer) url(path string, params ...string) string {
	return href(path, append([]string{"folder", b.out.Folder, "uid", b.out.UID, "in", b.in, "as", b.as}, params...)...)
}

// page returns the URL of this page with different display parameters for the message.
func (b *bodyRenderer) page(change ...string) string {
	return b.pageOf(b.out, append([]string{"in", b.in, "as", b.as}, change...)...)
}

// maxPreviewBytes is the size limit for image previews in the attachment list.
const maxPreviewBytes = 10 << 20

// files fills in the invitations and the attachments.
func (b *bodyRenderer) files() {
	var calendars []int // invitations listed as plain attachments
	remaining := int64(maxEventCardBytes)
	for i, f := range b.shown.Invitations {
		if remaining -= f.Size; remaining < 0 && i > 0 || !b.addEventCards(i) {
			calendars = append(calendars, i)
		}
	}
	b.out.OutlookMeeting = b.hasUnreadableMeeting()
	b.out.OutlookText = slices.ContainsFunc(b.shown.Files, func(f display.File) bool { return unwrap.HidesText(f.Part) })
	for i := range b.out.Invitations {
		if b.in != "" { // the user cannot respond to an invitation in an attached message
			b.out.Invitations[i].RSVP = nil
		}
	}
	total := len(b.shown.Files) + len(calendars)
	for i := max(0, b.firstFile); i < total; i++ {
		if n := len(b.out.Files); n == maxListedFiles || n >= maxInlineNames && b.budget.markup < 0 {
			b.out.MoreFiles, b.out.NextFiles = total-i, b.page("files", strconv.Itoa(i))
			break
		}
		var a attachment
		if i < len(b.shown.Files) {
			a = b.file(i)
		} else {
			a = b.calendar(calendars[i-len(b.shown.Files)])
		}
		b.budget.markup -= a.markupSize()
		b.out.Files = append(b.out.Files, a)
	}
	if total > 1 {
		b.out.Zip = b.url("/files")
	}
}

func (b *bodyRenderer) file(i int) attachment {
	f := b.shown.Files[i]
	a := attachment{Name: strings.Clone(f.Name), Size: f.Size, URL: b.url("/file", "n", strconv.Itoa(i+1))}
	if f.MayPreview() && f.Size <= maxPreviewBytes {
		a.Image = b.url("/file", "n", strconv.Itoa(i+1), "show", "1")
	}
	if f.MayBePDF() {
		a.PDF = b.url("/file", "n", strconv.Itoa(i+1), "show", "1")
	}
	if f.Part.Message != nil {
		a.View = b.page("folder", b.out.Folder, "uid", b.out.UID, "in", partNumberText(f.Number), "as", "")
	}
	return a
}

func (b *bodyRenderer) calendar(i int) attachment {
	f := b.shown.Invitations[i]
	return attachment{Name: strings.Clone(f.Name), Size: f.Size, URL: b.url("/file", "n", "i"+strconv.Itoa(i+1))}
}

// imageURL implements display.Options.Attachments, so that large images are linked, not embedded.
func (b *bodyRenderer) imageURL(p *message.Part) string {
	if p.BodySize <= maxDataURL {
		return ""
	}
	i := slices.IndexFunc(b.shown.Files, func(f display.File) bool { return f.Part == p })
	if i < 0 {
		return ""
	}
	return b.url("/file", "n", strconv.Itoa(i+1), "show", "1")
}

// inline renders a plain text body directly into the page. It returns errOverBudget if the
// resulting HTML is too large.
func (b *bodyRenderer) inline(options display.Options) error {
	if text, _ := b.shown.Sizes(); text > b.budget.markup {
		return errOverBudget
	}
	out := limitedText{limit: b.budget.markup}
	options.Attachments = b.imageURL
	report, err := display.Inline(languageWriter{&out, b.v.lang}, b.shown, b.src, options)
	if errors.Is(err, errOverBudget) {
		return err
	}
	b.out.Text = template.HTML(out.text.String()) // already escaped by package display
	b.budget.markup -= int64(len(b.out.Text))
	b.truncated(report)
	return err
}

// truncated adds a link to the entire text if the displayed text was truncated.
func (b *bodyRenderer) truncated(report display.Report) {
	if report.Cut {
		b.out.Entire = b.url("/text")
	}
}

// write renders the body, either inline or as a frame.
func (b *bodyRenderer) write() error {
	options := display.Options{Expand: b.print, Remote: b.remote, Measure: true, Letters: mailtoPath}
	if !b.out.Open {
		text, images := b.shown.Sizes()
		b.budget.collapsed -= text + images
	}
	convert := b.out.Open || b.budget.collapsed >= 0
	b.out.HTML = b.shown.HTML
	b.linkOtherFormat()
	if !b.out.HTML && convert {
		if err := b.inline(options); !errors.Is(err, errOverBudget) {
			return err
		}
	}
	if b.out.HTML && !options.Remote {
		var err error
		if b.out.Trusted, err = b.trusts(b.out.From.Address); err != nil {
			return err
		}
		options.Remote = b.out.Trusted
	}
	report := display.Report{Remote: -1}
	if convert {
		var err error
		if report, err = display.Frame(io.Discard, b.shown, b.src, options); err != nil {
			return err
		}
	}
	b.out.Themed = !b.print && (convert && report.FollowsTheme() || !b.out.HTML)
	b.truncated(report)
	if b.out.HTML && !options.Remote {
		b.out.Remote, b.out.Images = report.Remote, b.page("images", "1")
	}
	var params []string
	if options.Remote {
		params = append(params, "images", "1")
	}
	if b.print {
		params = append(params, "print", "1")
	}
	b.out.Sandbox, b.out.Frame = display.Sandbox(options), b.url("/frame", params...)
	return nil
}

// linkOtherFormat adds the link that switches between plain text and HTML.
func (b *bodyRenderer) linkOtherFormat() {
	switch {
	case b.shown.Both && b.shown.HTML:
		b.out.OtherFormat = b.page("as", "text")
	case b.shown.Both:
		b.out.OtherFormat = b.page("as", "")
	}
}

func people(list []message.Address) []person {
	var out []person
	for _, a := range list {
		p := person{Name: textclean.Line(a.NameText(), 200)}
		if a.Host != "" {
			p.Address = addrlist.Of(&a)
		}
		if p.Name == "" && (a.Host == "" || p.Address != "") {
			p.Name = textclean.Line(a.Mailbox, addrlist.MaxAddress)
		}
		if p != (person{}) {
			out = append(out, p)
		}
	}
	return out
}
