package mta

import (
	"context"
	"errors"
	"hash/maphash"
	"math"
	"net/netip"
	"strings"
	"sync"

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

// mostMirrored bounds a mirror, to some 80 MiB. The node is asked for further accounts.
const mostMirrored = 2_000_000

// An update is what a node tells its sidecar.
type update struct {
	Version  uint64   // of the directory: with this update the mirror has all changes up to it
	Anew     bool     // all accounts are to be forgotten, and Domains are the local ones
	Domains  []string // if Anew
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
// source that returns socketmap.ErrPassOn for all but an account's own address.
type mirror struct {
	page *sidecar.Page
	seed maphash.Seed

	mu      sync.Mutex // guards what follows, for a whole question
	version uint64
	domains map[string]bool
	routes  routes

	// By the hash of the address, so that the garbage collector has nothing to follow. Another
	// address meets one of these once in 10¹³ questions at most. LMTP asks the directory itself.
	accounts map[uint64]mirrored
}

// RunSidecar is what the command of Config.Sidecar has to call. It answers on the connections
// that its node hands over, and returns when the node has gone or told it to.
func RunSidecar() error {
	parent, err := sidecar.Attach()
	if err != nil {
		return err
	}
	m := &mirror{page: parent.Page, seed: maphash.MakeSeed()}
	// The node has let them in, and keeps their slots.
	s := newServer(Config{Conns: math.MaxInt32, Trusted: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}})
	var serving sync.WaitGroup
	// It fails only when the node has gone, which Receive sees too.
	serving.Go(func() { _ = s.serve("socketmap", parent, m.lookups) })
	defer serving.Wait()
	err = sidecar.Receive(parent, m.apply)
	ctx, cancel := context.WithTimeout(context.Background(), lastAnswersTime)
	defer cancel()
	if stop := s.Shutdown(ctx); !errors.Is(stop, context.DeadlineExceeded) { // else a peer does not read
		err = errors.Join(err, stop)
	}
	return err
}

func (m *mirror) apply(u update) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if u.Anew {
		m.domains, m.accounts = make(map[string]bool), make(map[uint64]mirrored)
		for _, name := range u.Domains {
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
	m.version, m.routes = u.Version, u.Routes
}

// lookups answers the questions of a connection that was handed over.
func (m *mirror) lookups(c *serve.Conn) {
	server := socketmap.Server{Behind: c.Conn.(sidecar.Conn).Parent, Answer: func(ctx context.Context, name, key string) (string, error) {
		return m.lookup(ctx, question{name, key, c.Local()})
	}}
	_ = server.Serve(context.Background(), c) // the node notes that it has ended
}

// lookup answers a question as the node would, and counts it, or returns socketmap.ErrPassOn.
func (m *mirror) lookup(ctx context.Context, q question) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	// The node raises the version before it tells anybody that a change is made.
	behind := m.version != m.page[versionWord].Load()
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
func (m *mirror) Owners(ctx context.Context, a covey.Address) ([]directory.Account, error) {
	return m.Resolve(ctx, a)
}

// Confirm implements source.
func (m *mirror) Confirm(context.Context) error { return socketmap.ErrPassOn }
