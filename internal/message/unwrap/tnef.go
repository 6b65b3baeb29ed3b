package unwrap

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"mime"
	"path"
	"strconv"
	"strings"
	"unicode/utf16"

	"github.com/covey-mail/covey/internal/charset"
	"github.com/covey-mail/covey/internal/message"
)

const (
	tnefSignature  = 0x223e9f78
	maxAttachments = 1000
	maxTNEFString  = 1024 // bytes of a name that are kept
)

// Attribute IDs, without the type in their upper half ([MS-OXTNEF] section 2.1.3.2).
const (
	attMessageClass   = 0x8008
	attBody           = 0x800c
	attAttachData     = 0x800f
	attAttachTitle    = 0x8010
	attAttachRendData = 0x9002 // begins an attachment
	attMsgProps       = 0x9003
	attAttachment     = 0x9005
	attOemCodepage    = 0x9007
)

// MAPI property IDs ([MS-OXPROPS]) and types ([MS-OXCDATA] section 2.11.1).
const (
	pidMessageClass       = 0x001a
	pidBody               = 0x1000
	pidRTFCompressed      = 0x1009
	pidHTML               = 0x1013
	pidDisplayName        = 0x3001
	pidAttachData         = 0x3701
	pidAttachLongFilename = 0x3707
	pidAttachMimeTag      = 0x370e
	pidAttachContentID    = 0x3712
	pidInternetCodepage   = 0x3fde
	pidFirstNamed         = 0x8000

	typeObject   = 0x000d
	typeString8  = 0x001e
	typeUnicode  = 0x001f
	typeBinary   = 0x0102
	typeMultiple = 0x1000

	iidMessage = 0x00020307 // the first field of IID_IMessage
	guidSize   = 16
)

// An extent is a range of a TNEF stream.
type extent struct{ offset, size int64 }

// A tnefBody is the text of a message.
type tnefBody struct {
	extent
	unicode bool
}

// A tnefFile is an attachment.
type tnefFile struct {
	data                         extent // the offset is 0 if the attachment has no data
	isMessage                    bool   // data is another TNEF stream
	title, longName, displayName string
	media, contentID             string
}

// A tnefIndex records where the body and attachments are in a TNEF stream.
type tnefIndex struct {
	files                  []tnefFile
	text, html             tnefBody
	codepage, htmlCodepage uint32
	class                  string
	hasRTF                 bool
}

// hasOnlyRTF reports whether the body exists only as RTF.
func (x *tnefIndex) hasOnlyRTF() bool { return x.hasRTF && x.text.size == 0 && x.html.size == 0 }

// isMeeting reports whether the message class is that of a meeting's request, cancellation or response.
func (x *tnefIndex) isMeeting() bool {
	class := strings.ToLower(x.class)
	return strings.Contains(class, "ipm.microsoft schedule.mtg") || strings.HasPrefix(class, "ipm.schedule.meeting.")
}

// A tnefReader builds a tnefIndex.
type tnefReader struct {
	tnefIndex
	r   *bufio.Reader
	at  int64
	end int64 // end offset of the current attribute
	err error
}

// readTNEF indexes a stream up to its end or the first malformed attribute. It does not verify
// checksums, because a corrupt attachment is more useful to the user than a missing one.
func readTNEF(r io.Reader) *tnefIndex {
	t := &tnefReader{r: bufio.NewReader(r), end: windowSize}
	if t.uint(4) != tnefSignature {
		return &t.tnefIndex
	}
	t.skip(2) // legacy key
	for t.err == nil && len(t.files) <= maxAttachments {
		t.skip(1) // level
		id, size := t.uint(4)&0xffff, int64(t.uint(4))
		if t.err != nil {
			break
		}
		t.end = t.at + size
		t.attribute(id, size)
		if errors.Is(t.err, errPastAttribute) { // the attribute's length still locates the next one
			t.err = nil
		}
		t.skip(t.end - t.at)
		t.end = windowSize
		t.skip(2) // checksum
	}
	t.files = t.files[:min(len(t.files), maxAttachments)]
	return &t.tnefIndex
}

func (t *tnefReader) attribute(id uint32, size int64) {
	switch id {
	case attOemCodepage:
		t.codepage = t.uint(4)
	case attMessageClass:
		t.class = t.string(size, typeString8)
	case attBody:
		t.text = t.body(size, typeString8)
	case attMsgProps:
		t.properties(t.messageProperty)
	case attAttachRendData:
		t.files = append(t.files, tnefFile{})
	case attAttachTitle:
		t.file().title = t.string(size, typeString8)
	case attAttachData:
		if data := t.extent(size); !t.file().isMessage {
			t.file().data = data
		}
	case attAttachment:
		t.properties(t.fileProperty)
	}
}

// file returns the current attachment.
func (t *tnefReader) file() *tnefFile {
	if len(t.files) == 0 {
		t.files = append(t.files, tnefFile{})
	}
	return &t.files[len(t.files)-1]
}

// properties reads a list of MAPI properties ([MS-OXTNEF] section 2.1.3.4). At the start of each
// property value it calls the given function, which may read up to size bytes.
func (t *tnefReader) properties(value func(id, kind uint32, size int64)) {
	for count := t.uint(4); count > 0 && t.err == nil; count-- {
		kind, id := t.uint(2), t.uint(2)
		if id >= pidFirstNamed {
			t.skip(guidSize)
			if byName, n := t.uint(4) != 0, t.uint(4); byName {
				t.skip(padded(int64(n)))
			}
		}
		fixed, values := fixedSize(kind&^typeMultiple), uint32(1)
		if fixed == 0 || kind&typeMultiple != 0 {
			values = t.uint(4)
		}
		for ; values > 0 && t.err == nil; values-- {
			size := fixed
			if fixed == 0 {
				size = int64(t.uint(4))
			}
			end := t.at + padded(size)
			value(id, kind, size)
			t.skip(end - t.at)
		}
	}
}

func padded(size int64) int64 { return (size + 3) &^ 3 }

// fixedSize returns the size of a property type, or 0 if its size is variable.
func fixedSize(kind uint32) int64 {
	switch kind {
	case typeObject, typeString8, typeUnicode, typeBinary:
		return 0
	case 0x0005, 0x0006, 0x0007, 0x0014, 0x0040: // double, currency, floating time, 64-bit integer, time
		return 8
	case 0x0048:
		return guidSize
	}
	return 4
}

func (t *tnefReader) messageProperty(id, kind uint32, size int64) {
	switch id {
	case pidMessageClass:
		t.class = t.string(size, kind)
	case pidBody:
		t.text = t.body(size, kind)
	case pidRTFCompressed:
		t.hasRTF = size > 0
	case pidHTML:
		t.html = t.body(size, kind)
	case pidInternetCodepage:
		t.htmlCodepage = t.uint(4)
	}
}

func (t *tnefReader) fileProperty(id, kind uint32, size int64) {
	switch f := t.file(); id {
	case pidAttachLongFilename:
		f.longName = t.string(size, kind)
	case pidDisplayName:
		f.displayName = t.string(size, kind)
	case pidAttachMimeTag:
		f.media = t.string(size, kind)
	case pidAttachContentID:
		f.contentID = t.string(size, kind)
	case pidAttachData:
		if kind == typeObject && size >= guidSize {
			f.isMessage = t.uint(4) == iidMessage
			t.skip(guidSize - 4)
			size -= guidSize
		}
		f.data = t.extent(size)
	}
}

// body skips over a message body and returns its extent, without the terminating NUL.
func (t *tnefReader) body(size int64, kind uint32) tnefBody {
	terminator := map[uint32]int64{typeString8: 1, typeUnicode: 2}[kind]
	return tnefBody{t.extent(max(0, size-terminator)), kind == typeUnicode}
}

// extent skips size bytes and returns their extent, or the zero value if the stream is too short.
func (t *tnefReader) extent(size int64) extent {
	e := extent{t.at, size}
	if t.skip(size); t.err != nil {
		return extent{}
	}
	return e
}

func (t *tnefReader) string(size int64, kind uint32) string {
	b := t.bytes(int(min(size, maxTNEFString)))
	if kind != typeUnicode {
		b, _, _ = bytes.Cut(b, []byte{0})
		return charset.Text(string(b), charsetOf(t.codepage))
	}
	var units []uint16
	for ; len(b) >= 2 && b[0]|b[1] != 0; b = b[2:] {
		units = append(units, binary.LittleEndian.Uint16(b))
	}
	return string(utf16.Decode(units))
}

// uint reads a little-endian number of up to four bytes; 0 after an error.
func (t *tnefReader) uint(size int) uint32 {
	var b [4]byte
	copy(b[:], t.bytes(size))
	return binary.LittleEndian.Uint32(b[:])
}

// bytes returns the next n bytes, valid until the next read; nil after an error.
func (t *tnefReader) bytes(n int) []byte {
	if t.err != nil {
		return nil
	}
	b, _ := t.r.Peek(n) // the error is ignored here, because t.skip reports it too
	if t.skip(int64(n)); t.err != nil {
		return nil
	}
	return b
}

var errPastAttribute = errors.New("TNEF value is longer than its attribute")

func (t *tnefReader) skip(n int64) {
	if t.err == nil && (n < 0 || t.at+n > t.end) {
		t.err = errPastAttribute
	}
	for n > 0 && t.err == nil {
		var done int
		done, t.err = t.r.Discard(int(min(n, 1<<30)))
		t.at, n = t.at+int64(done), n-int64(done)
	}
}

// charsetOf returns the name of a Windows code page.
func charsetOf(codepage uint32) string {
	if codepage > 28590 && codepage <= 28606 {
		return "iso-8859-" + strconv.Itoa(int(codepage-28590))
	}
	name := map[uint32]string{
		932: "shift_jis", 936: "gbk", 949: "euc-kr", 950: "big5", 20127: "us-ascii", 20866: "koi8-r", 21866: "koi8-u",
		50220: "iso-2022-jp", 51932: "euc-jp", 54936: "gb18030", 65001: "utf-8",
	}[codepage]
	return cmp.Or(name, "windows-"+strconv.Itoa(int(codepage)))
}

// parts returns the stream's body and attachments as MIME parts with offsets into the stream. It
// omits the body if the enclosing message has its own text, since the two are usually the same. The
// body of an attached message becomes a file.
func (x *tnefIndex) parts(at position) (list []*message.Part) {
	body, media, name, codepage := x.html, "text/html", "message.html", cmp.Or(x.htmlCodepage, x.codepage)
	if body.size == 0 {
		body, media, name, codepage = x.text, "text/plain", "message.txt", x.codepage
	}
	if body.size > 0 && (!at.hasText || at.inTNEF) {
		set := charsetOf(codepage)
		if body.unicode {
			set = "utf-16le"
		}
		p := &message.Part{Media: media, HeaderOffset: body.offset, BodySize: body.size, Params: []message.Param{{Name: "charset", Value: set}}}
		if at.inTNEF {
			p.Rare = attachment(name)
		}
		list = append(list, p)
	}
	for _, f := range x.files {
		if f.data.offset == 0 {
			continue
		}
		name := cmp.Or(f.longName, f.title, f.displayName)
		p := &message.Part{Media: f.mediaType(name), HeaderOffset: f.data.offset, BodySize: f.data.size, Rare: attachment(name)}
		p.Rare.ID = f.contentID
		list = append(list, p)
	}
	return list
}

func attachment(name string) *message.Rare {
	return &message.Rare{Disposition: "attachment", DispositionParams: []message.Param{{Name: "filename", Value: name}}}
}

func (f *tnefFile) mediaType(name string) string {
	if f.isMessage {
		return "application/ms-tnef"
	}
	for _, given := range []string{f.media, mime.TypeByExtension(path.Ext(name))} {
		media, _, err := mime.ParseMediaType(given)
		if err == nil && strings.Contains(media, "/") && !strings.HasPrefix(media, "multipart/") && media != "application/octet-stream" {
			return media
		}
	}
	return "application/octet-stream"
}
