package node

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/cluster"
)

// A System is the disk and network that a node uses. The zero value is the real machine.
type System struct {
	FS   durable.FS                              // holds the data directory; default: the real file system
	VFS  string                                  // SQLite's name for FS; default: the operating system's VFS
	Free func(dir string) (bytes int64, _ error) // returns the free disk space; default: durable.Free

	// Dial connects to another node's peer port. Gossip returns the gossip transport for the node
	// with the given ID. Both default to the real network.
	Dial   func(ctx context.Context, addr string) (net.Conn, error)
	Gossip func(covey.NodeID) membership.Transport

	// Lookup resolves this node's host name. The default is the system resolver.
	Lookup func(ctx context.Context, network, host string) ([]netip.Addr, error)

	// Outbound returns the local IP address used to reach the given address, or to reach the
	// Internet if that is empty. The default uses the system's routes.
	Outbound func(toward string) string

	// Level is the highest cluster level that the node claims to support, for testing upgrades. The
	// default is directory.Level.
	Level uint32

	// StandbyTimeout is how long the main node of a pair waits for its standby at startup. The default
	// is 30 seconds.
	StandbyTimeout time.Duration

	// SegmentSize replaces [limits] segment_size, and may be as small as 4 KiB, so that a test can
	// have as many segments as a large node.
	SegmentSize int64

	// push replaces the connections to push services in this package's tests.
	push http.RoundTripper

	// directoryDamage is the error of the previous attempt to start, if this one is to repair the directory.
	directoryDamage error

	// Progress is called whenever a starting node begins another step, or has another reason to wait.
	// The text is for display. It may be nil.
	Progress func(step string)
}

func (sys System) withDefaults() System {
	sys.FS = cmp.Or(sys.FS, durable.OS())
	if sys.Free == nil {
		sys.Free = durable.Free
	}
	if sys.Lookup == nil {
		sys.Lookup = net.DefaultResolver.LookupNetIP
	}
	if sys.Outbound == nil {
		sys.Outbound = cluster.Outbound
	}
	sys.Level = cmp.Or(sys.Level, directory.Level)
	sys.StandbyTimeout = cmp.Or(sys.StandbyTimeout, 30*time.Second)
	return sys
}
