package message

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
)

// param returns the decoded value of a parameter, or "" if it is absent.
func param(ps []Param, name string) string {
	for i := range ps {
		if rest, ok := strings.CutPrefix(ps[i].Name, name); ok && ps[i].Value != "" && (rest == "" || rest == "*") {
			return ps[i].text()
		}
	}
	return ""
}

// isFileName reports whether a parameter holds a file name, in any form of RFC 2231.
func isFileName(name string) bool {
	base, _, _ := strings.Cut(name, "*")
	return base == "name" || base == "filename"
}

// leadsToName reports whether a file name can be lost with a parameter.
func leadsToName(name string) bool { return isFileName(name) || strings.HasPrefix(name, "boundary") }

// text returns the value, decoding it if it is extended (RFC 2231 section 4). An extended value is
// percent-encoded text, optionally preceded by charset'language'.
func (p *Param) text() string {
	if !strings.HasSuffix(p.Name, "*") {
		return p.Value
	}
	charset, text := "", p.Value
	if parts := strings.SplitN(p.Value, "'", 3); len(parts) == 3 {
		charset, text = parts[0], parts[2]
	}
	raw := make([]byte, 0, len(text))
	for i := 0; i < len(text); i++ {
		if text[i] == '%' && i+2 < len(text) && hexValue(text[i+1]) < 16 && hexValue(text[i+2]) < 16 {
			raw = append(raw, hexValue(text[i+1])<<4|hexValue(text[i+2]))
			i += 2
			continue
		}
		raw = append(raw, text[i])
	}
	return toUTF8(charset, raw)
}

// noteUnlisted records the file names in a field that is otherwise ignored. It uses a parser of its own, so
// that the stored Summary does not depend on that field. It returns the field's parameters.
func (p *parser) noteUnlisted(value []byte) []Param {
	const fieldOverhead = 16
	unlisted := &p.summary.Unlisted
	p.unlistedSize += len(value) + fieldOverhead
	if unlisted.Lost || p.unlistedSize > maxUnlisted {
		unlisted.Lost = true
		return nil
	}
	scratch := parser{summary: new(Summary), textBudget: MaxText}
	part := Part{Params: scratch.params(&lexer{s: append([]byte(";"), value...)})} // the type may be missing
	unlisted.Lost = scratch.summary.Unlisted.Lost
	unlisted.Names = append(unlisted.Names, part.FileNames()...)
	return part.Params
}

// noteRepeatedType notes a second Content-Type. A client that prefers it to the first may find other parts.
func (p *parser) noteRepeatedType(n *node, value []byte) {
	boundary := strings.TrimRight(param(p.noteUnlisted(value), "boundary"), " \t")
	otherParts := boundary != "" && (boundary != n.boundaryParam || !isMultipart(n.part.Media))
	lower := bytes.ToLower(value)
	attachesMessage := bytes.Contains(lower, []byte("message/rfc822")) || bytes.Contains(lower, []byte("message/global"))
	if otherParts || attachesMessage && !isMessage(n.part.Media) {
		p.summary.Unlisted.Lost = true
	}
}

// chargeParams returns the parameters that fit into the text budget.
func (p *parser) chargeParams(ps []Param) []Param {
	for i, pr := range ps {
		if p.textBudget < len(pr.Name)+len(pr.Value)+6 {
			p.truncate(slices.ContainsFunc(ps[i:], func(q Param) bool { return isFileName(q.Name) }))
			ps = ps[:i:i]
			break
		}
		p.textBudget -= len(pr.Name) + len(pr.Value) + 6
	}
	if len(ps) == 0 {
		return nil
	}
	return ps
}

// params parses "; name=value" pairs to the end of the input. It keeps the first of each name and
// joins continuations.
func (p *parser) params(l *lexer) []Param {
	var ps []Param
	segments := false
	for l.i < len(l.s) {
		if l.skip(); !l.accept(';') {
			l.until(";") // skip junk
			continue
		}
		l.skip()
		name := bytes.TrimRight(l.until("=;("), " \t")
		l.skip()
		if !l.accept('=') {
			continue
		}
		l.skip()
		if !isToken(name) || len(name) > 80 {
			l.value()
			continue
		}
		for i, c := range name {
			name[i] = lowerASCII(c)
		}
		start := l.i
		value := l.value()
		if (string(name) == "name" || string(name) == "filename") && !bytes.HasPrefix(l.s[start:], []byte{'"'}) {
			value = l.valueWithSpaces(start)
		}
		boundary := string(name) == "boundary"
		if len(ps) == MaxParams || p.textBudget < len(name)+len(value) && !boundary {
			p.truncate(len(ps) == MaxParams || leadsToName(string(name)))
			if len(ps) == MaxParams {
				break
			}
			continue
		}
		if limit := p.limit(maxString); len(value) > limit {
			value = value[:limit]
			p.truncate(leadsToName(string(name)))
		}
		if i := slices.IndexFunc(ps, func(q Param) bool { return q.Name == string(name) }); i < 0 {
			ps = append(ps, Param{Name: intern(name), Value: intern(cleanField(value))})
		} else if leadsToName(ps[i].Name) && ps[i].Value != string(cleanField(value)) { // a client may prefer this one
			p.summary.Unlisted.Lost = true
		}
		segments = segments || bytes.IndexByte(name, '*') > 0
	}
	if segments {
		ps = joinSegments(ps)
		for i, pr := range ps {
			if limit := p.limit(maxString); len(pr.Value) > limit {
				ps[i].Value = strings.ToValidUTF8(pr.Value[:limit], "")
				p.truncate(leadsToName(pr.Name))
			}
		}
	}
	return ps
}

// joinSegments joins the continuations name*0, name*1*, … (RFC 2231 section 3). If any is
// percent-encoded, so is the whole result, and its name ends in *.
func joinSegments(ps []Param) []Param {
	var out []Param
	for _, pr := range ps {
		base, rest, ok := strings.Cut(pr.Name, "*")
		if !ok || rest == "" || base == "" { // name or name*
			out = append(out, pr)
			continue
		}
		first := 0
		if s, _ := segment(ps, base, 0); s == nil {
			first = 1 // some senders count from 1
		}
		if strings.TrimSuffix(rest, "*") != strconv.Itoa(first) || param(out, base+"*") != "" {
			continue // a later segment: joinFrom handles it, or it is dropped if it has no first segment
		}
		out = append(out, joinFrom(ps, base, first))
	}
	return out
}

// joinFrom joins the segments of one parameter, starting at the given segment number.
func joinFrom(ps []Param, base string, first int) Param {
	var segs []Param
	extended := false
	for i := range len(ps) {
		s, star := segment(ps, base, first+i)
		if s == nil {
			break
		}
		extended = extended || star
		segs = append(segs, *s)
	}
	var b strings.Builder
	for i, s := range segs {
		switch {
		case !extended || strings.HasSuffix(s.Name, "*"):
			b.WriteString(s.Value)
		default:
			if i == 0 {
				b.WriteString("''")
			}
			percentEncode(&b, s.Value)
		}
	}
	if extended {
		base += "*"
	}
	return Param{Name: base, Value: b.String()}
}

// segment returns segment n of a parameter, and whether it is percent-encoded.
func segment(ps []Param, base string, n int) (s *Param, star bool) {
	name := base + "*" + strconv.Itoa(n)
	for i := range ps {
		if rest, ok := strings.CutPrefix(ps[i].Name, name); ok && (rest == "" || rest == "*") {
			return &ps[i], rest == "*"
		}
	}
	return nil, false
}

func percentEncode(b *strings.Builder, s string) {
	for i := 0; i < len(s); i++ {
		if c := s[i]; isToken([]byte{c}) && c != '%' && c != '\'' && c != '*' {
			b.WriteByte(c)
		} else {
			b.WriteByte('%')
			b.WriteByte(upperHex[c>>4])
			b.WriteByte(upperHex[c&15])
		}
	}
}
