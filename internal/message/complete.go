package message

import (
	"io"
	"math"
	"slices"
)

// Limits on what is kept of a message that is read anew, where its Summary lacks
// something. They are for memory alone: a message of ordinary making, however
// large, does not come near them.
const (
	wholeText      = 32 << 20 // octets of all strings, and of a field or header
	wholeAddresses = 1 << 18  // addresses in all envelopes together
)

// readWhole is Parse for a Summary that is shown and not stored: of the limits on
// what it holds, only those on parts are left.
func readWhole(r io.Reader) (*Summary, error) {
	var p parser
	p.begin()
	p.whole, p.text, p.room = true, wholeText, math.MaxInt
	return p.all(r)
}

// structureText bounds the strings that readStructure keeps, in bytes.
const structureText = 2 << 20

// readStructure is readWhole for a search, which needs to know where the parts are and how to decode
// them, and reads their headers itself. It keeps no envelopes, so it takes a few MiB at most.
func readStructure(r io.Reader) (*Summary, error) {
	var p parser
	p.begin()
	p.partsOnly, p.text, p.room = true, structureText, math.MaxInt
	return p.all(r)
}

// all parses a message with the limits that p has.
func (p *parser) all(r io.Reader) (*Summary, error) {
	if err := p.read(r, make([]byte, maxBuffer)); err != nil {
		return nil, err
	}
	p.finish()
	return p.sum, nil
}

// limit returns most, a limit on what a Summary holds, or what stands for it where
// all is kept.
func (p *parser) limit(most int) int {
	if p.whole {
		return wholeText
	}
	return most
}

func (p *parser) mostAddresses() int {
	if p.whole {
		return wholeAddresses
	}
	return MaxAddresses
}

// lacks reports whether something that FETCH shows may be missing in s, or wrong.
func (s *Summary) lacks() bool { return s.Flags&Truncated != 0 || s.Root.unparted() }

// unparted reports whether there is a multipart in p whose delimiter is extended (RFC
// 2231 section 4) and was not found. Earlier versions did not read such ones.
func (p *Part) unparted() bool {
	if p.Message != nil {
		return p.Message.Root.unparted()
	}
	if len(p.Parts) == 1 && p.Parts[0].HeaderSize == 0 && slices.ContainsFunc(p.Params, func(q Param) bool { return q.Name == "boundary*" }) {
		return true
	}
	return slices.ContainsFunc(p.Parts, (*Part).unparted)
}

// Complete returns the Summary with all that the message says, however much that
// is: s itself mostly, else one made anew from the message's bytes. That one is to
// be shown and not to be stored. Its parts may be others than those of s, so what
// is answered together is to come from one of the two. Errors are those of src.
func (s *Summary) Complete(src Source) (*Summary, error) {
	if !s.lacks() {
		return s, nil
	}
	return reread(src, s.Size, readWhole)
}

// reread reads the first size octets of the message anew.
func reread(src Source, size int64, parse func(io.Reader) (*Summary, error)) (*Summary, error) {
	r, err := src.Open()
	if err != nil {
		return nil, err
	}
	start := int64(src.Prefix)
	return parse(exactly(r, span{start, start + size}))
}

// AppendCompleteEnvelope appends to b the ENVELOPE of what Encode wrote, see
// Envelope.AppendIMAP. Where the summary may lack something of it, the header is read
// from src, and errors are those of src. What comes after the envelope in the summary
// may be anything else.
func AppendCompleteEnvelope(b, summary []byte, src Source, f Form) ([]byte, error) {
	head, err := borrowHead(summary)
	if err != nil {
		return b, err
	}
	if head.Flags&Truncated == 0 {
		return head.Header.AppendIMAP(b, f), nil
	}
	s, err := Decode(summary)
	if err != nil {
		return b, err
	}
	if s, err = reread(src, s.HeaderSize(), readWhole); err != nil {
		return b, err
	}
	return s.Header.AppendIMAP(b, f), nil
}
