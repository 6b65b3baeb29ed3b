// Package crlf corrects the line ends of submitted messages.
package crlf

import "bytes"

// A Converter turns bare CR and LF into CRLF. Its input must end with LF.
// The zero value is at the start of a message.
//
// A program that writes CRLF to a text stream sends CR CR LF. As two line endings, that would end the
// header after its first field. It is therefore one in the header, and in the body if the header had one.
type Converter struct {
	out     []byte // reused; about twice the longest input at most
	crs     int    // CRs that are held back until the next byte shows what they are; at most 2
	inLine  bool   // the current line is not empty
	inBody  bool
	doubled bool // the header had CR CR LF
}

// Convert returns the next part of the message, which may be empty and is valid until the next call.
func (c *Converter) Convert(p []byte) []byte {
	c.out = c.out[:0]
	for line := range bytes.Lines(p) {
		text, hasLF := bytes.CutSuffix(line, []byte("\n"))
		for len(text) > 0 {
			before, after, hasCR := bytes.Cut(text, []byte("\r"))
			c.addText(before)
			if hasCR {
				c.releaseCRs(1)
				c.crs++
			}
			text = after
		}
		if hasLF {
			c.addLF()
		}
	}
	return c.out
}

func (c *Converter) addText(text []byte) {
	if len(text) > 0 {
		c.releaseCRs(0)
		c.out = append(c.out, text...)
		c.inLine = true
	}
}

func (c *Converter) addLF() {
	if c.crs == 2 && !c.inBody {
		c.doubled = true
	}
	if !c.doubled {
		c.releaseCRs(1)
	}
	c.crs = 0
	c.endLine()
}

// releaseCRs ends a line for each CR that is held back, except for the last keep.
func (c *Converter) releaseCRs(keep int) {
	for ; c.crs > keep; c.crs-- {
		c.endLine()
	}
}

func (c *Converter) endLine() {
	c.out = append(c.out, "\r\n"...)
	c.inBody = c.inBody || !c.inLine
	c.inLine = false
}
