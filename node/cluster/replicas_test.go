package cluster

import (
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/compare"
	"github.com/covey-mail/covey/placement"
	"github.com/covey-mail/covey/storage"
)

// A node alone has nobody to have a damaged body from, and tells nothing of shards that it
// does not have.
func TestAlone(t *testing.T) {
	n := member(t)
	if b, err := n.FetchPart(t.Context(), 1, storage.Part{Body: 1}); !errors.Is(err, covey.Unavailable) {
		t.Errorf("a part from nobody: %q, %v", b, err)
	}
	for _, req := range []partRequest{{shard: 1, body: 77}, {shard: 99, body: 1}} {
		if b, err := n.servePart(t.Context(), 2, req.encode()); !errors.Is(err, covey.NotFound) {
			t.Errorf("%+v: %q, %v", req, b, err)
		}
	}
	if _, err := n.serveHash(t.Context(), 2, hashRequest{shard: 99}.encode()); !errors.Is(err, covey.NotFound) {
		t.Errorf("hash of another shard: %v", err)
	}
}

// A shard that cannot be removed is there as before: its group may go on.
func TestDropFails(t *testing.T) {
	n := member(t)
	if err := n.replicas.drop(t.Context(), 1); !errors.Is(err, covey.Invalid) {
		t.Fatalf("a shard that this node leads was removed: %v", err)
	}
	if st, here := n.replicas.Get(1); !here {
		t.Error("the shard has no state any more")
	} else if _, err := st.Account(1); err != nil {
		t.Error(err)
	}
}

// The only replica of a shard takes in what comes, however full the disk is.
func TestLastReplicaRefusesNothing(t *testing.T) {
	n := member(t)
	n.SetRoom(placement.Full)
	for id := range covey.ShardID(2) {
		if n.Refuses(id, n.folder.ID) || n.Spared(id) {
			t.Errorf("shard %d has nobody else, and takes nothing", id)
		}
	}
}

// FuzzPeerRequests reads what nodes ask each other about bodies and hashes.
func FuzzPeerRequests(f *testing.F) {
	f.Add(partRequest{3, 1 << 40, 9}.encode())
	f.Add(hashRequest{16, 1 << 50}.encode())
	f.Add(encodeAnswer(compare.Answer{Applied: 5, Known: true, Hash: 1<<64 - 1}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if p, err := decodePart(b); err == nil {
			if retryInterval, err := decodePart(p.encode()); retryInterval != p || err != nil || p.n >= storage.MaxChunks {
				t.Errorf("%+v is %+v, error %v", p, retryInterval, err)
			}
		}
		if h, err := decodeHash(b); err == nil {
			if retryInterval, err := decodeHash(h.encode()); retryInterval != h || err != nil {
				t.Errorf("%+v is %+v, error %v", h, retryInterval, err)
			}
		}
		if a, err := decodeAnswer(b); err == nil {
			retryInterval, err := decodeAnswer(encodeAnswer(a))
			if d := cmp.Diff(a, retryInterval); d != "" || err != nil {
				t.Errorf("(-want +got), error %v:\n%s", err, d)
			}
		}
	})
}

// What gossip said of a leader too early to be believed is taken in later, though
// another leader is known.
func TestGossipIsLookedAtAgain(t *testing.T) {
	const elsewhere = covey.ShardID(3) // there are two here
	n := member(t)
	other := n.folder.ID + 1
	n.table.Learn(elsewhere, 7, other+1)
	told := map[covey.ShardID]membership.Leader{elsewhere: {Shard: elsewhere, Term: 8, Node: other, Quorum: true}}
	n.refreshLeaders(told)
	if leader, _ := n.table.Known(elsewhere); leader != other+1 {
		t.Errorf("node %s leads by the word of a stranger", leader)
	}
	if err := n.directory.AddNode(t.Context(), other, make([]byte, 32), directory.NodeInfo{Peer: "127.0.0.1:1", Level: directory.Level}); err != nil {
		t.Fatal(err)
	}
	n.refreshLeaders(told)
	if leader, _ := n.table.Known(elsewhere); leader != other {
		t.Errorf("node %s leads, want %s", leader, other)
	}
}
