// Package covey defines the identifiers, addresses and error kinds shared by all packages of Covey,
// a clustered mail server.
//
// The package only parses and formats its own types. It does no I/O and imports only the standard
// library. The import rules for the other packages are described in docs/internals/architecture.md and
// enforced by layers_test.go.
package covey

import (
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// A NodeID identifies a node of a cluster. It is generated randomly when the data directory is
// created and is stored there, so a host that loses its disk gets a new ID. Zero means no node.
type NodeID uint64

// String returns the ID as sixteen hexadecimal digits, the form that operators use.
func (id NodeID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// ParseNodeID is the inverse of NodeID.String. It rejects zero.
func ParseNodeID(s string) (NodeID, error) {
	n, err := strconv.ParseUint(s, 16, 64)
	if err != nil || n == 0 || len(s) != 16 {
		return 0, Errorf(Invalid, "node id %q: expected 16 hexadecimal digits", truncate(s))
	}
	return NodeID(n), nil
}

// A ClusterID identifies a cluster. It is generated randomly when the cluster is created.
type ClusterID [16]byte

// String returns 32 hexadecimal digits.
func (id ClusterID) String() string { return hex.EncodeToString(id[:]) }

// A ShardID identifies a Raft group. Group 0 is the account directory, and groups 1 to N are the
// mailbox shards. N is fixed when the cluster is created.
type ShardID uint32

// DirectoryShard is the Raft group that holds domains, accounts, aliases and the shard map.
const DirectoryShard ShardID = 0

// An AccountID identifies an account. It is never reused, even after the account is removed. Zero
// means no account.
type AccountID uint64

// A MailboxID identifies a mailbox within its shard and is never reused there. Zero means no
// mailbox.
type MailboxID uint64

// A UID is a message's unique identifier within a mailbox and UIDVALIDITY (RFC 9051 section
// 2.3.1.1). UIDs increase and are never reused. Zero means no message.
type UID uint32

// A ModSeq is a mod-sequence of a mailbox (RFC 7162 section 3.1). Zero precedes every change.
type ModSeq uint64

// A BodyID identifies the content of a message within its shard. It is the Raft index of the
// command that stored the content. Copies of a message share one BodyID.
type BodyID uint64

// A DeliveryID identifies one delivery. The node that received the message assigns it, and a shard
// uses it to recognize a retry of a delivery that it has already applied.
type DeliveryID struct {
	Node NodeID
	Boot uint64 // increases with each start of the node
	Seq  uint64 // increases with each delivery since that start
}

// String returns the form used in log lines.
func (d DeliveryID) String() string {
	return fmt.Sprintf("%s-%d-%d", d.Node, d.Boot, d.Seq)
}

// A DiskStamp is a version number for a node's disk. A node periodically writes a new stamp to its
// disk and then announces it to the other nodes. If a node presents a stamp older than one it has
// announced, its disk has been rolled back, for example restored from a backup.
type DiskStamp struct {
	Count uint64 // increases; 0 means no stamp
	Mark  uint64 // random, so that independently generated stamps differ
}

// Follows reports whether s equals the given stamp or can belong to a later state of the same disk.
func (s DiskStamp) Follows(other DiskStamp) bool { return s.Count > other.Count || s == other }

// truncate limits the length of untrusted text that is quoted in an error.
func truncate(s string) string {
	const maxLen = 64
	if len(s) > maxLen {
		return strings.ToValidUTF8(s[:maxLen], "") + "…"
	}
	return s
}
