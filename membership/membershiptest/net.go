// Package membershiptest simulates a gossip network for several nodes in one process. Packets go
// through internal/testenv/simnet, with its delays, losses and partitions. Streams can be dialed
// between any two connected hosts.
//
// Use it inside a testing/synctest bubble, where minutes of gossip take milliseconds.
package membershiptest

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"os"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/testenv/simnet"
)

// A Net connects hosts. Cut, Split and Heal affect packets and new streams, but not established
// streams.
type Net struct {
	*simnet.Net[packet]

	mu      sync.Mutex // guards the following
	hosts   map[string]*Host
	weather simnet.Conditions
	rand    *rand.Rand
}

type packet struct {
	from    net.Addr
	payload []byte
}

// New returns a network. It delivers nothing until Run is called.
func New(seed uint64, weather simnet.Conditions) *Net {
	return &Net{
		Net: simnet.New[packet](seed, weather), hosts: map[string]*Host{},
		weather: weather, rand: rand.New(rand.NewPCG(seed, 0x676f73)),
	}
}

// SetWeather sets the network conditions (delay and loss) for subsequent packets and dials.
func (n *Net) SetWeather(w simnet.Conditions) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.weather = w
	n.Net.SetConditions(w)
}

// delay returns the time to open a stream and get a reply on it: two round trips, plus a second for
// each lost packet.
func (n *Net) delay() time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	var d time.Duration
	for range 4 {
		d += n.weather.MinDelay
		if span := n.weather.MaxDelay - n.weather.MinDelay; span > 0 {
			d += time.Duration(n.rand.Int64N(int64(span)))
		}
		if n.weather.Loss < 1 && n.rand.Float64() < n.weather.Loss {
			d += time.Second
		}
	}
	return d
}

// Run delivers packets until ctx ends.
func (n *Net) Run(ctx context.Context) { n.Net.Run(ctx) }

// A Host is one run of a process with a gossip address. It implements membership.Transport.
type Host struct {
	net     *Net
	id      covey.NodeID
	addr    *net.UDPAddr
	packets chan *memberlist.Packet
	streams chan net.Conn
	dead    chan struct{}

	mu   sync.Mutex // guards the following
	open []net.Conn
}

// Host starts a host for a node at an IP address, killing any earlier host at that address.
func (n *Net) Host(id covey.NodeID, ip string) *Host {
	h := &Host{
		net: n, id: id, addr: &net.UDPAddr{IP: net.ParseIP(ip).To4(), Port: 7946},
		packets: make(chan *memberlist.Packet, 1024), streams: make(chan net.Conn), dead: make(chan struct{}),
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if old := n.hosts[h.addr.String()]; old != nil {
		old.kill()
	}
	n.hosts[h.addr.String()] = h
	n.Join(id, h.receive)
	return h
}

func (n *Net) at(addr string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[addr]
}

func (h *Host) receive(_ covey.NodeID, p packet) {
	select {
	case h.packets <- &memberlist.Packet{Buf: p.payload, From: p.from, Timestamp: time.Now()}:
	default: // as when the socket's queue is full
	}
}

// Kill simulates a crash: packets to the host vanish, its streams break, and dials are refused
// immediately. The code using the host keeps running, but is isolated.
func (h *Host) Kill() {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if h.net.hosts[h.addr.String()] == h {
		delete(h.net.hosts, h.addr.String())
		h.net.Leave(h.id)
	}
	h.kill()
}

func (h *Host) kill() {
	h.mu.Lock()
	defer h.mu.Unlock()
	select {
	case <-h.dead:
		return
	default:
	}
	close(h.dead)
	for _, c := range h.open {
		c.Close()
	}
}

// track registers a connection for Kill to close.
func (h *Host) track(c net.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open = append(h.open, c)
	select {
	case <-h.dead:
		c.Close()
	default:
	}
}

// Addr returns the host's gossip address.
func (h *Host) Addr() string { return h.addr.String() }

// FinalAdvertiseAddr implements memberlist.Transport.
func (h *Host) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return h.addr.IP, h.addr.Port, nil
}

// WriteTo implements memberlist.Transport.
func (h *Host) WriteTo(b []byte, addr string) (time.Time, error) {
	select {
	case <-h.dead:
		return time.Now(), net.ErrClosed
	default:
	}
	if to := h.net.at(addr); to != nil {
		h.net.Send(h.id, to.id, packet{h.addr, append([]byte(nil), b...)})
	}
	return time.Now(), nil
}

// PacketCh implements memberlist.Transport.
func (h *Host) PacketCh() <-chan *memberlist.Packet { return h.packets }

// StreamCh implements memberlist.Transport.
func (h *Host) StreamCh() <-chan net.Conn { return h.streams }

// DialTimeout implements memberlist.Transport.
func (h *Host) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	fail := func(err error) error { return &net.OpError{Op: "dial", Net: "tcp", Err: err} }
	to := h.net.at(addr)
	if to == nil && !h.isDead() {
		return nil, fail(syscall.ECONNREFUSED)
	}
	if h.isDead() || !h.net.Connected(h.id, to.id) || !h.net.Connected(to.id, h.id) {
		select {
		case <-time.After(timeout):
		case <-h.dead:
		}
		return nil, fail(os.ErrDeadlineExceeded)
	}
	if d := h.net.delay(); d > timeout {
		time.Sleep(timeout)
		return nil, fail(os.ErrDeadlineExceeded)
	} else {
		time.Sleep(d)
	}
	client, server := net.Pipe()
	h.track(client)
	to.track(server)
	if err := to.ingest(server); err != nil {
		client.Close()
		return nil, fail(syscall.ECONNREFUSED)
	}
	return client, nil
}

func (h *Host) isDead() bool {
	select {
	case <-h.dead:
		return true
	default:
		return false
	}
}

// ingest delivers an incoming stream to StreamCh.
func (h *Host) ingest(c net.Conn) error {
	select {
	case h.streams <- c:
		return nil
	case <-h.dead:
		c.Close()
		return errors.New("host is dead")
	}
}

// Shutdown implements memberlist.Transport.
func (h *Host) Shutdown() error {
	h.Kill()
	return nil
}

// IP returns an address for the nth host.
func IP(n int) string { return "10.0." + strconv.Itoa(n>>8) + "." + strconv.Itoa(n&255) }
