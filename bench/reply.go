package bench

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// Size limits for replies.
const (
	maxReplyLines = 128
	maxBodyBytes  = 2 << 30 // per POP3 body or IMAP literal
	maxResponse   = 1 << 20 // per IMAP response, excluding literals
	maxKept       = 64 << 10
)

// readLine reads a line and strips the line ending. The result is valid until the next read from r.
func readLine(r *bufio.Reader) ([]byte, error) {
	line, err := r.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		return nil, errTooLong
	}
	if err != nil {
		return nil, err
	}
	return trimEOL(line), nil
}

// trimEOL strips the line ending. It avoids bytes.TrimRight, which builds a set from its cutset on
// every call.
func trimEOL(line []byte) []byte {
	for len(line) > 0 && (line[len(line)-1] == '\n' || line[len(line)-1] == '\r') {
		line = line[:len(line)-1]
	}
	return line
}

// An smtpReply is an SMTP or LMTP reply.
type smtpReply struct {
	code       int
	text       string // the last line, including the code; empty for a positive reply
	pipelining bool   // the reply advertises PIPELINING (RFC 2920)
}

func (r smtpReply) positive() bool { return r.code >= 200 && r.code < 400 }

// readSMTPReply reads a reply, which may have several lines (RFC 5321, section 4.2).
func readSMTPReply(r *bufio.Reader) (smtpReply, error) {
	var reply smtpReply
	for range maxReplyLines {
		line, err := readLine(r)
		if err != nil {
			return reply, err
		}
		code, more, ok := smtpCode(line)
		if !ok || reply.code != 0 && reply.code != code {
			return reply, malformed(line)
		}
		reply.code = code
		if len(line) > 4 && bytes.EqualFold(line[4:], []byte("PIPELINING")) {
			reply.pipelining = true
		}
		if !more {
			if !reply.positive() {
				reply.text = string(line)
			}
			return reply, nil
		}
	}
	return reply, errTooLong
}

func smtpCode(line []byte) (code int, more, ok bool) {
	if len(line) < 3 || len(line) > 3 && line[3] != ' ' && line[3] != '-' {
		return 0, false, false
	}
	for _, c := range line[:3] {
		if c < '0' || c > '9' {
			return 0, false, false
		}
		code = code*10 + int(c-'0')
	}
	return code, len(line) > 3 && line[3] == '-', code >= 200 && code < 600
}

// readPOP3Reply reads a status line and reports whether it is +OK. The text is valid until the next
// read from r.
func readPOP3Reply(r *bufio.Reader) (ok bool, text []byte, err error) {
	line, err := readLine(r)
	switch {
	case err != nil:
		return false, nil, err
	case bytes.HasPrefix(line, []byte("+OK")):
		return true, line, nil
	case bytes.HasPrefix(line, []byte("-ERR")):
		return false, line, nil
	}
	return false, nil, malformed(line)
}

// readPOP3Body reads a multi-line reply up to the final dot and returns its size. If the keep
// pointer is not nil, the first maxKept bytes are appended to *keep.
func readPOP3Body(r *bufio.Reader, keep *[]byte) (size int64, err error) {
	start := true
	for size <= maxBodyBytes {
		line, err := r.ReadSlice('\n')
		complete := err == nil
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return size, err
		}
		if start && complete && line[0] == '.' && len(trimEOL(line)) == 1 {
			return size, nil
		}
		size += int64(len(line))
		if keep != nil {
			*keep = append(*keep, line[:min(len(line), maxKept-len(*keep))]...)
		}
		start = complete
	}
	return size, errTooLong
}

// An imapReader reads IMAP responses. It is not safe for concurrent use.
type imapReader struct {
	r       *bufio.Reader
	keep    bool   // include the start of each literal in text
	text    []byte // the last response; valid until the next is read
	literal int64  // total size of its literals in bytes
}

// next reads one response with its literals (RFC 9051, section 4.3).
func (ir *imapReader) next() error {
	ir.text, ir.literal = ir.text[:0], 0
	for {
		n, more, err := ir.line()
		if err != nil || !more {
			return err
		}
		if err := ir.skip(n); err != nil {
			return err
		}
	}
}

// line appends the next input line to ir.text, without the line ending. If a literal follows, it
// returns the literal's length and true.
func (ir *imapReader) line() (n int64, more bool, err error) {
	from := len(ir.text)
	for {
		part, err := ir.r.ReadSlice('\n')
		ir.text = append(ir.text, part...)
		if len(ir.text) > maxResponse {
			return 0, false, errTooLong
		}
		if err == nil {
			break
		}
		if !errors.Is(err, bufio.ErrBufferFull) {
			return 0, false, err
		}
	}
	// Trim only the new line: the preceding literal may itself end in a line break.
	ir.text = ir.text[:from+len(trimEOL(ir.text[from:]))]
	return literalLength(ir.text[from:])
}

// literalLength parses the {n} at the end of a line.
func literalLength(line []byte) (n int64, more bool, err error) {
	if len(line) == 0 || line[len(line)-1] != '}' {
		return 0, false, nil
	}
	open := bytes.LastIndexByte(line, '{')
	digits := line[open+1 : len(line)-1]
	if open < 0 || len(digits) == 0 {
		return 0, false, nil
	}
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false, nil // braces in the text of a status response
		}
		if n = n*10 + int64(c-'0'); n > maxBodyBytes {
			return 0, false, errTooLong
		}
	}
	return n, true, nil
}

func (ir *imapReader) skip(n int64) error {
	ir.literal += n
	if ir.literal > maxBodyBytes {
		return errTooLong
	}
	if ir.keep {
		k := min(n, maxKept)
		from := len(ir.text)
		if from > maxResponse {
			return errTooLong
		}
		ir.text = append(ir.text, make([]byte, k)...)
		if _, err := io.ReadFull(ir.r, ir.text[from:]); err != nil {
			return err
		}
		n -= k
	}
	_, err := ir.r.Discard(int(n))
	return err
}
