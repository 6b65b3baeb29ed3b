// Package message is Covey's MIME parser. It parses a message once, on arrival, and keeps what
// mailbox sessions need later: the envelope, the MIME structure with offsets, sizes and a preview.
// This Summary is stored alongside the message, so FETCH and SEARCH usually need none of the
// message's bytes, and otherwise know which ones to read. A much smaller Heading is stored for SORT
// and THREAD, which read every message in a mailbox.
//
// The package is pure: it reads only from the readers that it is given, and has no clock,
// goroutines or global state. Untrusted input never causes a panic or more than linear work. It
// decodes transfer encodings and charsets, but never expands archives, TNEF, calendars or other
// content.
//
// Covey does not use go-imap's envelope and structure functions because they panic on a multipart
// without parts, use gigabytes for deeply nested messages, and would run on every FETCH.
//
// # Parsing rules
//
// Lines end in LF or CRLF. The header extends to the first empty line; without one, the whole
// message is header. A multipart boundary must be a whole line, apart from trailing white space.
// Inner boundaries are matched before outer ones, and an outer boundary ends all parts inside it. A
// multipart whose boundary never appears gets one text/plain part that covers its body, so that it
// always has a part and its content is readable. If a field is repeated, the first one counts,
// except that address fields accumulate. Header text that is not UTF-8 is read in the charset of the
// first text part if it can be, and otherwise as Windows-1252.
//
// # Limits
//
// Parse holds only its buffers (16 KiB of input and one field of up to 64 KiB) and the Summary. It
// examines the first 1 MiB of a header and 64 KiB of a field. A tree is at most 100 levels deep and
// has at most 10,000 parts; anything deeper or later becomes one application/octet-stream part. A
// Summary holds at most 1,000 addresses, 64 parameters per field and 64 KiB of text, and encodes to
// at most 256 KiB. If a limit cut something off, the Truncated flag is set, and Complete returns
// the full information.
//
// # Encoding
//
// Encode writes version 1, with values encoded as in package wire:
//
//	byte version, 1
//	uint size, uint lines, uint longest line, uint flags
//	uint Received fields, uint From fields
//	count and strings: Delivered-To
//	string preview
//	envelope, part
//
//	envelope: uint mask, then the field for each set bit, lowest first: the strings
//	          date, subject, in-reply-to, message-id; the lists from, sender,
//	          reply-to, to, cc, bcc, each a count and then name, mailbox, host
//	part:     uint mask: 1 media type is a string, 2 encoding is a string,
//	          4 parameters, 8 rare fields
//	          media type and transfer encoding, each a uint code or a string
//	          uint header offset from the end of the previous part,
//	          uint header size, uint body size, uint lines
//	          parameters: count, then name and value of each
//	          rare fields: strings id, description, location, md5, disposition;
//	          its parameters; count and strings of languages
//	          multipart/*: count and parts
//	          message/rfc822 and message/global: envelope and part
package message

import "slices"

// Limits on what Parse examines and a Summary holds.
const (
	MaxHeader      = 1 << 20   // bytes of a header that are examined
	MaxDepth       = 100       // parts on the path from the root to a leaf
	MaxParts       = 10_000    // total parts; up to MaxDepth more may be added to hold the rest of the message
	MaxAddresses   = 1_000     // addresses in all envelopes together
	MaxParams      = 64        // parameters of one field
	MaxText        = 64 << 10  // bytes in all strings, counting 3 extra for each
	MaxEncoded     = 256 << 10 // bytes in an encoded Summary
	MaxDeliveredTo = 100       // Delivered-To fields kept
	MaxPreview     = 200       // bytes in the preview

	maxRead     = 8 << 20  // bytes of a header that FETCH and SEARCH read
	maxField    = 64 << 10 // bytes in one field value
	maxString   = 4 << 10  // bytes in one stored string
	maxID       = 998      // bytes in one message ID
	maxUnlisted = 16 << 10 // bytes of the fields that are searched for UnlistedNames
	maxBoundary = 2048     // bytes in a boundary; a longer one never matches
)

// Flags records what Parse found in a message. The bits are stored: do not renumber them.
type Flags uint16

const (
	HasNUL         Flags = 1 << iota // a NUL byte
	BareCR                           // a CR not followed by LF
	BareLF                           // an LF not preceded by CR
	EightBitHeader                   // a byte above 127 in the header of the message or of a part
	EightBitBody                     // a byte above 127 anywhere else
	BadHeader                        // a header line that is neither a field nor a continuation
	AmbiguousFrom                    // parsers may disagree about From
	Truncated                        // a limit caused something to be omitted from the Summary
	MixedEOL                         // set with BareLF if the message also has CRLF
	NoFinalEOL                       // the last line has no line ending
	Recoded                          // header text was converted from Part.HeaderCharset
)

// A Summary is the stored description of a message. It describes the bytes given to Parse, without
// the header lines that are prepended for each recipient (the prefix). It is immutable after Parse
// or Decode, and safe for concurrent reads.
type Summary struct {
	Size        int64
	Lines       int64 // number of line feeds
	LongestLine int64 // in bytes, without the line ending
	Flags       Flags
	Received    int      // number of Received fields
	FromFields  int      // number of From fields
	DeliveredTo []string // values, at most MaxDeliveredTo
	Preview     string   // start of the first text part, as one line of at most MaxPreview bytes
	Header      Envelope
	Heading     Heading       // set only by Parse; it is encoded separately, and Decode leaves it zero
	Root        *Part         // the message itself; never nil
	Unlisted    UnlistedNames // set only by Parse, because it is not encoded
}

// UnlistedNames describes the file names that a client might show, but that no Part has.
type UnlistedNames struct {
	Names []string // from repeated or malformed fields
	Lost  bool     // a limit or a contradiction may have hidden a part or a name
}

// HeaderSize returns the size of the header, including the empty line that ends it.
func (s *Summary) HeaderSize() int64 { return s.Root.HeaderSize }

// blank represents a field that is present but empty.
const blank = " "

// An Envelope holds the header fields that make up IMAP's ENVELOPE. Its strings are unfolded, valid
// UTF-8 and free of control characters. Encoded words (RFC 2047) are not decoded, but any raw
// non-ASCII bytes inside them are encoded. A field that is present but empty is one space.
type Envelope struct {
	Date      string
	Subject   string
	From      []Address
	Sender    []Address
	ReplyTo   []Address
	To        []Address
	Cc        []Address
	Bcc       []Address
	InReplyTo string
	MessageID string
}

// An Address is one element of an address list. A group is represented as in IMAP: an element with
// the group's name in Mailbox and no Host, then the members, then an empty element.
type Address struct {
	Name    string
	Route   string // the @a,@b in <@a,@b:c@d>; Parse drops it and sets Truncated
	Mailbox string
	Host    string
}

// A Part is one node in a message's MIME tree.
type Part struct {
	Media    string // type/subtype in lower case; text/plain by default
	Encoding string // transfer encoding in lower case; empty if not specified
	Params   []Param
	Rare     *Rare // nil if the part has none of the header fields in Rare

	HeaderOffset int64 // from the start of the message, excluding the prefix
	HeaderSize   int64 // including the empty line
	BodySize     int64
	Lines        int64     // line feeds in the body
	Parts        []*Part   // at least one for multipart/*; otherwise nil
	Message      *Embedded // set for message/rfc822 and message/global; otherwise nil
}

// BodyOffset returns the offset of the part's body, excluding the prefix.
func (p *Part) BodyOffset() int64 { return p.HeaderOffset + p.HeaderSize }

// end returns the offset just past the part.
func (p *Part) end() int64 { return p.HeaderOffset + p.HeaderSize + p.BodySize }

// Rare holds the Content-* header fields that most parts do not have.
type Rare struct {
	ID                string
	Description       string
	Location          string
	MD5               string
	Disposition       string
	DispositionParams []Param
	Language          []string
}

// A Param is a parameter of Content-Type or Content-Disposition. Continuations (RFC 2231) are
// joined. If the name ends in *, the value is still percent-encoded and starts with its charset.
type Param struct {
	Name  string // lower case
	Value string
}

// An Embedded is a message nested in another message.
type Embedded struct {
	Header Envelope
	Root   *Part
}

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

// FileNames returns every name that a client might show for the part. Clients disagree about which one
// counts if there are several.
func (p *Part) FileNames() (names []string) {
	params := p.Params
	if p.Rare != nil {
		params = slices.Concat(p.Rare.DispositionParams, params)
	}
	for i := range params {
		if isFileName(params[i].Name) {
			names = append(names, decodeText(params[i].text()))
		}
	}
	return names
}

// NameText returns the decoded display name, on one line.
func (a *Address) NameText() string { return decodeText(a.Name) }

// Given returns as much of the address as the sender supplied; some devices omit the domain.
// complete reports whether the address has both a local part and a domain.
func (a *Address) Given() (text string, complete bool) {
	switch {
	case a.Mailbox == missingMailbox:
		return "", false
	case a.Host == missingHost, a.Host == "": // for a group, just its name
		return a.Mailbox, false
	}
	return a.Mailbox + "@" + a.Host, true
}
