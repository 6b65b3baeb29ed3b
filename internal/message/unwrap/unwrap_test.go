package unwrap

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/internal/message"
)

const prefix = "Return-Path: <>\r\n"

func parse(t testing.TB, mail string) (*message.Summary, message.Source) {
	t.Helper()
	sum, err := message.Parse(strings.NewReader(mail))
	if err != nil {
		t.Fatal(err)
	}
	return sum, message.Source{Prefix: len(prefix), Open: func() (io.ReaderAt, error) { return strings.NewReader(prefix + mail), nil }}
}

// leaves describes the parts of an unwrapped message. It reads the last one first, so that streams are
// reopened.
func leaves(t testing.TB, mail string) (list []string) {
	t.Helper()
	sum, src, err := All(parse(t, mail))
	if err != nil {
		t.Fatal(err)
	}
	r, _ := src.Open() // in memory
	var walk func(*message.Part)
	walk = func(p *message.Part) {
		for _, child := range slices.Backward(children(p)) {
			walk(child)
		}
		if len(children(p)) > 0 {
			return
		}
		body, err := io.ReadAll(io.NewSectionReader(r, int64(src.Prefix)+p.BodyOffset(), p.BodySize))
		if err != nil || int64(len(body)) != p.BodySize {
			t.Fatalf("%s: %d of %d bytes, error %v", p.Media, len(body), p.BodySize, err)
		}
		if formatOf(p) != noContainer {
			body = nil
		}
		list = append(list, strings.Join(strings.Fields(fmt.Sprint(p.Media, " ", p.Param("charset"), p.Param("smime-type"), " ", p.FileName(), " ", string(body))), " "))
	}
	walk(sum.Root)
	slices.Reverse(list)
	return list
}

func part(media, content string) string {
	return "Content-Type: " + media + "\r\nContent-Transfer-Encoding: base64\r\n\r\n" + base64.StdEncoding.EncodeToString([]byte(content))
}

func multipart(parts ...string) string {
	return "Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n" + strings.Join(parts, "\r\n--b\r\n") + "\r\n--b--\r\n"
}

func definiteBER(tag byte, content string) string {
	return string(binary.BigEndian.AppendUint32([]byte{tag, 0x84}, uint32(len(content)))) + content
}

func indefiniteBER(tag byte, content string) string {
	return string([]byte{tag, 0x80}) + content + "\x00\x00"
}

// signedData wraps encoded content, using ber for the constructed elements.
func signedData(ber func(byte, string) string, content string) string {
	inner := ber(tagSequence, "\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01"+ber(tagExplicit0, content))
	digests := ber(tagSet, ber(tagSequence, "\x06\x01\x2a"))
	return ber(tagSequence, "\x06\x09"+oidSignedData+ber(tagExplicit0, ber(tagSequence, "\x02\x01\x01"+digests+inner+ber(tagSet, ""))))
}

func signed(content string) string {
	return signedData(definiteBER, definiteBER(tagOctetString, content))
}

func le(n int) string { return string(binary.LittleEndian.AppendUint32(nil, uint32(n))) }

func attr(id int, data string) string {
	return "\x02" + le(0x60000|id) + le(len(data)) + data + "\x00\x00"
}

func tnefStream(attributes ...string) string {
	return le(tnefSignature) + "\x01\x00" + strings.Join(attributes, "")
}

func prop(id, kind int, value string) string {
	return le(id<<16|kind) + le(1) + le(len(value)) + value + "\x00\x00\x00"[:-len(value)&3]
}

func props(id int, list ...string) string { return attr(id, le(len(list))+strings.Join(list, "")) }

func wide(s string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(s + "\x00")) {
		b = binary.LittleEndian.AppendUint16(b, u)
	}
	return string(b)
}

func file(title, content string) string {
	return attr(attAttachRendData, "") + attr(attAttachTitle, title+"\x00") + attr(attAttachData, content)
}

const p7m, dat = "application/pkcs7-mime", "application/ms-tnef"

func samples() map[string][]string {
	const text = "Content-Type: text/plain\r\n\r\nwords"
	guid := strings.Repeat("g", guidSize)
	pieces := definiteBER(tagOctetString, text[:9]) + definiteBER(0x24, definiteBER(tagOctetString, "")+definiteBER(tagOctetString, text[9:]))
	html := props(attMsgProps, prop(pidHTML, typeBinary, "<p>Hi"), le(pidInternetCodepage<<16|3)+le(65001))
	skipped := []string{
		le(0x8001<<16|0x0b) + guid + le(0) + le(7) + le(1),                                        // named by number
		le(0x8002<<16|0x40) + guid + le(1) + le(6) + "n\x00a\x00\x00\x00\x00\x00" + le(1) + le(2), // named by a string
		le(0x6000<<16|typeMultiple|3) + le(2) + le(5) + le(6),
	}
	nested := part(p7m, signed(text))
	for range maxNesting {
		nested = part(p7m, signed(nested))
	}
	return map[string][]string{ // a message, and its parts
		"DER":             {part(p7m, signed(multipart(text, "Content-Type: a/b; name=x\r\n\r\nfile"))), "text/plain words", "a/b x file"},
		"streamed BER":    {part("application/x-pkcs7-mime", signedData(indefiniteBER, indefiniteBER(0x24, pieces))), "text/plain words"},
		"with a footer":   {multipart(part(p7m, signed(text)), "\r\nfooter"), "text/plain words", p7m, "text/plain footer"},
		"signed document": {part(p7m, signed("%PDF-1.4\r\n\r\nstream")), p7m},
		"cut short":       {part(p7m, signed(text)[:90]), p7m},
		"encrypted":       {part(p7m, "\x30\x80\x06\x09"+oidEnvelopedData), p7m + " enveloped-data"},
		"deep BER":        {part(p7m, signedData(indefiniteBER, strings.Repeat("\x24\x80", 1000))), p7m},
		"nested too deep": {nested, p7m},
		"base64 message":  {part("message/rfc822", "Subject: x\r\n"+text), "text/plain words"},
		"TNEF by name": {
			part("application/octet-stream; name=WINMAIL.DAT", tnefStream(attr(attOemCodepage, le(1251)+le(0)), file("\xe4\xe0.pdf", "PDF"))),
			"application/pdf да.pdf PDF", "application/octet-stream WINMAIL.DAT",
		},
		"TNEF properties": {
			part(dat, tnefStream(html, file("LONGNA~1", "one"), props(attAttachment, append(skipped, prop(pidAttachLongFilename, typeUnicode, wide("länger.png")))...),
				attr(attAttachRendData, ""), props(attAttachment, prop(pidAttachData, typeBinary, "two"), prop(pidAttachMimeTag, typeString8, "A/B\x00")))),
			"text/html utf-8 <p>Hi", "image/png länger.png one", "a/b two", dat,
		},
		"TNEF repeats the text": {multipart(text, part(dat, tnefStream(html))), "text/plain words", dat},
		"TNEF message": {
			part(dat, tnefStream(file("Note", "placeholder"), props(attAttachment, prop(pidAttachData, typeObject, le(iidMessage)+guid[4:]+tnefStream(html, file("in.pdf", "IN")))))),
			"text/html utf-8 message.html <p>Hi", "application/pdf in.pdf IN", dat + " Note", dat,
		},
		"TNEF with bad properties": {
			part(dat, tnefStream(attr(attMsgProps, le(-1)+le(pidHTML<<16|typeBinary)+le(-1)+le(-1)), file("a.pdf", "A"), file("b.pdf", "BBBBBBBB")[:42])),
			"application/pdf a.pdf A", dat,
		},
		"TNEF in S/MIME": {part(p7m, signed(multipart(text, part(dat, tnefStream(file("a.pdf", "A")))))), "text/plain words", "application/pdf a.pdf A", dat},
		"not TNEF":       {part(dat, "something else"), dat},
	}
}

func TestAll(t *testing.T) {
	for name, sample := range samples() {
		if d := cmp.Diff(sample[1:], leaves(t, sample[0])); d != "" {
			t.Errorf("%s (-want +got):\n%s", name, d)
		}
	}
}

func TestPartsAreLimited(t *testing.T) {
	full := part(dat, tnefStream(strings.Repeat(file("a", ""), 2*maxAttachments)))
	sum, _, err := All(parse(t, multipart(slices.Repeat([]string{full}, 12)...)))
	if err != nil {
		t.Fatal(err)
	}
	if parts, _ := measure(sum.Root); parts < maxAttachments || parts > message.MaxParts {
		t.Errorf("%d parts", parts)
	}
}

type brokenDisk struct{}

func (brokenDisk) ReadAt([]byte, int64) (int, error) { return 0, io.ErrClosedPipe }

// A message that cannot be read must not look like one without content.
func TestReadErrorIsReturned(t *testing.T) {
	for _, media := range []string{p7m, dat} {
		sum, _ := parse(t, part(media, "content"))
		if _, _, err := All(sum, message.Source{Open: func() (io.ReaderAt, error) { return brokenDisk{}, nil }}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("%s: error %v", media, err)
		}
	}
}

// FuzzAll checks that every part that is offered can be read in full.
func FuzzAll(f *testing.F) {
	for _, sample := range samples() {
		_, body, _ := strings.Cut(sample[0], "\r\n\r\n")
		if content, err := base64.StdEncoding.DecodeString(body); err == nil {
			f.Add(string(content))
		}
	}
	f.Fuzz(func(t *testing.T, content string) {
		leaves(t, part(p7m, content))
		leaves(t, part(dat, content))
	})
}
