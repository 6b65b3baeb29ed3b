package dav

import (
	"bytes"
	"encoding/xml"
	"errors"
	"io"
	"iter"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/htmlindex"
)

const (
	maxXMLBytes   = 8 << 20
	maxXMLDepth   = 32
	maxXMLNodes   = 60_000 // elements and attributes; enough for a multiget of a full collection
	maxAttributes = 64     // per element
	maxNameBytes  = 256    // with the namespace
	maxTokenBytes = 256 << 10
)

var (
	errXMLSize   = reject(http.StatusRequestEntityTooLarge, "the XML is too large or too complex")
	errXMLSyntax = badRequest("the request body is not well-formed XML")
)

// An element is part of a request. A nil element has no children, attributes or text.
type element struct {
	name     string     // see namespaces
	attrs    []xml.Attr // without declarations of namespaces
	children []*element
	content  []byte // the text between the children
	offset   int    // its position in the parent's content
}

func (e *element) elements() []*element {
	if e == nil {
		return nil
	}
	return e.children
}

func (e *element) all(name string) iter.Seq[*element] {
	return func(yield func(*element) bool) {
		for _, child := range e.elements() {
			if child.name == name && !yield(child) {
				return
			}
		}
	}
}

func (e *element) child(name string) *element {
	for child := range e.all(name) {
		return child
	}
	return nil
}

// text returns the content without surrounding space.
func (e *element) text() string {
	if e == nil {
		return ""
	}
	return string(bytes.TrimSpace(e.content))
}

func (e *element) attr(name string) string { return e.qualifiedAttr(xml.Name{Local: name}) }

func (e *element) qualifiedAttr(name xml.Name) string {
	if e == nil {
		return ""
	}
	for _, a := range e.attrs {
		if a.Name == name {
			return a.Value
		}
	}
	return ""
}

// descendants returns the number of elements inside e.
func (e *element) descendants() (n int) {
	for _, child := range e.elements() {
		n += 1 + child.descendants()
	}
	return n
}

// xmlMemory estimates the most memory that parseXML needs.
func xmlMemory(data []byte) int64 {
	const nodeBytes = 128 + maxNameBytes
	nodes := bytes.Count(data, []byte("<")) - bytes.Count(data, []byte("</")) + bytes.Count(data, []byte("="))
	return int64(2*len(data) + min(nodes, maxXMLNodes)*nodeBytes)
}

// A tokenReader limits the size of a token, which xml.Decoder builds in memory.
type tokenReader struct {
	*bytes.Reader
	remaining int
}

// ReadByte implements io.ByteReader.
func (r *tokenReader) ReadByte() (byte, error) {
	if r.remaining == 0 {
		return 0, errXMLSize
	}
	r.remaining--
	return r.Reader.ReadByte()
}

var declaredEncoding = regexp.MustCompile(`^<\?xml[^>]{1,40}encoding\s*=\s*["']([\w-]{1,40})`)

// toUTF8 converts a document according to its byte order mark or declaration.
func toUTF8(data []byte) ([]byte, error) {
	label := "utf-8"
	if bytes.HasPrefix(data, []byte("\xff\xfe")) {
		label = "utf-16le"
	} else if bytes.HasPrefix(data, []byte("\xfe\xff")) {
		label = "utf-16be"
	} else if match := declaredEncoding.FindSubmatch(data); match != nil {
		label = string(match[1])
	}
	encoding, err := htmlindex.Get(label)
	if err == nil && !strings.EqualFold(label, "utf-8") {
		data, err = encoding.NewDecoder().Bytes(data)
	}
	return bytes.TrimPrefix(data, []byte("\ufeff")), err
}

// parseXML parses a document without a DTD. Its errors are rejections.
func parseXML(data []byte) (*element, error) {
	data, err := toUTF8(data)
	if err != nil {
		return nil, reject(http.StatusUnsupportedMediaType, "unknown encoding of the XML")
	}
	input := &tokenReader{Reader: bytes.NewReader(data)}
	decoder := xml.NewDecoder(input)
	decoder.CharsetReader = func(_ string, converted io.Reader) (io.Reader, error) { return converted, nil }
	document := new(element)
	b := treeBuilder{open: []*element{document}, declared: map[string]bool{"": true}}
	for {
		input.remaining = maxTokenBytes
		token, err := decoder.Token()
		switch {
		case err == io.EOF && len(document.children) == 1 && document.text() == "":
			return document.children[0], nil
		case errors.Is(err, errXMLSize):
			return nil, err
		case err != nil:
			return nil, errXMLSyntax
		}
		if err := b.add(token); err != nil {
			return nil, err
		}
	}
}

// A treeBuilder also makes the checks that xml.Decoder omits, because names are sent back to clients.
type treeBuilder struct {
	open     []*element
	declared map[string]bool // namespaces
	nodes    int
}

func (b *treeBuilder) add(token xml.Token) error {
	parent := b.open[len(b.open)-1]
	switch t := token.(type) {
	case xml.StartElement:
		e, err := b.newElement(t)
		if err != nil {
			return err
		}
		e.offset = len(parent.content)
		parent.children = append(parent.children, e)
		b.open = append(b.open, e)
	case xml.EndElement:
		b.open = b.open[:len(b.open)-1]
	case xml.CharData:
		parent.content = append(parent.content, t...)
	case xml.Directive:
		return badRequest("the XML must not have a DTD")
	}
	return nil
}

func (b *treeBuilder) newElement(t xml.StartElement) (*element, error) {
	if len(b.open) > maxXMLDepth || len(t.Attr) > maxAttributes || b.nodes+len(b.declared) > maxXMLNodes {
		return nil, errXMLSize
	}
	e := &element{name: nameOf(t.Name)}
	for i, a := range t.Attr {
		repeated := slices.ContainsFunc(t.Attr[:i], func(other xml.Attr) bool { return other.Name == a.Name })
		switch {
		case repeated, a.Name.Space == "xmlns" && a.Value == "":
			return nil, errXMLSyntax
		case a.Name.Space == "xmlns", a.Name == xml.Name{Local: "xmlns"}:
			b.declared[a.Value] = true
		default:
			e.attrs = append(e.attrs, a)
		}
	}
	for _, a := range e.attrs {
		if a.Name.Space == xmlNamespace {
			a.Name.Space = ""
		}
		if !b.declared[a.Name.Space] || !validName(a.Name) {
			return nil, errXMLSyntax
		}
	}
	if !b.declared[t.Name.Space] || !validName(t.Name) {
		return nil, errXMLSyntax
	}
	b.nodes += 1 + len(e.attrs)
	return e, nil
}

// validName reports whether a name from xml.Decoder can be written without a prefix.
func validName(n xml.Name) bool {
	if n.Space == xmlNamespace || n.Space == "http://www.w3.org/2000/xmlns/" || n.Local == "xmlns" {
		return false
	}
	first, _ := utf8.DecodeRuneInString(n.Local)
	startsName := first == '_' || unicode.In(first, unicode.Ll, unicode.Lu, unicode.Lo)
	return startsName && !strings.Contains(n.Local, ":") && len(n.Space)+len(n.Local) <= maxNameBytes
}
