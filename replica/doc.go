// Package replica runs the Raft groups of one node. It gives the commands of a shard the same order
// on every replica, and acknowledges a command only when a majority has it on stable storage.
//
// A Host drives all groups from one goroutine, called the loop, using go.etcd.io/raft/v3, called
// the core. The groups share one log (storage/seglog), and each has its own state machine. The
// package knows nothing about mail, SQLite or networking: commands are opaque bytes, and state
// machines and the transport are interfaces.
//
// The data of a Raft entry is a frame:
//
//	0   8  ID of the proposing node, little endian
//	8   8  nonce, unique until that node restarts, little endian
//	16     the command
//
// The nonce matches a result to the waiting caller. State machines see only the command, which is
// never empty. They do not see the empty entry that a new leader commits.
//
// A follower that needs entries its leader no longer has receives a snapshot (see
// internal/snapshot). DESIGN.md explains the design and the behavior during crashes and partitions.
package replica
