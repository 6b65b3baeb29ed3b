package rules

import (
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

const withAttachment = "From: a@example.net\r\nX-Team: one\r\nX-Team: =?utf-8?q?B=C3=BCro?=\r\n two\r\nX-Empty:\r\n" +
	"Content-Type: multipart/mixed; boundary=b\r\n\r\n--b\r\n\r\ntext\r\n--b\r\nContent-Type: application/pdf; name=Report.pdf\r\n\r\nx\r\n--b--\r\n"

func inputOf(t *testing.T, text string) *Input {
	t.Helper()
	return &Input{Message: &Message{Summary: parse(t, text), Open: func() (io.ReaderAt, error) { return strings.NewReader(text), nil }}}
}

func TestExtendedConditions(t *testing.T) {
	in, plain := inputOf(t, withAttachment), inputOf(t, newsletter)
	in.Prefix = []byte("Delivered-To: alice@example.org\r\n")
	size := len(in.Prefix) + len(withAttachment)
	for _, c := range []struct {
		in   *Input
		when Condition
		want bool
	}{
		{in, Condition{Part: Header, Is: true, Text: "x-team: BÜRO two"}, true},
		{in, Condition{Part: Header, Is: true, Text: "X-Team:two"}, false},
		{in, Condition{Part: Header, Text: "X-Team:two"}, true},
		{in, Condition{Part: Header, Text: "X-Empty:"}, true},
		{in, Condition{Part: Header, Text: "X-Other:"}, false},
		{in, Condition{Part: Header, Text: "Delivered-To:alice@"}, true},
		{in, Condition{Part: Larger, Text: strconv.Itoa(size - 1)}, true},
		{in, Condition{Part: Larger, Text: strconv.Itoa(size)}, false},
		{in, Condition{Part: Smaller, Text: strconv.Itoa(size)}, false},
		{in, Condition{Part: Smaller, Text: strconv.Itoa(size + 1)}, true},
		{in, Condition{Part: Attachment, Text: ""}, true},
		{in, Condition{Part: Attachment, Text: ".PDF"}, true},
		{in, Condition{Part: Attachment, Text: ".zip"}, false},
		{in, Condition{Part: NoAttachment, Text: ""}, false},
		{plain, Condition{Part: Attachment, Text: ""}, false},
		{plain, Condition{Part: NoAttachment, Text: ""}, true},
	} {
		if a, err := (Set{{When: []Condition{c.when}}}).Run(c.in); err != nil || a.Matched > 0 != c.want {
			t.Errorf("%+v: matched %d, error %v; want %v", c.when, a.Matched, err, c.want)
		}
	}
}

func TestForwardAndDelete(t *testing.T) {
	to, when := covey.Address{Local: "bob", Domain: "example.net"}, []Condition{{Part: From, Text: "zoe"}}
	set := Set{{When: when, Forward: to, GoOn: true}, {When: when, Forward: to, Delete: true, Folder: "Work"}}
	want := Actions{Deliveries: []Delivery{{Folder: Trash}}, Redirects: []covey.Address{to}, Matched: 2}
	in := inputOf(t, newsletter)
	in.Message.Open = nil // these conditions need only the summary
	for _, in.Spam = range []bool{false, true} {
		got, err := set.Run(in)
		if d := cmp.Diff(want, got); d != "" || err != nil {
			t.Errorf("spam %v: error %v (-want +got):\n%s", in.Spam, err, d)
		}
		want.Redirects = nil
	}
}

func TestEncodeExtended(t *testing.T) {
	set := Set{{When: []Condition{{Part: Header, Is: true, Text: "A:b"}, {Part: Larger, Text: "10"}}, Delete: true, Forward: covey.Address{Local: "a", Domain: "b.example"}}}
	const golden = "\x02\x01\x00\x00\x02\x84\x03A:b\x05\x0210\x01\x0ba@b.example"
	if b, err := set.Encode(); string(b) != golden || err != nil {
		t.Errorf("encoded as %q, error %v; want %q", b, err, golden)
	}
	back, err := Decode([]byte(golden))
	if d := cmp.Diff(set, back); d != "" || err != nil {
		t.Errorf("decoded, error %v (-want +got):\n%s", err, d)
	}
	for i := range golden {
		if _, err := Decode([]byte(golden[:i])); !errors.Is(err, covey.Corrupt) {
			t.Errorf("cut at %d: %v", i, err)
		}
	}
	for _, c := range []Condition{{Part: Header, Text: ":x"}, {Part: Header, Text: "A B:x"}, {Part: Larger, Text: "big"}, {Part: Smaller, Text: "-1"}} {
		if err := (Set{{When: []Condition{c}}}).Check(); covey.BoundOf(err, "") == "" {
			t.Errorf("%+v: got %v, want an error for the user", c, err)
		}
	}
}

func TestBodyIsLimited(t *testing.T) {
	part := "--b\r\n\r\n" + strings.Repeat("0123456789abcde\n", MaxBody/16*2/3) + "\r\n"
	m := inputOf(t, "Content-Type: multipart/mixed; boundary=b\r\n\r\n"+part+part+part+"--b--\r\n").Message
	total := 0
	for _, p := range m.Summary.Root.Parts {
		text, err := m.Body(p, TextBody)
		if err != nil {
			t.Fatal(err)
		}
		total += len(text)
	}
	if total != MaxBody {
		t.Errorf("got %d bytes, want %d", total, MaxBody)
	}
}
