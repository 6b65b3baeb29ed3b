package main

import (
	"sync"

	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/test/process"
)

// A server is a running server under test.
type server struct {
	thirdparty.Server
	node *process.Node // nil unless the server is Covey
}

// startCovey starts a node on a data directory. The node has default settings, except for the
// per-address connection limit and env.
func startCovey(bin, dir string, env ...string) (*server, error) {
	n, err := process.Launch(bin, dir, append([]string{"COVEY_LIMITS_PER_ADDRESS=4000"}, env...)...)
	if err != nil {
		return nil, err
	}
	stop := sync.OnceFunc(func() {
		if n.Stop() != nil {
			n.Kill()
		}
	})
	addr := make(map[string]string)
	for _, p := range []string{"smtp", "submission", "submissions", "lmtp", "pop3", "pop3s", "imap", "imaps", "metrics"} {
		addr[p] = n.Addr(p)
	}
	return &server{thirdparty.Server{Name: "covey", PID: n.PID(), Addr: addr, Dir: dir, Stop: stop, State: n.State}, n}, nil
}

// peerServer wraps a server that Covey is compared with.
func peerServer(s *thirdparty.Server, err error) (*server, error) {
	if err != nil {
		return nil, err
	}
	return &server{Server: *s}, nil
}
