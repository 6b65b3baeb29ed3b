package visible

import (
	"cmp"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/message/unwrap"
)

// Match reports whether the needle occurs in what a reader sees of a message. That is the labels (the subject,
// names, addresses and file names) and the text, also of attached messages. Errors come from src.
func Match(sum *message.Summary, src message.Source, n *message.Needle) (bool, error) {
	return walk(sum, src, finder{label: n.In, text: n.InReader})
}

// MatchText is like Match, but leaves out the labels.
func MatchText(sum *message.Summary, src message.Source, n *message.Needle) (bool, error) {
	return EachText(sum, src, n.InReader)
}

// EachText calls fn with each displayed text, as UTF-8 without markup, until fn returns true or an error.
func EachText(sum *message.Summary, src message.Source, fn func(io.Reader) (bool, error)) (bool, error) {
	return walk(sum, src, finder{label: func(string) bool { return false }, text: fn})
}

// Texts calls fn with everything that Match searches, in the pieces of a message.WordFolder, until fn
// returns false. Errors come from src.
func Texts(sum *message.Summary, src message.Source, fn func(message.Region, []byte) bool) error {
	var folder message.WordFolder
	emit := func(region message.Region, r io.Reader) (stop bool, err error) {
		more, err := folder.Fold(r, func(piece []byte) bool { return fn(region, piece) })
		return !more, err
	}
	_, err := walk(sum, src, finder{
		label: func(s string) bool {
			stop, _ := emit(message.InVisibleLabel, strings.NewReader(s)) // reading a string cannot fail
			return stop
		},
		text: func(r io.Reader) (bool, error) { return emit(message.InVisibleText, r) },
	})
	return err
}

// A finder examines the texts of a message. Its functions return true to end the walk.
type finder struct {
	label func(string) bool
	text  func(io.Reader) (bool, error)
}

// A walker passes the texts of a message to a finder.
type walker struct {
	finder
	src  message.Source
	left int64 // stored bytes of text that may still be read
}

func walk(sum *message.Summary, src message.Source, f finder) (bool, error) {
	sum, src, err := open(sum, src)
	if err != nil {
		return false, err
	}
	w := walker{finder: f, src: src, left: message.MaxSearch}
	found, err := w.message(&sum.Header, sum.Root)
	if errors.Is(err, unwrap.ErrOutOfOrder) { // like MaxSearch, it must not let one message fail a whole search
		return false, nil
	}
	return found, err
}

// open unpacks a message as its page does. It leaves sum unchanged, because the other terms of a search use it.
func open(sum *message.Summary, src message.Source) (*message.Summary, message.Source, error) {
	own := *sum
	if sum.Flags&message.Truncated != 0 {
		own.Root = clone(sum.Root)
	}
	return unwrap.ForDisplay(&own, src)
}

func clone(p *message.Part) *message.Part {
	c := *p
	c.Parts = slices.Clone(p.Parts)
	for i, child := range c.Parts {
		c.Parts[i] = clone(child)
	}
	if p.Message != nil {
		c.Message = &message.Embedded{Header: p.Message.Header, Root: clone(p.Message.Root)}
	}
	return &c
}

// message visits what is in memory before it reads the body.
func (w *walker) message(header *message.Envelope, root *message.Part) (bool, error) {
	parts := Choose(root, nil, HTML)
	if w.envelope(header) || slices.ContainsFunc(parts.names(), w.label) {
		return true, nil
	}
	attached := slices.DeleteFunc(parts.Files, func(l Leaf) bool { return l.Part.Message == nil })
	leaves := slices.Concat(parts.Body, parts.Invitations, attached)
	// Going back in a container means decoding it again from its start.
	slices.SortFunc(leaves, func(a, b Leaf) int { return cmp.Compare(a.Part.HeaderOffset, b.Part.HeaderOffset) })
	for _, l := range leaves {
		if found, err := w.leaf(l); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

func (w *walker) leaf(l Leaf) (bool, error) {
	switch p := l.Part; {
	case p.Message != nil:
		return w.message(&p.Message.Header, p.Message.Root)
	case IsImage(p.Media):
		return false, nil
	case IsCalendar(p):
		return w.invitation(l)
	}
	r, err := w.read(l)
	if err != nil {
		return false, err
	}
	return w.text(l.Part.DisplayedText(r))
}

func (w *walker) envelope(h *message.Envelope) bool {
	if w.label(h.SubjectText()) {
		return true
	}
	for _, list := range [...][]message.Address{h.From, h.Sender, h.ReplyTo, h.To, h.Cc, h.Bcc} {
		for i := range list {
			address, _ := list[i].Given()
			if w.label(list[i].NameText() + " <" + address + ">") {
				return true
			}
		}
	}
	return false
}

// read opens as much of a part as the limit allows.
func (w *walker) read(l Leaf) (io.Reader, error) {
	part := *l.Part
	part.BodySize = min(part.BodySize, w.left)
	w.left -= part.BodySize
	return Leaf{Part: &part}.Open(w.src)
}
