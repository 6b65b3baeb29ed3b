// Package membership uses gossip to track which nodes are alive and which node leads each shard.
//
// It runs the SWIM protocol from hashicorp/memberlist. Each node probes the others in turn. If a
// node does not respond, it is probed through other nodes and over TCP. If that also fails it
// becomes suspect, and a suspect that does not refute this in time is declared dead. All traffic is
// encrypted (AES-256-GCM) and labeled with the cluster ID.
//
// Gossip is only a hint. It determines which node is tried first and which nodes are not waited
// for. It never decides who owns a shard, since any node with the key can claim anything. The
// package knows about nodes and shards, not users.
//
// A node's name is its ID in hexadecimal. Its metadata is at most 512 bytes:
//
//	0  1  version, 1; data appended by later versions is ignored
//	1  8  node ID, little endian
//	9     length-prefixed strings: peer address, version, zone
//	      varints: disk bytes used, disk bytes free, connections, sessions
//	   1  1 if the node is leaving; older versions neither write nor read this byte
//
// A broadcast carries one leader, and a full state exchange carries all of them:
//
//	0  1  version, 1; other versions are ignored
//	1     varint count, then for each leader:
//	      varints: shard, term; node ID, 8 bytes, little endian; 1 byte: 1 if it has a quorum
//
// Limits: 1,024 members, 65,536 shards, 64 concurrent streams, 4 MiB per stream. Anything beyond is
// rejected and counted. DESIGN.md explains the design and calculates the failure detection time.
package membership
