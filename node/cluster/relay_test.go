package cluster

import (
	"crypto/ed25519"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/relay"
)

const remoteShard = 9

// withRemoteLeader returns the links of a node that relays the sessions of remoteShard to a handler.
func withRemoteLeader(t *testing.T, handle func(relay.Login, net.Conn)) *Links {
	t.Helper()
	l := member(t).links
	l.SetGuard(nil) // the leader has no history to compare
	waitFor(t, "the cluster level", func() bool { return l.directory.Load().Level() >= directory.LevelPooledSessions })
	secrets, err := l.openSecrets()
	if err != nil {
		t.Fatal(err)
	}
	public, key, _ := ed25519.GenerateKey(nil)
	id := l.cfg.Folder.ID + 1
	leader, err := peer.New(peer.Config{Node: id, Cluster: l.Cluster(), Key: key, Secrets: secrets, Pin: l.pin, Addr: l.addr})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(leader.Close)
	leader.HandleConn("test", func(_ covey.NodeID, header []byte, c net.Conn) {
		login, _ := relay.Decode(header)
		handle(login, c)
	})
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go leader.Serve(listener)
	l.learn([]joinNode{{id, public, listener.Addr().String()}})
	l.cfg.Table.Learn(remoteShard, 1, id)
	return l
}

func TestRelayedLoginIsRetriedWithoutRepeatingCommands(t *testing.T) {
	const pipelined = "DELE 1\r\n"
	var attempts atomic.Int32
	l := withRemoteLeader(t, func(login relay.Login, c net.Conn) {
		if len(login.Leftover) > 0 {
			t.Errorf("received %q before accepting the session", login.Leftover)
		}
		switch attempts.Add(1) {
		case 1: // no response
		case 2:
			relay.Reject(c, covey.Errorf(covey.Unavailable, "not the leader yet"))
		default:
			relay.Accept(c)
			io.CopyN(c, c, int64(len(pipelined)))
		}
	})
	connections := map[string]bool{}
	for range 3 {
		c, err := l.Homes().Home(t.Context(), "test", relay.Login{Shard: remoteShard, Leftover: []byte(pipelined)})
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); string(got) != pipelined || err != nil {
			t.Errorf("the leader received %q, %v", got, err)
		}
		connections[c.LocalAddr().String()] = true
		c.Close()
	}
	if len(connections) != 1 {
		t.Errorf("three sessions used %d connections, want one", len(connections))
	}
}

func TestRejectedLoginEnds(t *testing.T) {
	t.Parallel()
	for kind, want := range map[covey.Kind]int32{covey.InUse: 1, covey.Unavailable: sessionAttempts} {
		var attempts atomic.Int32
		var connections sync.Map
		l := withRemoteLeader(t, func(_ relay.Login, c net.Conn) {
			_, reused := connections.LoadOrStore(c.RemoteAddr().String(), true)
			if attempts.Add(1) > 1 && !reused {
				t.Error("a rejection cost a new connection")
			}
			relay.Reject(c, covey.Errorf(kind, "no"))
		})
		c, err := l.Homes().Home(t.Context(), "test", relay.Login{Shard: remoteShard})
		if c != nil || !errors.Is(err, kind) || attempts.Load() != want {
			t.Errorf("%v: got %v after %d attempts, want %d", kind, err, attempts.Load(), want)
		}
	}
}
