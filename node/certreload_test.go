package node

import (
	"log/slog"
	"os"
	"strings"
	"testing"
)

func TestForcedReloadReadsClientCAsDespiteABadKey(t *testing.T) {
	t.Parallel()
	open := func(clientCAs string) *certs {
		f := certFolder(t)
		cfg := config(f.Dir)
		cfg.TLS.LMTPClients = clientCAs
		c, err := openCerts(f, cfg, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	file := open("").cert
	c := open(file)
	old := c.lmtpClients()()
	if err := os.Rename(open("").cert, file); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(c.key); err != nil {
		t.Fatal(err)
	}
	if err := c.forceReload(); err == nil || !strings.Contains(err.Error(), c.key) {
		t.Errorf("got %v, want an error that names the key", err)
	}
	if c.lmtpClients()().Equal(old) {
		t.Error("the old CAs are still in use")
	}
}
