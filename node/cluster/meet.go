package cluster

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/hostport"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/wire"
)

// Nodes that come back at other addresses find each other without the directory: it
// takes in no address before a majority of its voters reach each other. A node that
// reaches too few asks who is there at every address where one may be, those of
// [cluster] join first of all, and names are looked up each time. An address is used
// once a member has answered there with the key that the directory has on record;
// what others tell of addresses is only tried. A member is believed on who else is
// one: it could enter them in the directory.

const (
	// seekEvery is how often that is done while too few nodes are reached.
	seekEvery = time.Second
	// meetTime bounds a question at one address.
	meetTime = 3 * time.Second
	// metFor is how long an address is preferred to what the directory and gossip
	// have. They know of it by then, or the node is met again.
	metFor = 10 * time.Second
	// maxHints bounds the addresses that wait to be tried.
	maxHints = 2 * directory.MaxNodes
)

// meetings are what a node learned of addresses by asking there.
type meetings struct {
	mu    sync.Mutex // guards what follows
	met   map[covey.NodeID]meeting
	hints map[string]bool // addresses to try
}

// A meeting is where a member answered.
type meeting struct {
	peer, gossip string // gossip is empty if it did not say
	at           time.Time
}

func newMeetings() *meetings {
	return &meetings{met: make(map[covey.NodeID]meeting), hints: make(map[string]bool)}
}

// with returns where a node was met lately.
func (m *meetings) with(id covey.NodeID) (meeting, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	at, ok := m.met[id]
	return at, ok && time.Since(at.at) < metFor
}

func (m *meetings) note(id covey.NodeID, at meeting) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.met[id] = at
}

// hint has an address tried at the next look, if it is one.
func (m *meetings) hint(addr string) {
	host, port, ok := hostport.Split(addr)
	m.mu.Lock()
	defer m.mu.Unlock()
	if ok && port > 0 && hostport.IsHost(host) && len(m.hints) < maxHints {
		m.hints[addr] = true
	}
}

func (m *meetings) takeHints() (addrs []string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for a := range m.hints {
		addrs = append(addrs, a)
	}
	clear(m.hints)
	return addrs
}

// Seek looks for other nodes whenever this one reaches too few, until ctx ends: they may
// not be where they were, and an election waits for them.
func (l *Links) Seek(ctx context.Context) {
	tick := time.NewTicker(seekEvery)
	defer tick.Stop()
	for {
		var asking sync.WaitGroup
		for _, addr := range l.places() {
			asking.Go(func() { l.meet(ctx, addr) })
		}
		asking.Wait()
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// places returns the addresses at which it is worth while to ask now.
func (l *Links) places() []string {
	addrs := l.meetings.takeHints()
	if l.lonely() {
		addrs = append(addrs, l.joinAddrs()...)
		for _, m := range l.directory.Load().Nodes() {
			if m.Peer != "" && !l.Connected(m.ID) {
				addrs = append(addrs, m.Peer)
			}
		}
	}
	slices.Sort(addrs)
	self := l.Info().Peer
	return slices.DeleteFunc(slices.Compact(addrs), func(a string) bool { return a == self })
}

// lonely reports whether this node reaches too few others, or not the one that leads
// the directory, which may have joined while this node was away. One that was removed
// has nobody to look for.
func (l *Links) lonely() bool {
	there, all := l.company()
	leader, _ := l.cfg.Table.Known(covey.DirectoryShard)
	return all > 1 && !l.Removed() && (there <= all/2 || !l.Connected(leader))
}

// company counts the members of the cluster, and those of them that this node
// reaches, itself among them.
func (l *Links) company() (there, all int) {
	members := l.directory.Load().Nodes()
	for _, m := range members {
		if l.Connected(m.ID) {
			there++
		}
	}
	return there, len(members)
}

// Connected reports whether a link to a node is up, or it is this one.
func (l *Links) Connected(id covey.NodeID) bool { return id == l.cfg.Folder.ID || l.Reaches(id) }

// Removed reports whether this node is a member no more, by its own copy of the
// directory or by the word of a member: a copy may end before the removal.
func (l *Links) Removed() bool {
	me, ok := l.directory.Load().Node(l.cfg.Folder.ID)
	return ok && me.State == directory.Removed || l.removal.Load()
}

// meet asks who is at an address, and says who asks.
func (l *Links) meet(ctx context.Context, addr string) {
	ctx, cancel := context.WithTimeout(ctx, meetTime)
	defer cancel()
	b, from, err := l.CallAddr(ctx, addr, MethodMeet, encodeCaller(l.Info()))
	if from.Node == l.cfg.Folder.ID || !l.isMember(from) {
		return
	}
	var reply meetReply
	if err == nil { // else it is starting, or its program is older: it is there
		if reply, err = decodeMeet(b); err != nil {
			l.log.Warn("what a node says of addresses makes no sense", "from", from.Node.String(), "err", err)
		}
	}
	if reply.removed && !l.removal.Swap(true) {
		l.log.Error("this node was removed from the cluster, and takes no part in it: stop it, and empty its folder for it to join as a new one", "by", from.Node.String())
		return
	}
	if !l.Connected(from.Node) { // else it has another address beside this one
		was, _ := l.addr(from.Node)
		if at, err := netip.ParseAddrPort(was); err == nil && at.String() != from.Addr { // a name may lead there
			l.log.Info("node found at another address", "id", from.Node.String(), "peer", from.Addr, "before", was)
		}
		l.meetings.note(from.Node, meeting{from.Addr, reply.gossip, time.Now()})
	}
	l.learn(reply.nodes)
	for _, m := range reply.nodes {
		if _, met := l.meetings.with(m.id); !met && !l.Connected(m.id) {
			l.meetings.hint(m.peer)
		}
	}
}

// serveMeet answers meet. The caller's own address is tried as it says it, and as it
// is seen from here.
func (l *Links) serveMeet(_ context.Context, from peer.Remote, req []byte) ([]byte, error) {
	addr, err := decodeCaller(req)
	if err != nil {
		return nil, err
	}
	d := l.directory.Load()
	if d == nil {
		return nil, covey.Errorf(covey.Unavailable, "this node is starting")
	}
	if m, ok := d.Node(from.Node); ok && m.State == directory.Removed && m.Key.Equal(from.Key) {
		return meetReply{removed: true}.encode(), nil
	}
	if _, known := l.pin(from.Node); !known && l.restoring.Load() && from.Cluster != (covey.ClusterID{}) {
		// It may have joined after this node's backup, and hold the newest copy. It has proved
		// that it knows the secret, which is all that joining takes.
		l.learn([]joinNode{{from.Node, from.Key, addr}})
	}
	if !l.isMember(from) {
		return nil, covey.Errorf(covey.Denied, "node %s is not a member of the cluster", from.Node)
	}
	if !l.Reaches(from.Node) {
		l.meetings.hint(addr)
		host, _, err := net.SplitHostPort(from.Addr)
		if _, port, ok := hostport.Split(addr); ok && err == nil {
			l.meetings.hint(net.JoinHostPort(host, strconv.Itoa(port)))
		}
	}
	return meetReply{gossip: l.Info().Gossip, nodes: l.members(d)}.encode(), nil
}

// encodeCaller is the request of meet: where the caller is reached.
func encodeCaller(i directory.NodeInfo) []byte { return wire.AppendBytes([]byte{meetVersion}, i.Peer) }

const meetVersion = 1

// decodeCaller is its inverse.
func decodeCaller(b []byte) (string, error) {
	r := wire.NewReader(b)
	if r.Byte() != meetVersion {
		r.Fail("unknown version of a meeting")
	}
	addr := r.String()
	return addr, r.End()
}

// A meetReply is what a node tells one that looks for others.
type meetReply struct {
	removed bool       // who asks was a member, and is none any more
	gossip  string     // where the node that answers gossips
	nodes   []joinNode // the members that it knows
}

func (m meetReply) encode() []byte {
	b := []byte{meetVersion, 0}
	if m.removed {
		b[1] = 1
	}
	return appendNodes(wire.AppendBytes(b, m.gossip), m.nodes)
}

// decodeMeet is the inverse of encode.
func decodeMeet(b []byte) (m meetReply, err error) {
	r := wire.NewReader(b)
	if r.Byte() != meetVersion {
		r.Fail("unknown version of a meeting")
	}
	m = meetReply{r.Bool(), r.String(), readNodes(r)}
	return m, r.End()
}
