package client

import "bufio"

// A dotStuffer writes message data: it doubles a dot at the start of a line (RFC 5321 section
// 4.5.2) and turns a bare CR or LF into CRLF (section 2.3.8). Servers disagree about bare line
// endings, so a dot between two of them could end the message and smuggle in commands.
type dotStuffer struct {
	w     *bufio.Writer
	state lineState
	err   error // the error from w
}

// A lineState describes what precedes the next byte.
type lineState uint8

const (
	lineStart lineState = iota // nothing, or LF
	inLine
	afterCR // a CR whose LF has not been written yet
)

func (s *dotStuffer) Write(p []byte) (int, error) {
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
			if _, s.err = s.w.WriteString(insert); s.err != nil {
				return from, s.err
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
	if _, s.err = s.w.Write(p[from:]); s.err != nil {
		return from, s.err
	}
	return len(p), nil
}

// endLine completes the last line.
func (s *dotStuffer) endLine() error {
	if s.state == lineStart {
		return nil
	}
	_, err := s.Write([]byte("\n"))
	return err
}
