package sendmail

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// An ending says how the end of a message is marked.
type ending int

const (
	atDotOrEOF ending = iota // the default of the command line
	atEOF                    // -i
	atDot                    // SMTP from a client that ends its commands with LF
	atCRLFDot                // SMTP; a dot next to a bare LF is text, so a body cannot inject commands
)

// A textReader reads one message, and converts its line ends to CRLF. Lines may have any length.
type textReader struct {
	in      *bufio.Reader
	ending  ending
	out     bytes.Buffer // converted text that has not been read
	midLine bool         // part of the current line has been converted
	afterLF bool         // the previous line ended with a bare LF
	err     error
}

func newTextReader(in *bufio.Reader, e ending) *textReader { return &textReader{in: in, ending: e} }

func (t *textReader) Read(p []byte) (int, error) {
	for t.out.Len() == 0 {
		if t.err != nil {
			return 0, t.err
		}
		t.err = t.convert()
	}
	return t.out.Read(p)
}

// convert converts the next line, or as much of it as the input buffer holds.
func (t *textReader) convert() error {
	line, err := t.in.ReadSlice('\n')
	partial := errors.Is(err, bufio.ErrBufferFull)
	switch {
	case err == nil || partial:
	case !errors.Is(err, io.EOF):
		return err
	case t.ending == atDot || t.ending == atCRLFDot:
		return io.ErrUnexpectedEOF
	case len(line) == 0 && !t.midLine:
		return io.EOF
	}
	if t.dotIsSpecial() {
		if t.isEnd(line) {
			return io.EOF
		}
		line = t.unstuff(line)
	}
	t.midLine = partial
	if partial {
		text, cr := bytes.CutSuffix(line, []byte("\r"))
		t.out.Write(text)
		if cr { // it may be half of a line end
			return t.in.UnreadByte()
		}
		return nil
	}
	t.afterLF = !bytes.HasSuffix(line, []byte("\r\n"))
	t.out.Write(bytes.TrimRight(line, "\r\n"))
	t.out.WriteString("\r\n")
	return err
}

func (t *textReader) dotIsSpecial() bool {
	if t.ending == atCRLFDot && t.afterLF {
		return false
	}
	return t.ending != atEOF && !t.midLine
}

func (t *textReader) isEnd(line []byte) bool {
	return string(line) == ".\r\n" || string(line) == ".\n" && t.ending != atCRLFDot
}

// unstuff removes a leading dot (RFC 5321 section 4.5.2). Outside SMTP it removes only the first of
// two: Symfony doubles dots unless it passes -i, but scripts do not.
func (t *textReader) unstuff(line []byte) []byte {
	if t.ending == atDotOrEOF && !bytes.HasPrefix(line, []byte("..")) {
		return line
	}
	return bytes.TrimPrefix(line, []byte("."))
}
