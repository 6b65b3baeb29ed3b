package spam

import (
	"io"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/storage"
)

func TestGatewayHeaderNeitherRejectsNorTrains(t *testing.T) {
	t.Parallel()
	checks := inbound.New(inbound.Config{AuthservID: func() string { return "mx" }, RejectDMARC: true})
	for field, marked := range map[string]bool{"X-Spam-Flag: YES": true, "X-Spam-Status: Yes, score=999": true, "X-Spam-Flag: NO": false} {
		text := field + "\r\nFrom: a@a.test\r\n\r\nHello\r\n"
		tx := checks.Begin(t.Context(), inbound.Envelope{Relayed: true})
		defer tx.Close()
		data := tx.Read(inbound.Data{Source: strings.NewReader(text), GatewayHeader: []byte(text), Reserve: func(int64) error { return nil }})
		if _, err := io.Copy(io.Discard, data); err != nil {
			t.Fatal(err)
		}
		verdict, err := tx.Finish(t.Context())
		if err != nil {
			t.Fatalf("%s: rejected: %v", field, err)
		}
		m := storage.Message{Prefix: verdict.Fields(inbound.MaxReport), Flags: covey.Flags{System: covey.Seen}}
		for _, box := range []storage.Mailbox{{Name: "Junk", Use: storage.Junk}, {Name: storage.Inbox}} {
			if _, trains := storedLesson(&box, &m); trains == marked {
				t.Errorf("%s in %s: trains the filter: %t", field, box.Name, trains)
			}
		}
	}
}
