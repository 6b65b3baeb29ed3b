package directory

import (
	"crypto/ed25519"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
)

// Limits on the node list and the shard map.
const (
	MaxNodes     = 1024   // current members
	maxNodesEver = 16_384 // including removed nodes, which are kept forever
	MaxVoters    = 7      // per shard
	maxNodeText  = 64     // bytes in a zone name or version string
	maxHostPort  = covey.MaxDomain + len("[]:65535")
)

// A Node is a current or former member of the cluster. Its Key is shared with the directory and
// must not be modified.
type Node struct {
	ID  covey.NodeID
	Key ed25519.PublicKey // the node must present this key to other nodes
	NodeInfo
	State      NodeState
	ReplacedBy covey.NodeID // ID of the node that replaced this one after its removal, or 0
	Joined     time.Time    // in UTC and whole seconds
	Changed    time.Time    // last change to the fields above, in UTC and whole seconds
	Stamp      covey.DiskStamp
}

// NodeInfo is the information that a node reports about itself at every start.
type NodeInfo struct {
	Peer    string // host:port for connections from other nodes; empty if it has none
	Gossip  string // host:port for gossip; empty if it does not gossip
	Zone    string // failure domain; may be empty
	Version string // software version, for display to operators
	Level   uint32 // highest cluster level that it supports
}

// A NodeState is a node's membership status. The values are persisted.
type NodeState uint8

const (
	Active   NodeState = iota
	Draining           // gets no new replicas, and its existing ones are moved away
	Removed            // no longer a member; its ID can never rejoin
)

// String returns the state as a lower-case word.
func (s NodeState) String() string {
	switch s {
	case Active:
		return "active"
	case Draining:
		return "draining"
	case Removed:
		return "removed"
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// CheckZone validates a zone name, which may have up to 64 ASCII letters, digits, dots, hyphens and
// underscores. The empty string is valid and means no zone.
func CheckZone(zone string) error {
	for i := range len(zone) {
		switch c := zone[i]; {
		case c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= '0' && c <= '9', c == '.', c == '-', c == '_':
		default:
			return covey.Errorf(covey.Invalid, "zone %.64q may contain only letters, digits, dots, hyphens and underscores", zone)
		}
	}
	if len(zone) > maxNodeText {
		return covey.Errorf(covey.Invalid, "zone %.64q is longer than %d bytes", zone, maxNodeText)
	}
	return nil
}

func (i NodeInfo) check() error {
	if err := checkHostPort("peer", i.Peer); err != nil {
		return err
	}
	if err := checkHostPort("gossip", i.Gossip); err != nil {
		return err
	}
	if err := CheckZone(i.Zone); err != nil {
		return err
	}
	if len(i.Version) > maxNodeText {
		return covey.Errorf(covey.Invalid, "version %.64q is longer than %d bytes", i.Version, maxNodeText)
	}
	for _, c := range []byte(i.Version) {
		if c < ' ' || c > '~' {
			return covey.Errorf(covey.Invalid, "version %.64q must be printable ASCII", i.Version)
		}
	}
	if i.Level == 0 {
		return covey.Errorf(covey.Invalid, "node level is missing")
	}
	return nil
}

func checkHostPort(role, addr string) error {
	if addr == "" {
		return nil
	}
	host, text, err := net.SplitHostPort(addr)
	port, portErr := strconv.ParseUint(text, 10, 16)
	if err != nil || portErr != nil || port == 0 || host == "" || len(addr) > maxHostPort {
		return covey.Errorf(covey.Invalid, "%s address %.64q must be a host:port that other nodes can reach", role, addr)
	}
	if net.ParseIP(host) == nil {
		if _, err := covey.ParseDomain(host); err != nil {
			return covey.Errorf(covey.Invalid, "%s address %.64q: %w", role, addr, err)
		}
	}
	return nil
}

func checkNodeID(id covey.NodeID) error {
	if id == 0 {
		return covey.Errorf(covey.Invalid, "node ID must not be 0")
	}
	return nil
}
