package node

import (
	"context"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

const (
	// probeMessage is the first byte of a cluster.KindLogon message that lists accounts to probe: a
	// count and their IDs follow as varints. Older nodes ignore it, and always send frequent keepalives.
	probeMessage = 0x80

	maxProbedAccounts = 4096
	probeInterval     = time.Second // minimum time between two scans of all IMAP connections
)

// A sessionProber makes all nodes check for vanished IMAP clients of the accounts that are near their
// session limit. The shard's leader counts the sessions, but any node may have a client's socket.
// If a request is lost, the account's next login repeats it.
type sessionProber struct {
	wake chan struct{}

	mu       sync.Mutex               // guards the fields below
	pending  map[covey.AccountID]bool // to probe on this node; at most maxProbedAccounts
	announce map[covey.AccountID]bool // the subset to send to the other nodes
}

func newSessionProber() *sessionProber { return &sessionProber{wake: make(chan struct{}, 1)} }

// request implements imapd.Config.NearLimit.
func (p *sessionProber) request(id covey.AccountID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.addLocked(id) {
		p.announce[id] = true
	}
}

// receive handles the part of another node's message that follows probeMessage.
func (p *sessionProber) receive(message []byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := wire.NewReader(message)
	for range r.Count(1) {
		id := covey.AccountID(r.Uint())
		if r.Err() != nil || !p.addLocked(id) {
			return
		}
	}
}

func (p *sessionProber) addLocked(id covey.AccountID) bool {
	if len(p.pending) == maxProbedAccounts {
		return false
	}
	if p.pending == nil {
		p.pending = make(map[covey.AccountID]bool)
		p.announce = make(map[covey.AccountID]bool)
	}
	p.pending[id] = true
	select {
	case p.wake <- struct{}{}:
	default:
	}
	return true
}

// run handles the requests in batches until ctx is canceled.
func (p *sessionProber) run(ctx context.Context, probe func(map[covey.AccountID]bool), broadcast func([]byte)) {
	onSignal(ctx, p.wake, probeInterval, func() {
		p.mu.Lock()
		pending, announce := p.pending, p.announce
		p.pending, p.announce = nil, nil
		p.mu.Unlock()
		probe(pending)
		if len(announce) == 0 {
			return
		}
		message := wire.AppendUint([]byte{probeMessage}, uint64(len(announce)))
		for id := range announce {
			message = wire.AppendUint(message, uint64(id))
		}
		broadcast(message)
	})
}
