package rules

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

const invoice = "From: zoe@shop.example\r\nTo: alice@example.org, bob@example.org\r\nSubject: Order\r\nX-Kind: bill\r\n" +
	"Content-Type: multipart/mixed; boundary=b\r\n\r\n" +
	"--b\r\nContent-Type: text/html; charset=iso-8859-1\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n<p class=3Dmarkup>Gr=FC=DFe, your <b>invoice</b>\r\nis due</p>\r\n" +
	"--b\r\nContent-Type: text/plain\r\nContent-Disposition: attachment; filename=terms.txt\r\n\r\nsmall print\r\n" +
	"--b\r\nContent-Type: application/pdf\r\nContent-Disposition: attachment; filename=bill.pdf\r\n\r\n%PDF\r\n--b--\r\n"

func TestBodyAndNegatedConditions(t *testing.T) {
	long := "\r\nfirst\r\n" + strings.Repeat("0123456789abcd\r\n", maxBodyText/14) + "last\r\n"
	for _, c := range []struct {
		text string
		when Condition
		want bool
	}{
		{invoice, Condition{Part: Body, Text: "YOUR INVOICE is due"}, true},
		{invoice, Condition{Part: Body, Text: "grüße"}, true},
		{invoice, Condition{Part: Body, Text: "markup"}, false},
		{invoice, Condition{Part: Body, Text: "small print"}, false},
		{invoice, Condition{Part: Body, Text: "order"}, false},
		{invoice, Condition{Part: Body, Not: true, Text: "invoice"}, false},
		{invoice, Condition{Part: Body, Not: true, Text: "refund"}, true},
		{invoice, Condition{Part: To, Not: true, Text: "bob@"}, false}, // although another recipient lacks it
		{invoice, Condition{Part: To, Not: true, Text: "carol@"}, true},
		{invoice, Condition{Part: Subject, Not: true, Is: true, Text: "ord"}, true},
		{invoice, Condition{Part: List, Not: true, Text: "go"}, true}, // there is no such field
		{invoice, Condition{Part: Header, Not: true, Text: "X-Kind:bill"}, false},
		{invoice, Condition{Part: Header, Not: true, Text: "X-Kind:"}, false},
		{invoice, Condition{Part: Header, Not: true, Text: "X-Other:"}, true},
		{invoice, Condition{Part: Attachment, Not: true, Text: ".pdf"}, true},
		{invoice, Condition{Part: Attachment, Not: true, Text: "."}, false},
		{newsletter, Condition{Part: Attachment, Not: true, Text: ".pdf"}, false},
		{"Subject: empty\r\n\r\n", Condition{Part: Body, Not: true, Text: "x"}, true},
		{long, Condition{Part: Body, Text: "first"}, true},
		{long, Condition{Part: Body, Text: "last"}, false},
	} {
		if a, err := (Set{{When: []Condition{c.when}}}).Run(inputOf(t, c.text)); err != nil || a.Matched > 0 != c.want {
			t.Errorf("%+v: matched %d, error %v; want %v", c.when, a.Matched, err, c.want)
		}
	}
}

func TestUnreadableBodyDoesNotMatchNegation(t *testing.T) {
	in := inputOf(t, invoice)
	in.Message.Open = func() (io.ReaderAt, error) { return nil, covey.Errorf(covey.Corrupt, "bad checksum") }
	a, err := Set{{When: []Condition{{Part: Body, Not: true, Text: "invoice"}}, Delete: true}}.Run(in)
	if !errors.Is(err, covey.Corrupt) || len(a.Deliveries) > 0 {
		t.Errorf("got %+v, error %v", a, err)
	}
}

func TestEncodeBodyAndNot(t *testing.T) {
	for golden, c := range map[string]Condition{
		"\x03\x01\x00\x00\x01\x09\x01x\x00\x00": {Part: Body, Text: "x"},
		"\x03\x01\x00\x00\x01\xc3\x01x\x00\x00": {Part: Subject, Is: true, Not: true, Text: "x"},
	} {
		set := Set{{When: []Condition{c}}}
		if b, err := set.Encode(); string(b) != golden || err != nil {
			t.Errorf("encoded as %q, error %v; want %q", b, err, golden)
		}
		back, err := Decode([]byte(golden))
		if d := cmp.Diff(set, back); d != "" || err != nil {
			t.Errorf("decoded, error %v (-want +got):\n%s", err, d)
		}
		if _, err := Decode([]byte("\x02" + golden[1:])); !errors.Is(err, covey.Corrupt) {
			t.Errorf("%+v in version 2: %v", c, err)
		}
	}
	for _, c := range []Condition{{Part: Body, Text: " "}, {Part: Larger, Not: true, Text: "1"}} {
		if err := (Set{{When: []Condition{c}}}).Check(); !errors.Is(err, covey.Invalid) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
