// Package sign readies a message for the way to other servers: Prepare turns what is
// stored into the octets that leave, a Signer makes the DKIM signature of exactly
// these (RFC 6376), and Key and what is around it are the keys for that.
//
//	mail, err := sign.Prepare(stored, summary)
//	field, size, err := signer.Sign(mail.Open(), submitted)
//	… MAIL, RCPT, DATA: field, then mail.Open() …
//
// The same message, key and time give the same octets each time, on any node, so that
// a message that arrives twice can be recognised as one.
//
// # What Prepare changes
//
// 8-bit text, bare CR and LF, and lines of more than 998 bytes are rejected by some servers
// and changed by others, which breaks the signature. So Prepare
//
//   - removes Bcc fields;
//   - encodes such a body as quoted-printable or base64;
//   - encodes such a header field (RFC 2047, RFC 2231, A-labels for domains) and folds it;
//   - turns a bare LF into CR LF, and a bare CR that cannot be encoded into a space.
//
// Everything else is kept byte for byte. In multipart/signed, multipart/encrypted and
// malformed MIME only the line ends are corrected. Prepare is for mail that users submit.
//
// # Limits
//
// Nothing here keeps a message in memory. Prepare reads one in ASCII up to the end of
// its header, another one once. Both it and Sign give up on headers that are beyond all
// reason: covey.Limit and covey.TooBig.
package sign

import (
	"cmp"
	"io"
	"slices"
	"strings"

	"github.com/emersion/go-imap/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
)

const (
	maxLine  = 998     // octets of a line that every server takes (RFC 5321 section 4.5.3.1.6)
	maxEdits = 100_000 // places in a message that change
)

// A Mail is a message as it leaves. It is not changed after Prepare; as long as its
// reader allows it, it may be used by several goroutines.
type Mail struct {
	// Bytes above 127 that could not be encoded. In the top-level header, where they are
	// normally the local part of an address, they need SMTPUTF8 (RFC 6531); anywhere else
	// 8BITMIME (RFC 6152).
	EightBitHeader, EightBitBody bool

	r     io.ReaderAt
	size  int64  // of r
	edits []edit // in order, none within another
	bare  bool   // r has a bare CR or LF
}

// A span is the octets from start up to end.
type span struct{ start, end int64 }

// An edit is a place of the stored message that changes.
type edit struct {
	at   span
	kind editKind

	text     string // for replaceText
	from, to string // for encodeBody and encodeLines: transfer encodings
	charset  string // for encodeHeader: of text that is not UTF-8
}

type editKind uint8

const (
	replaceText  editKind = iota
	encodeBody            // the same bytes in another transfer encoding
	encodeLines           // likewise, after bare LF has become CR LF
	encodeHeader          // one header field, encoded and folded
)

// Prepare decides how a message leaves. r has the octets that sum describes, from the
// first one on; the Mail reads them again. Errors are those of r, and covey.Limit for a
// header with more Bcc fields than anybody writes.
func Prepare(r io.ReaderAt, sum *message.Summary) (*Mail, error) {
	m := &Mail{r: r, size: sum.Size, bare: sum.Flags&(message.BareCR|message.BareLF) != 0}
	p := planner{m: m}
	p.dropBcc(span{0, sum.HeaderSize()})
	if p.err == nil && (m.bare || sum.Flags&(message.EightBitHeader|message.EightBitBody) != 0 || sum.LongestLine > maxLine) {
		whole, err := sum.Complete(message.Source{Open: func() (io.ReaderAt, error) { return r, nil }})
		if err != nil {
			return nil, err
		}
		p.cut = whole.Flags&message.Truncated != 0
		p.root = whole.Root
		p.part(whole.Root, true)
	}
	if p.err != nil {
		return nil, p.err
	}
	slices.SortStableFunc(m.edits, func(a, b edit) int { return cmp.Compare(a.at.start, b.at.start) })
	return m, nil
}

// Open returns the octets that leave, from the first one on. Errors are those of the
// reader that Prepare was given; if that one has less than the whole message, it is
// io.ErrUnexpectedEOF.
func (m *Mail) Open() io.Reader {
	r := &mailReader{m: m, cur: m.until(0)}
	if m.bare {
		return withoutBare(r)
	}
	return r
}

// until reads what is between an edit and the one before it.
func (m *Mail) until(edit int) io.Reader {
	w := span{0, m.size}
	if edit > 0 {
		w.start = m.edits[edit-1].at.end
	}
	if edit < len(m.edits) {
		w.end = m.edits[edit].at.start
	}
	return m.section(w)
}

func (m *Mail) section(w span) io.Reader {
	r, _ := message.Whole(m.r, m.size, &imap.SectionPartial{Offset: w.start, Size: w.end - w.start})
	return r
}

// changed reads what stands in the place of an edit.
func (m *Mail) changed(e edit) io.Reader {
	r := m.section(e.at)
	switch e.kind {
	case replaceText:
		return strings.NewReader(e.text)
	case encodeHeader:
		if e.at.end-e.at.start <= maxField {
			r = &encodeReader{src: r, enc: &fieldEncoder{charset: e.charset}}
		}
		return &encodeReader{src: withoutBare(r), enc: new(folder)}
	case encodeLines:
		r = withCRLF(r)
	}
	decoded, _ := message.NewTransferReader(r, e.from) // known, or there would be no edit
	return newEncodeReader(decoded, e.to)
}

// A mailReader goes through a Mail, piece by piece.
type mailReader struct {
	m    *Mail
	cur  io.Reader
	next int  // the edit that cur is, or comes before
	in   bool // cur is the edit
}

// Read implements io.Reader.
func (r *mailReader) Read(b []byte) (int, error) {
	for {
		n, err := r.cur.Read(b)
		if err != io.EOF || n > 0 {
			if err == io.EOF {
				err = nil // comes again
			}
			return n, err
		}
		switch {
		case r.in:
			r.next++
			r.in, r.cur = false, r.m.until(r.next)
		case r.next < len(r.m.edits):
			r.in, r.cur = true, r.m.changed(r.m.edits[r.next])
		default:
			return 0, io.EOF
		}
	}
}

// A planner finds the edits of a Mail. After an error it does nothing more.
type planner struct {
	m        *Mail
	root     *message.Part
	labelled *message.Part // the last part that label was called for
	cut      bool          // what is said to be an application/octet-stream may be parts too deep to be looked at
	buf      []byte        // for scan; made when it is needed
	err      error
}

func (p *planner) edit(e edit) {
	if len(p.m.edits) >= maxEdits && p.err == nil {
		p.err = covey.Errorf(covey.Limit, "message with more than %d places to change", maxEdits)
	}
	if p.err == nil {
		p.m.edits = append(p.m.edits, e)
	}
}
