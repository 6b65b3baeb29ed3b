package delivery

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/storage"
)

func TestHeaderCaptureKeepsOnlyTheHeader(t *testing.T) {
	const received, header = "Received: by a\r\n", "Subject: a\r\n b\r\n\r\n"
	long := strings.Repeat("X: y\r\n", mailrule.MaxHeader)
	for _, tt := range []struct{ text, want string }{
		{header + "body\r\n\r\nmore", received + header},
		{"Subject: a\r\n", received + "Subject: a\r\n"},
		{long, (received + long)[:mailrule.MaxHeader]},
	} {
		for _, data := range []io.Reader{strings.NewReader(tt.text), iotest.OneByteReader(strings.NewReader(tt.text))} {
			var h headerCapture
			passed, err := io.ReadAll(h.tee(&Envelope{Header: []byte(received)}, data))
			if err != nil || string(passed) != tt.text || string(h.header) != tt.want {
				t.Errorf("%.40q: captured %.60q, %v", tt.text, h.header, err)
			}
		}
	}
}

func TestQueueEntryDoesNotMixJunkWithOtherMail(t *testing.T) {
	p := plan{fields: []byte("good"), junked: map[covey.AccountID][]byte{1: []byte("junk"), 2: nil}}
	for _, tt := range []struct {
		rest []storage.Rest
		want string
		ok   bool
	}{
		{[]storage.Rest{{Account: 1}}, "junk", true},
		{[]storage.Rest{{Account: 2}}, "good", true},
		{[]storage.Rest{{Account: 1}, {Account: 2}}, "good", false},
	} {
		if got, ok := p.queuedFields(tt.rest); string(got) != tt.want || ok != tt.ok {
			t.Errorf("%v: got %q, %v", tt.rest, got, ok)
		}
	}
}
