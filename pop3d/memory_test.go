package pop3d

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/memory"
)

func TestLargeDownloadIsDeferredWithoutMemory(t *testing.T) {
	budget := memory.New(1<<20, 0)
	s := newStand(t, func(cfg *Config) { cfg.Memory = budget })
	s.deliver(t, "Subject: small\r\n\r\nhello\r\n", "Subject: large\r\n\r\n"+strings.Repeat("hello\r\n", 20_000))
	all, err := budget.Reserve(t.Context(), 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	c := s.login(t)
	c.talk(t, "> RETR 2\n< -ERR [SYS/TEMP]…\n> RETR 1\n< +OK…")
	c.body(t)
	all.Release()
	c.talk(t, "> RETR 2\n< +OK…")
	c.body(t)
	c.talk(t, "> NOOP\n< +OK…")
	if used := budget.Stats().Used; used != 0 {
		t.Errorf("%d bytes are still reserved", used)
	}
}
