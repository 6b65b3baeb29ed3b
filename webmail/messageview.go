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
	"github.com/covey-mail/covey/internal/addrlist"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

// A messageView is what the page of a conversation shows of one message.
type messageView struct {
	Key    string // names it on the page
	Place  string // the folder, if it is another one than that of the page
	Open   bool   // it is not folded
	Now    bool   // the page begins here
	Unread bool   // it was, until now
	Draft  string // where it is written on; empty: it is no draft

	Load string // the URL that shows a message for which this page has no budget; empty: it is shown

	subject string
	Origin  origin
	From    person
	Line    string         // to whom it went, in short
	Heads   []addressField // who has to do with it, with all addresses
	Date    time.Time
	Preview string

	Text    template.HTML // nil: it is in a frame
	Frame   string
	Sandbox string // of the frame
	HTML    bool
	Other   string // the URL of the other form, text or HTML; empty: there is none
	Remote  int    // pictures that are not shown; -1: there may be some
	Images  string // the URL of this page with them
	Trusted bool   // pictures of this sender are always shown

	Entire    string // the URL of the entire text; empty: nothing was truncated
	Encrypted string // see display.Shown

	Files       []attachment
	MoreFiles   int    // attachments after those
	NextFiles   string // the URL of the page that lists them
	Zip         string // all of them as one
	Invitations []invitation

	Folder string // for what is done with this message alone
	UID    string
	Source string
	Here   string // the URL of the page, with this message in view
	Dark   bool   // HTML is on dark paper where pages are dark
	Last   bool   // it is the newest; keys are for its links
	Spam   bool   // its pictures are shown only when somebody asks for them
	Within bool   // it is attached to another one, which is the one that can be answered

	Contact string // the URL that puts the sender into the address book; empty: it is the user, or spam

	Leave *unsubscribeLink // the list by which it came; nil: it is not known how
}

// A person is an address in a header.
type person struct{ Name, Address string }

// An addressField is a field of the header with addresses.
type addressField struct {
	Label  string
	People []person
}

// maxInlineNames is how many recipients of a kind a message names until somebody wants to see all.
const maxInlineNames = 8

// addressFields returns the fields with addresses, and who the recipients are in short. Of the user's own messages Bcc is known, too.
func addressFields(h *message.Envelope) (list []addressField, line string) {
	for _, one := range []struct {
		label, short string
		list         []message.Address
	}{{"From", "", h.From}, {"Sender", "", h.Sender}, {"Reply to", "", h.ReplyTo}, {"To", "to ", h.To}, {"Cc", "copy to ", h.Cc}, {"Bcc", "blind copy to ", h.Bcc}} {
		all := people(one.list)
		if len(all) == 0 || (one.label == "Reply to" || one.label == "Sender") && slices.Equal(all, people(h.From)) {
			continue
		}
		list = append(list, addressField{one.label, all})
		if one.short == "" {
			continue
		}
		var names []string
		for _, p := range all[:min(len(all), maxInlineNames)] {
			names = append(names, p.Name)
		}
		line += one.short + strings.Join(names, ", ")
		if more := len(all) - len(names); more > 0 {
			line += fmt.Sprintf(" and %d more", more)
		}
		line += " · "
	}
	return list, line
}

// An attachment is a file that can be fetched.
type attachment struct {
	Name    string
	Size    int64
	URL     string
	Picture string // the URL of it as a picture; empty: it is none, or a large one
	Read    string // the URL of the page that shows it; empty: it is no message
}

// messageViews makes those of a conversation; named is the message that the request is for.
func (s *folderView) messageViews(list []*brief, named *brief) ([]messageView, error) {
	r := s.v.r
	asked := r.FormValue("at")
	if r.FormValue("in") != "" || asked == "" && r.FormValue("q")+r.FormValue("as")+r.FormValue("images") != "" {
		asked = anchorOf(named.Located)
	}
	p := threadRenderer{folderView: s, target: asked, budget: newPageBudget()}
	last := len(list) - 1
	now := slices.IndexFunc(list, func(one *brief) bool { return anchorOf(one.Located) == asked })
	if now < 0 {
		now = slices.IndexFunc(list, p.isUnread)
	}
	if now < 0 {
		now = last
	}
	out := make([]messageView, len(list))
	for _, i := range renderOrder(now, last) {
		one, required := list[i], i == now || i == last
		out[i] = p.outline(one, required || p.isUnread(one))
		switch err := p.fill(&out[i], one, required); {
		case err == nil:
		case errors.Is(err, errOverBudget):
			out[i].Open, out[i].Load = false, p.pageOf(&out[i])
		case len(list) == 1, errors.Is(err, memory.ErrExhausted):
			return nil, err
		default:
			s.v.s.log.Warn("a message of a conversation cannot be shown", "account", s.v.account.Address.String(), "err", err)
			out[i].Text = "This message cannot be read at the moment."
		}
	}
	out[now].Now, out[last].Last = true, true
	s.addUnsubscribeLinks(list, out)
	return out, p.reserve(0)
}

// renderOrder returns the indexes up to last in the order in which their messages draw on the page's
// budget: where the reader begins, the newest, those between, and then backward.
func renderOrder(now, last int) []int {
	order := []int{now}
	if last != now {
		order = append(order, last)
	}
	for i := now + 1; i < last; i++ {
		order = append(order, i)
	}
	for i := now - 1; i >= 0; i-- {
		order = append(order, i)
	}
	return order
}

// anchorOf names a message on a page.
func anchorOf(at storage.Located) string { return fmt.Sprintf("s%d-%d", at.Mailbox, at.UID) }

// A threadRenderer makes the sheets of one page.
type threadRenderer struct {
	*folderView
	target  string // the message to which parameters of the request apply
	budget  pageBudget
	trusted map[string]bool // senders whose pictures are shown; nil: not read yet

	versions       []eventVersion // of events, as newer has read them
	versionsLoaded bool           // it has
}

// isUnread reports whether a message waits to be read. What one has written does not, whatever the program
// says that filed it.
func (p *threadRenderer) isUnread(one *brief) bool {
	use := p.use(one.Mailbox)
	return one.Flags&covey.Seen == 0 && use != storage.Drafts && use != storage.Sent
}

// reserve makes sure that the request holds memory for the page so far and n bytes of work.
func (p *threadRenderer) reserve(n int64) error {
	return p.v.reserve(markupCopies*(maxPageMarkup-p.budget.markup) + n)
}

// pageOf returns the URL of this page with a message in view, and some parameters changed.
func (p *threadRenderer) pageOf(s *messageView, change ...string) string {
	return p.v.messageLink("/message", append([]string{"at", s.Key, "in", "", "as", "", "images", "", "files", ""}, change...)...) + "#now"
}

// outline returns a sheet with what is shown of a collapsed message.
func (p *threadRenderer) outline(one *brief, open bool) messageView {
	f := p.list.Folder(one.Mailbox)
	if f == nil { // it is there: p.counts has looked
		f = new(mailbox.Folder)
	}
	out := messageView{
		Key: anchorOf(one.Located), Open: open, Spam: p.use(one.Mailbox) == storage.Junk, Unread: p.isUnread(one), Dark: p.v.preferences().Dark,
		Preview: one.preview, Folder: f.Name, UID: decimal(one.UID), Source: href("/source", "folder", f.Name, "uid", decimal(one.UID)),
	}
	out.setAuthor(&message.Envelope{From: one.From, Date: one.Date}, one.msg.Date)
	if one.Mailbox != p.box.ID {
		out.Place = labelOf(f.Name)
	}
	if p.use(one.Mailbox) == storage.Drafts {
		out.Draft = href("/write", "draft", decimal(one.UID))
	}
	return out
}

// setAuthor fills in who wrote a message, and when.
func (s *messageView) setAuthor(h *message.Envelope, received time.Time) {
	s.From, s.Date = person{}, received
	if from := people(h.From); len(from) > 0 {
		s.From = from[0]
	}
	if sent, ok := h.Sent(); ok {
		s.Date = sent
	}
}

// fill adds the message itself to an outline. Unless it is required, it fails with errOverBudget if
// the page has no room for it.
func (p *threadRenderer) fill(out *messageView, one *brief, required bool) error {
	b := bodyRenderer{threadRenderer: p, brief: one, out: out}
	var want display.Want
	if r := p.v.r; out.Key == p.target {
		want = p.v.reader().displayChoice()
		b.in, b.as, b.remote = partNumberText(want.In), r.FormValue("as"), r.FormValue("images") != ""
		b.firstFile, _ = strconv.Atoi(r.FormValue("files")) // 0 if there is none
	}
	header, err := b.load(want, required)
	if err != nil {
		return err
	}
	h := b.shown.Header
	if out.Within = want.In != nil; out.Within {
		out.setAuthor(h, one.msg.Date)
		out.subject, out.Preview, header = textclean.Line(h.SubjectText(), maxSubject), "", nil
	}
	out.Heads, out.Line = addressFields(h)
	out.Origin, out.Encrypted = originOf(h, header), b.shown.Encrypted
	if out.From.Address != "" && !p.isFromUser(one) && !out.Spam {
		name := out.From.Name
		if strings.HasPrefix(out.From.Address, name) { // it is no name
			name = ""
		}
		out.Contact = href("/contacts", "name", name, "address", out.From.Address) + "#contact"
	}
	out.Here = b.page("images", p.v.r.FormValue("images"))
	b.files()
	p.budget.markup -= out.markupSize()
	return b.write()
}

// load finds what to show of a message and returns its header. Each step is charged to the page's
// budget before it is taken.
func (b *bodyRenderer) load(want display.Want, required bool) (header []byte, err error) {
	if err := b.budget.spend(0, required); err != nil {
		return nil, err
	}
	sum, encoded, err := b.summary(b.Located)
	if err != nil {
		return nil, err
	}
	b.budget.input -= summaryWeight * int64(encoded) // it is spent, whether the rest fits or not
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
	if sum, b.src, err = unwrapAll(sum, o.src); err != nil {
		return nil, err
	}
	if b.shown = display.Choose(sum, want); b.shown.Header == nil {
		return nil, covey.Errorf(covey.NotFound, "message within message %d", b.UID)
	}
	if err := b.budget.spend(bodyCost(b.shown), required); err != nil {
		return nil, err
	}
	text, _ := b.shown.Sizes()
	return header, b.reserve(structure + textFactor*max(text, 4*calendarSize(b.shown)))
}

// A bodyRenderer writes what a message says.
type bodyRenderer struct {
	*threadRenderer
	*brief
	out    *messageView
	shown  *display.Shown
	src    message.Source
	in     string // the number of the attached message that is shown; empty: the message itself is
	as     string // text: that is wanted where there is HTML, too
	remote bool   // pictures from the Internet are wanted

	firstFile int // index of the first attachment that is listed
}

// url returns where something of the message is.
func (b *bodyRenderer) url(path string, more ...string) string {
	return href(path, append([]string{"folder", b.out.Folder, "uid", b.out.UID, "in", b.in, "as", b.as}, more...)...)
}

// page returns the URL of the page with the message shown in another way.
func (b *bodyRenderer) page(change ...string) string {
	return b.pageOf(b.out, append([]string{"in", b.in, "as", b.as}, change...)...)
}

// maxPreviewed is how large a picture may be to be shown among the attachments, in octets.
const maxPreviewed = 10 << 20

// files fills in the invitations and the attachments.
func (b *bodyRenderer) files() {
	var calendars []int // that get no card
	left := int64(maxCalendarSum)
	for i, f := range b.shown.Invitations {
		if left -= f.Size; left < 0 && i > 0 || !b.addEventCards(f, b.calendar(i)) {
			calendars = append(calendars, i)
		}
	}
	for i := range b.out.Invitations {
		if b.in != "" { // whoever was sent that one answers it
			b.out.Invitations[i].Ask = nil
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
	if f.MayPreview() && f.Size <= maxPreviewed {
		a.Picture = b.url("/file", "n", strconv.Itoa(i+1), "show", "1")
	}
	if f.Part.Message != nil {
		a.Read = b.page("folder", b.out.Folder, "uid", b.out.UID, "in", partNumberText(f.Number), "as", "")
	}
	return a
}

func (b *bodyRenderer) calendar(i int) attachment {
	f := b.shown.Invitations[i]
	return attachment{Name: strings.Clone(f.Name), Size: f.Size, URL: b.url("/file", "n", "i"+strconv.Itoa(i+1))}
}

// imageURL implements display.Options.Attachments: a large image is not copied into the page.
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

// inline puts a plain text into the page. It fails with errOverBudget if that needs too much HTML.
func (b *bodyRenderer) inline(options display.Options) error {
	if text, _ := b.shown.Sizes(); text > b.budget.markup {
		return errOverBudget
	}
	out := limitedText{limit: b.budget.markup}
	options.Attachments = b.imageURL
	report, err := display.Inline(&out, b.shown, b.src, options)
	if errors.Is(err, errOverBudget) {
		return err
	}
	b.out.Text = template.HTML(out.text.String()) // package display has escaped it
	b.budget.markup -= int64(len(b.out.Text))
	b.truncated(report)
	return err
}

// truncated fills in the link to the entire text, if a report calls for it.
func (b *bodyRenderer) truncated(report display.Report) {
	if report.Cut {
		b.out.Entire = b.url("/text")
	}
}

// write fills in the text, or a frame.
func (b *bodyRenderer) write() error {
	options := display.Options{Remote: b.remote, Measure: true, Letters: mailtoPath}
	if !b.out.Open {
		text, images := b.shown.Sizes()
		b.budget.folded -= text + images
	}
	now := b.out.Open || b.budget.folded >= 0
	b.out.HTML = b.shown.HTML
	b.linkOtherFormat()
	if !b.out.HTML && now {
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
	if now {
		var err error
		if report, err = display.Frame(io.Discard, b.shown, b.src, options); err != nil {
			return err
		}
	}
	b.truncated(report)
	if b.out.HTML && !options.Remote {
		b.out.Remote, b.out.Images = report.Remote, b.page("images", "1")
	}
	b.out.Sandbox, b.out.Frame = display.Sandbox(options), b.url("/frame")
	if options.Remote {
		b.out.Frame = b.url("/frame", "images", "1")
	}
	return nil
}

// linkOtherFormat fills in how to see the message in its other form.
func (b *bodyRenderer) linkOtherFormat() {
	switch {
	case b.shown.Both && b.shown.HTML:
		b.out.Other = b.page("as", "text")
	case b.shown.Both:
		b.out.Other = b.page("as", "")
	}
}

// addressOf returns an address of a message as somebody would type it.
func addressOf(a *message.Address) string {
	given, whole := a.Given()
	if whole {
		given = covey.Address{Local: a.Mailbox, Domain: a.Host}.String()
	}
	return textclean.Line(given, addrlist.MaxAddress)
}

func people(list []message.Address) []person {
	var out []person
	for _, a := range list {
		p := person{Name: textclean.Line(a.NameText(), 200)}
		if a.Host != "" {
			p.Address = addressOf(&a)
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
