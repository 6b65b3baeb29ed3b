package cluster

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
)

// Only a member is told where others are, and only where a member proved who it is
// another node is looked for.
func TestStrangersAreNotMet(t *testing.T) {
	t.Parallel()
	a := member(t).links
	stranger := peer.Remote{Node: a.cfg.Folder.ID + 1, Key: make([]byte, 32), Addr: "192.0.2.1:9"}
	req := encodeCaller(directory.NodeInfo{Peer: "192.0.2.1:7947"})
	if b, err := a.serveMeet(t.Context(), stranger, req); !errors.Is(err, covey.Denied) {
		t.Errorf("a stranger is told %q, %v; want Denied", b, err)
	}
	if hints := a.discovery.takeHints(); len(hints) > 0 {
		t.Errorf("a stranger has %v tried", hints)
	}
	b := memberWith(t, a.SecretFile()).links // of another cluster, though it has the secret
	a.probe(t.Context(), b.Info().Peer)
	if at, seen := a.discovery.recent(b.cfg.Folder.ID); seen {
		t.Errorf("a node of another cluster was met: %+v", at)
	}
}

func FuzzMeet(f *testing.F) {
	f.Add(encodeCaller(directory.NodeInfo{Peer: "mail1.example.org:7947"}))
	f.Add(meetReply{gossip: "192.0.2.1:7946", nodes: sampleJoin().nodes}.encode())
	f.Add(meetReply{removed: true}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if addr, err := decodeCaller(b); err == nil {
			if retryInterval, err := decodeCaller(encodeCaller(directory.NodeInfo{Peer: addr})); retryInterval != addr || err != nil {
				t.Errorf("%q is %q, error %v", addr, retryInterval, err)
			}
		}
		if m, err := decodeMeet(b); err == nil {
			retryInterval, err := decodeMeet(m.encode())
			if d := cmp.Diff(m, retryInterval, cmp.AllowUnexported(meetReply{}, joinNode{})); d != "" || err != nil {
				t.Errorf("(-want +got), error %v:\n%s", err, d)
			}
		}
	})
}

func sampleJoin() joinReply {
	return joinReply{cluster: covey.ClusterID{1}, shards: 16, nodes: []joinNode{{id: 7, key: make([]byte, 32), peer: "192.0.2.1:7947"}}}
}

func FuzzJoin(f *testing.F) {
	f.Add(sampleJoin().encode())
	for _, standby := range []bool{false, true} {
		f.Add(encodeInfo(directory.NodeInfo{Peer: "192.0.2.1:7947", Zone: "z", Version: "v", Level: 1}, standby))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if j, err := decodeJoin(b); err == nil {
			retryInterval, err := decodeJoin(j.encode())
			if d := cmp.Diff(j, retryInterval, cmp.AllowUnexported(joinReply{}, joinNode{})); d != "" || err != nil {
				t.Errorf("(-want +got), error %v:\n%s", err, d)
			}
		}
		if i, standby, err := decodeInfo(b); err == nil {
			again, standbyAgain, err := decodeInfo(encodeInfo(i, standby))
			if d := cmp.Diff(i, again); d != "" || standbyAgain != standby || err != nil {
				t.Errorf("(-want +got), error %v:\n%s", err, d)
			}
		}
	})
}
func TestMoved(t *testing.T) {
	const here, gone, other = "127.0.0.1:1", "233.252.0.1:1", "192.0.2.2:1" // no interface has a multicast address
	for _, c := range []struct {
		was, is string
		want    bool
	}{
		{here, other, true}, // the network has come
		{gone, other, true}, // the machine has another address
		{gone, here, false}, // the network is away
		{gone, gone, false}, // nothing has changed
	} {
		if got := addrChanged(c.was, c.is); got != c.want {
			t.Errorf("moved(%s, %s) = %v, want %v", c.was, c.is, got, c.want)
		}
	}
	if !isLocalAddr(noNetwork) {
		t.Error("loopback is not here")
	}
}
