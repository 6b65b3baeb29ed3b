package client

import "bufio"

// A stuffer writes message data: it doubles a dot at the start of a line (RFC 5321 section
// 4.5.2) and turns a bare CR or LF into CRLF (section 2.3.8). Servers disagree about bare line
// ends, so a dot between two of them could end the message and smuggle in commands.
type stuffer struct {
	w      *bufio.Writer
	state  place
	failed error // of w
}

// A place is what precedes the next byte.
type place uint8

const (
	lineStart place = iota // nothing, or LF
	inLine
	afterCR // a CR that was written, but not its LF
)

// Write implements io.Writer.
func (s *stuffer) Write(p []byte) (int, error) {
	from := 0 // p[:from] is written
	for i, b := range p {
		insert := ""
		switch {
		case s.state == afterCR && b == '.':
			insert = "\n."
		case s.state == afterCR && b != '\n':
			insert = "\n"
		case s.state != afterCR && b == '\n':
			insert = "\r"
		case s.state == lineStart && b == '.':
			insert = "."
		}
		if insert != "" {
			_, _ = s.w.Write(p[from:i]) // the next write repeats the error
			if _, s.failed = s.w.WriteString(insert); s.failed != nil {
				return from, s.failed
			}
			from = i
		}
		switch b {
		case '\n':
			s.state = lineStart
		case '\r':
			s.state = afterCR
		default:
			s.state = inLine
		}
	}
	if _, s.failed = s.w.Write(p[from:]); s.failed != nil {
		return from, s.failed
	}
	return len(p), nil
}

// endLine completes the last line.
func (s *stuffer) endLine() error {
	if s.state == lineStart {
		return nil
	}
	_, err := s.Write([]byte("\n"))
	return err
}
