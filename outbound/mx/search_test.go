package mx

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/dnsstub"
)

func TestSearch(t *testing.T) {
	conf := filepath.Join(t.TempDir(), "resolv.conf")
	if err := os.WriteFile(conf, []byte("search mail.svc.example svc.example.\noptions ndots:5\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	server := dnsstub.Start(t, 0)
	server.Set("relay.mail.svc.example", "A", "192.0.2.1")
	server.Set("smtp.example.net", "A", "192.0.2.2")
	server.Set("smtp.example.net.svc.example", "A", "192.0.2.3")
	r, err := New(Config{Servers: []string{server.Addr()}, ResolvConf: conf})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"relay": "[192.0.2.1]", "relay.mail": "[192.0.2.1]", "smtp.example.net": "[192.0.2.2]", "relay.": "[]", "other": "[]",
	} {
		if got, err := r.Search(t.Context(), name); err != nil || fmt.Sprint(got) != want {
			t.Errorf("%s: got %v, %v; want %s", name, got, err, want)
		}
	}
}
