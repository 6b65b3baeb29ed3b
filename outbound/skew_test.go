package outbound

import (
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/storage"
)

// Mail does not lie for hours because the clock of the node that took it, or of a leader, was
// ahead. What its sender has kept back until a time waits for that.
func TestWrongClocks(t *testing.T) {
	const ahead = 5 * time.Hour
	wrong := func() time.Time { return time.Now().Add(ahead) }
	inBubble(t, func(s *sky) {
		srv := s.serve("example.net", mxstub.Config{}, "127.0.0.2")
		s.now = wrong
		s.submit("taken@example.org", "bob@example.net")
		s.now = time.Now
		s.within(5*time.Minute, "mail leaves that a node with a wrong clock took", s.empty)

		s.stop()
		s.cfg.Now = wrong
		s.run(2)
		srv.Script(replying("RCPT", mxstub.Step{Reply: "451 4.7.1 Later"}))
		s.submit("tried@example.org", "bob@example.net")
		s.within(time.Minute, "it is put off", func() bool { return strings.Contains(s.replies(), "Later") })
		s.stop()
		s.cfg.Now = time.Now
		s.run(3)
		srv.Script(replying("", mxstub.Step{}))
		s.within(5*time.Minute, "mail is tried again that a leader with a wrong clock had tried", s.empty)

		s.leave("alice@example.org", "kept@example.org", &storage.Outgoing{
			Envelope:   storage.Envelope{Account: 7, NotBefore: time.Now().Add(ahead), Expires: time.Now().Add(Lifetime)},
			Recipients: []storage.Addressee{{Address: "bob@example.net", Domain: "example.net"}},
		})
		if took := s.within(ahead+time.Hour, "mail leaves when its time has come", s.empty); took < ahead {
			t.Errorf("mail that was to wait for %v left after %v", ahead, took)
		}
	})
}
