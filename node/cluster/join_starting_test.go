package cluster

import (
	"crypto/rand"
	"log/slog"
	"path/filepath"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/folder"
)

// The second node has opened its peer port, and nothing else.
func TestEmptyNodeFoundsOnlyAmongEmptyNodes(t *testing.T) {
	secretFile := filepath.Join(t.TempDir(), "secret")
	secret, err := peer.NewSecret(rand.Reader)
	if err == nil {
		err = peer.WriteSecrets(durable.OS(), secretFile, []peer.Secret{secret})
	}
	if err != nil {
		t.Fatal(err)
	}
	for name, second := range map[string]folder.Identity{
		"empty":    {},
		"member":   {Cluster: "0123456789abcdef0123456789abcdef"},
		"rejoined": {Peers: []string{"127.0.0.1:1"}},
	} {
		addrs := []string{servertest.Address(t), servertest.Address(t)}
		open := func(addr string, self folder.Identity) *Links {
			f, err := folder.Open(durable.OS(), t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { f.Close() })
			f.Self.Cluster = self.Cluster
			f.Self.Peers = self.Peers
			l, err := Open(Config{
				Folder: f, Peer: []string{addr}, Join: addrs, Init: true, Shards: 1, SecretFile: secretFile,
				Logger: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry(),
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(l.Close)
			return l
		}
		open(addrs[1], second)
		founded, waiting, err := open(addrs[0], folder.Identity{}).tryEnter(t.Context())
		if err != nil || founded != (name == "empty") {
			t.Errorf("beside a node that is %s: founded %v, waiting for %q, error %v", name, founded, waiting, err)
		}
	}
}
