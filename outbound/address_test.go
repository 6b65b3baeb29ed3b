package outbound

import (
	"mime"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/storage"
)

func TestAddressAsOthersAreTold(t *testing.T) {
	for stored, want := range map[string]string{
		"": "", "bob@example.net": "bob@example.net", `"b b"@example.net`: `"b b"@example.net`, `"b\"@\\"@example.net`: `"b\"@\\"@example.net`,
		"jörg@bücher.example": "jörg@xn--bcher-kva.example", "x@[192.0.2.1]": "x@[192.0.2.1]", "x@_a.example": "x@_a.example",
	} {
		if got := wireAddress(stored).String(); got != want {
			t.Errorf("%s became %s, want %s", stored, got, want)
		}
	}
}

// A server without SMTPUTF8 gets what does not need it: a domain has a name in ASCII, and a
// subject in UTF-8 is encoded.
func TestServerWithoutUTF8(t *testing.T) {
	server := mxstub.New(t, mxstub.Config{Extensions: []string{"8BITMIME"}})
	at := server.Listen("127.0.0.1:0")
	w := start(t, at.Port())
	w.host("xn--bcher-kva.example", at.Addr().String())
	for id, x := range map[string]struct {
		to   string
		utf8 bool
		want int
	}{
		"1 Grüße": {"bob@bücher.example", false, 1},
		"2 Grüße": {"bob@bücher.example", true, 1},
		"3":       {"bob@bücher.example", true, 1},
		"4":       {"jörg@bücher.example", true, 0},
	} {
		w.leave("alice@example.org", id, &storage.Outgoing{
			Envelope: storage.Envelope{UTF8: x.utf8}, Recipients: []storage.Addressee{{Address: x.to, Domain: "xn--bcher-kva.example"}},
		})
		w.waitFor("it is done with", func() bool { return w.left() == 0 })
		if n := server.Copies("bob@xn--bcher-kva.example", "Subject: "+strings.Replace(id, "Grüße", mime.BEncoding.Encode("utf-8", "Grüße"), 1)+"\r\n"); n != x.want {
			t.Errorf("%s: %d copies, want %d", id, n, x.want)
		}
		if x.want == 0 {
			if text := <-w.reports; !strings.Contains(text, "Status: 5.6.7") {
				t.Errorf("%s: the report does not say why:\n%s", id, text)
			}
		}
	}
}
