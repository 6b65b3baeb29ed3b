// Package peer is the transport between the nodes of a cluster. It derives a node's identity from
// the cluster secret and the node's own key, and provides links over mutual TLS 1.3 that carry
// one-way messages (posts), calls and streams.
//
// A node's certificate proves that it knows the secret, and its key proves that it is the node
// recorded in the directory. A link requires both. Only a joining node is accepted without a
// recorded key (CallAddr, HandleJoin).
//
// The package knows nothing about Raft, mail or gossip: handlers interpret the payloads. DESIGN.md
// describes what happens when links, nodes and clocks fail.
//
// # Protocol
//
// Frames are sent over TLS with the application protocol "covey/1". Integers are little endian:
//
//	offset  bytes
//	     0  4  payload length, at most 16 MiB
//	     4  1  type
//	     5  1  code: kind of a post, method of a call, covey.Kind of an error,
//	           class of a hello, reason for a bye; otherwise 0
//	     6  2  0
//	     8  8  ID of a call or ping, chosen by the sender and repeated in the
//	           response; otherwise 0
//	    16  4  remaining timeout of a call in milliseconds; 0 for none
//	    20  …  payload
//
// The types are:
//
//	1  post   payload for a handler; no response
//	2  call   request for a handler
//	3  reply  the handler's result
//	4  error  text of the handler's error, or the reason it was not called
//	5  ping   requests an immediate pong. Code 1: stop the heartbeats on this link.
//	          Code 2: the ID is a node that does not answer; ping it too.
//	6  pong   Code 1: the heartbeats have stopped.
//	7  hello  the first frame of a connection
//	8  bye    make no more calls on this link. Code 0: the acceptor is stopping.
//	          Code 1: it has a new certificate, which a new link will present.
//
// The dialer starts with a hello, whose code is the connection's class: 1 control link, 2 bulk
// link, 3 stream, 4 join call, 5 reusable stream. Its payload, at most 65 KiB, is empty except for a
// stream, where it holds the service and the header as byte strings in the format of package wire.
// The response is an empty reply or an error. After that:
//
//   - a link carries posts, calls and pings from the dialer, and replies, errors, pongs and a bye
//     from the acceptor;
//   - a stream carries raw bytes without frames;
//   - a reusable stream carries blocks: a 2-byte length, at most 16,382, and that many bytes. An
//     empty block is the end marker of its direction. Once the dialer has sent and received one, it
//     may start another stream with a hello of class 5, which gets no response. The acceptor
//     rejects such a stream by closing the connection;
//   - a join connection carries one call of at most 1 MiB and its response.
package peer
