package mta

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/serve"
	"github.com/covey-mail/covey/internal/sidecar"
	"github.com/covey-mail/covey/internal/socketmap"
)

// What is in the page that a node shares with its sidecar.
const (
	versionWord = 0 // changes of the directory so far; the node writes it
	countWords  = 8 // from here on look-ups, by countOf, that the node has not counted yet
)

// mostMirrored bounds a mirror, to some 160 MiB with its garbage. The node is asked for further accounts.
const mostMirrored = 2_000_000

// An update is what a node tells its sidecar.
type update struct {
	Version  uint64          // of the directory: with this update the mirror has all changes up to it
	Anew     bool            // all domains and accounts are to be forgotten first
	Domains  map[string]bool // whether each is local now
	Accounts []change
	Routes   routes
}

// A change says what is under an address now.
type change struct {
	Address covey.Address
	Is      mirrored // zero: no account that gets mail
}

// mirrored is what a mirror has of an account.
type mirrored struct {
	Shard covey.ShardID
	Own   bool // `covey` has made it: nobody outside has to be asked whether it is still there
}

// routes are the answers of Config.Owner, Here and Outside.
type routes struct {
	Owners        map[covey.ShardID]socketmap.LMTP
	Here, Outside socketmap.LMTP
}

// A mirror is a sidecar's copy of the domains, accounts and routes of its node. It is a
// source that returns socketmap.ErrPassOn for all but an account's own address. The methods of
// source are called with mu held.
type mirror struct {
	page *sidecar.Page
	seed maphash.Seed

	mu      sync.Mutex // guards what follows, for a whole question
	version uint64
	told    time.Time // of the last update
	domains map[string]bool
	routes  routes

	// By the hash of the address, so that the garbage collector has nothing to follow. A wrong
	// address has the hash of an account once in 10¹³ questions; LMTP would still refuse it.
	accounts map[uint64]mirrored
}

// RunSidecar is what the command of Config.Sidecar has to call. It answers on the connections
// that its node hands over, and returns nil when the node has gone or told it to. A nil log discards.
func RunSidecar(log *slog.Logger) error {
	parent, err := sidecar.Attach()
	if err != nil {
		return err
	}
	m := &mirror{page: parent.Page, seed: maphash.MakeSeed()}
	// The node has let the peers in, and keeps their slots.
	everybody := []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}
	s := newServer(Config{Conns: math.MaxInt32, Trusted: everybody, Logger: log})
	served := make(chan error, 1)
	go func() { // waited for below
		defer parent.Close() // or the node would go on handing connections over
		served <- s.serve("socketmap", parent, func(c *serve.Conn) { s.answer(c, m.server(c)) })
	}()
	err = sidecar.Receive(parent, m.apply)
	ctx, cancel := context.WithTimeout(context.Background(), lastAnswersTime)
	defer cancel()
	_ = s.Shutdown(ctx) // fails if a peer does not read its last answer
	if failed := <-served; !errors.Is(failed, io.EOF) && !errors.Is(failed, net.ErrClosed) {
		err = errors.Join(err, failed)
	}
	return err
}

func (m *mirror) apply(u update) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u.Anew {
		m.domains, m.accounts = make(map[string]bool), make(map[uint64]mirrored)
	}
	for name, local := range u.Domains {
		delete(m.domains, name)
		if local && !directory.International(name) { // only the node knows their other forms
			m.domains[name] = true
		}
	}
	for _, c := range u.Accounts {
		key := maphash.Comparable(m.seed, c.Address)
		delete(m.accounts, key)
		if c.Is != (mirrored{}) && len(m.accounts) < mostMirrored {
			m.accounts[key] = c.Is
		}
	}
	m.version, m.told, m.routes = u.Version, time.Now(), u.Routes
}

// server returns what serves a connection that was handed over.
func (m *mirror) server(c *serve.Conn) socketmap.Server {
	return socketmap.Server{Behind: c.Conn.(sidecar.Conn).Parent, Answer: func(ctx context.Context, name, key string) (string, error) {
		return m.lookup(ctx, question{name, key, c.Local()})
	}}
}

// lookup answers a question as the node would, and counts it, or returns socketmap.ErrPassOn.
func (m *mirror) lookup(ctx context.Context, q question) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// The node raises the version before anybody can see a change. One that stands still
	// misses changes that the other nodes make.
	behind := m.version != m.page[versionWord].Load() || time.Since(m.told) > validFor
	if behind || len(m.domains) == 0 || directory.International(strings.ToLower(q.key)) {
		return "", socketmap.ErrPassOn
	}
	value, err := tables{
		source:  m,
		owner:   func(id covey.ShardID) (socketmap.LMTP, bool) { at, ok := m.routes.Owners[id]; return at, ok },
		here:    func() socketmap.LMTP { return m.routes.Here },
		outside: func() socketmap.LMTP { return m.routes.Outside },
	}.lookup(ctx, q)
	if !errors.Is(err, socketmap.ErrPassOn) {
		m.page[countWords+countOf(q.name, err)].Add(1)
	}
	return value, err
}

// Local implements source.
func (m *mirror) Local(name string) bool { return m.domains[strings.ToLower(name)] }

// Known implements source.
func (m *mirror) Known(a covey.Address) ([]directory.Account, error) {
	is, ok := m.accounts[maphash.Comparable(m.seed, a.Key())]
	if !ok {
		return nil, socketmap.ErrPassOn
	}
	return []directory.Account{{Address: a.Key(), Shard: is.Shard}}, nil
}

// Resolve implements source.
func (m *mirror) Resolve(_ context.Context, a covey.Address) ([]directory.Account, error) {
	if !m.accounts[maphash.Comparable(m.seed, a.Key())].Own {
		return nil, socketmap.ErrPassOn
	}
	return m.Known(a)
}

// Owners implements source.
func (m *mirror) Owners(context.Context, covey.Address) ([]directory.Account, error) {
	return nil, socketmap.ErrPassOn
}

// Confirm implements source.
func (m *mirror) Confirm(context.Context) error { return socketmap.ErrPassOn }
