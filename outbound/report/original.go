package report

import (
	"bufio"
	"bytes"
	"io"

	"github.com/covey-mail/covey/internal/charset"
)

// An original is the returned part of a message, with CRLF line endings.
type original struct {
	header   []byte // without the final blank line
	whole    []byte // nil if only the header is returned
	eightBit bool   // the returned part has non-ASCII bytes
}

// readOriginal reads the header of a message, and also the body if full is true and the message is
// not too long.
func readOriginal(r io.Reader, full bool) (original, error) {
	in := bufio.NewReader(r)
	var o original
	b, err := appendLines(nil, in, maxHeader, true)
	if err != nil {
		return o, err
	}
	o.header = b[:bytes.LastIndexByte(b, '\n')+1] // drop a truncated last line
	if full && len(b) <= maxHeader {
		whole, err := appendLines(append(b[:len(b):len(b)], "\r\n"...), in, maxFull, false)
		if err != nil {
			return o, err
		}
		if len(whole) <= maxFull {
			o.whole = whole
		}
	}
	if o.whole != nil {
		o.eightBit = !charset.IsASCII(string(o.whole))
	} else {
		o.eightBit = !charset.IsASCII(string(o.header))
	}
	return o, nil
}

// appendLines appends lines from in to b until EOF, or until b is longer than limit. If header is
// true, it also stops after consuming a blank line.
func appendLines(b []byte, in *bufio.Reader, limit int, header bool) ([]byte, error) {
	for start := true; len(b) <= limit; {
		text, err := in.ReadSlice('\n')
		if err != nil && err != io.EOF && err != bufio.ErrBufferFull {
			return nil, err
		}
		if err == io.EOF && len(text) == 0 {
			break
		}
		if err == bufio.ErrBufferFull {
			b, start = append(b, text...), false
			continue
		}
		text = bytes.TrimSuffix(bytes.TrimSuffix(text, []byte("\n")), []byte("\r"))
		if start && header && len(text) == 0 {
			break
		}
		if !start && len(text) == 0 {
			b = bytes.TrimSuffix(b, []byte("\r")) // the CRLF was split between two reads
		}
		b = append(append(b, text...), "\r\n"...)
		start = true
	}
	return b, nil
}
