package message

import (
	"bytes"
	"strings"

	"golang.org/x/text/transform"
)

// delSp reports whether a part is format=flowed with delsp=yes: a line that ends in a space
// continues on the next line, and the space is deleted. Text without spaces, such as Japanese, is
// wrapped this way (RFC 3676 section 4.1).
func (p *Part) delSp() bool {
	return p.Media == "text/plain" && strings.EqualFold(p.Param("format"), "flowed") && strings.EqualFold(p.Param("delsp"), "yes")
}

// A flowedJoiner joins such lines and removes the quote marks from their continuations.
type flowedJoiner struct {
	inText           bool // past the line's quote marks and the space after them
	flowed           bool // the previous line ended in a space
	depth, prevDepth int  // quote depth of this line and of the previous one
}

// joinerLookahead is the input that a flowedJoiner needs for one step, and the most that a step
// writes.
const joinerLookahead = len(" -- \r\n")

func (j *flowedJoiner) Reset() { *j = flowedJoiner{} }

func (j *flowedJoiner) Transform(dst, src []byte, atEOF bool) (nDst, nSrc int, err error) {
	for nSrc < len(src) {
		if len(src)-nSrc < joinerLookahead && !atEOF {
			return nDst, nSrc, transform.ErrShortSrc
		}
		if len(dst)-nDst < joinerLookahead {
			return nDst, nSrc, transform.ErrShortDst
		}
		out, n := j.step(dst[:nDst], src[nSrc:])
		nDst, nSrc = len(out), nSrc+n
	}
	return nDst, nSrc, nil
}

// step consumes n bytes of src and appends their output to dst.
func (j *flowedJoiner) step(dst, src []byte) (out []byte, n int) {
	if j.inText {
		n = lineEndsWith(src, " ")
		if j.flowed = n > 0; j.flowed || src[0] == '\n' {
			j.inText, j.depth, j.prevDepth = false, 0, j.depth
		}
		if j.flowed {
			return dst, n
		}
		return append(dst, src[0]), 1
	}
	if src[0] == '>' || src[0] == ' ' {
		n = 1
	}
	if !j.flowed {
		dst = append(dst, src[:n]...)
	}
	if src[0] == '>' {
		j.depth++
		return dst, n
	}
	j.inText = true
	signature := lineEndsWith(src[n:], "-- ") > 0          // neither flowed nor fixed: RFC 3676 section 4.3
	if j.flowed && (signature || j.depth != j.prevDepth) { // section 4.5
		dst = append(dst, '\n')
	}
	if signature {
		return append(dst, "-- "...), n + len("-- ")
	}
	return dst, n
}

// lineEndsWith returns the combined length of text and a line ending if b starts with them, and 0
// otherwise.
func lineEndsWith(b []byte, text string) int {
	rest, ok := bytes.CutPrefix(b, []byte(text))
	if !ok {
		return 0
	}
	if rest, ok = bytes.CutPrefix(bytes.TrimPrefix(rest, []byte("\r")), []byte("\n")); !ok {
		return 0
	}
	return len(b) - len(rest)
}
