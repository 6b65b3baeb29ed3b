package dav

import (
	"encoding/xml"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	xmlType      = "application/xml; charset=utf-8"
	xmlNamespace = "http://www.w3.org/XML/1998/namespace"
)

// namespaces are declared at the root of every response. This package writes a name in one of them as
// "D:href", whatever prefix the client chose, and any other name as "{namespace}name".
var namespaces = []struct{ prefix, uri string }{
	{"D", "DAV:"},
	{"C", "urn:ietf:params:xml:ns:caldav"},
	{"CR", "urn:ietf:params:xml:ns:carddav"},
	{"CS", "http://calendarserver.org/ns/"},
	{"A", "http://apple.com/ns/ical/"},
}

func nameOf(n xml.Name) string {
	for _, ns := range namespaces {
		if ns.uri == n.Space {
			return ns.prefix + ":" + n.Local
		}
	}
	return "{" + n.Space + "}" + n.Local
}

// splitName is the inverse of nameOf.
func splitName(name string) xml.Name {
	if end := strings.LastIndexByte(name, '}'); end > 0 {
		return xml.Name{Space: name[1:end], Local: name[end+1:]}
	}
	prefix, local, _ := strings.Cut(name, ":")
	for _, ns := range namespaces {
		if ns.prefix == prefix {
			return xml.Name{Space: ns.uri, Local: local}
		}
	}
	return xml.Name{Local: name}
}

// storedName returns a name in the form "{namespace}name".
func storedName(name string) string {
	n := splitName(name)
	return "{" + n.Space + "}" + n.Local
}

func openDocument(root string) string {
	text := xml.Header + "<" + root
	for _, ns := range namespaces {
		text += " xmlns:" + ns.prefix + `="` + ns.uri + `"`
	}
	return text + ">"
}

// tag returns an element, given its content as XML.
func tag(name, content string) string {
	open := name
	if name[0] == '{' {
		n := splitName(name)
		name, open = n.Local, n.Local+attribute("xmlns", n.Space)
	}
	if content == "" {
		return "<" + open + "/>"
	}
	return "<" + open + ">" + content + "</" + name + ">"
}

func href(uri string) string { return tag("D:href", escape(uri)) }

var attributeEscapes = strings.NewReplacer(`"`, "&quot;", "\n", "&#10;", "\t", "&#9;")

func attribute(name, value string) string {
	return " " + name + `="` + attributeEscapes.Replace(escape(value)) + `"`
}

func escape(text string) string { return string(appendEscaped(nil, []byte(text))) }

// appendEscaped appends text as character data. It escapes CR, which parsers would drop, and replaces
// what XML cannot express, which would make them reject the whole response.
func appendEscaped(b, text []byte) []byte {
	copied := 0
	for i := 0; i < len(text); {
		r, size := rune(text[i]), 1
		if r >= utf8.RuneSelf {
			r, size = utf8.DecodeRune(text[i:])
		}
		i += size
		var escaped string
		switch {
		case r == '&':
			escaped = "&amp;"
		case r == '<':
			escaped = "&lt;"
		case r == '>':
			escaped = "&gt;"
		case r == '\r':
			escaped = "&#13;"
		case r < ' ' && r != '\n' && r != '\t', r >= utf8.RuneError && r <= 0xFFFF:
			escaped = string(utf8.RuneError)
		default:
			continue
		}
		b = append(b, text[copied:i-size]...)
		b = append(b, escaped...)
		copied = i
	}
	return append(b, text[copied:]...)
}

// encode returns e as XML that declares all its namespaces. Once the result exceeds the limit, it is
// left incomplete.
func (e *element) encode(limit int) string {
	n := splitName(e.name)
	var b strings.Builder
	b.WriteString("<" + n.Local + attribute("xmlns", n.Space))
	for i, a := range e.attrs {
		name := a.Name.Local
		if a.Name.Space == xmlNamespace {
			name = "xml:" + name
		} else if a.Name.Space != "" {
			prefix := "a" + strconv.Itoa(i)
			b.WriteString(attribute("xmlns:"+prefix, a.Name.Space))
			name = prefix + ":" + name
		}
		b.WriteString(attribute(name, a.Value))
	}
	b.WriteString(">")
	written := 0
	for _, child := range e.children {
		if b.Len() > limit {
			return b.String()
		}
		b.Write(appendEscaped(nil, e.content[written:child.offset]))
		b.WriteString(child.encode(limit - b.Len()))
		written = child.offset
	}
	b.Write(appendEscaped(nil, e.content[written:]))
	b.WriteString("</" + n.Local + ">")
	return b.String()
}
