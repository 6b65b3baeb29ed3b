// Package contents compares the contents of the replicas of every shard, including the directory.
//
// The node that runs a comparison reserves a copy on each replica, and then proposes a marker: a
// command that changes nothing, with a random argument. Each replica starts its copy when it applies
// the marker, so all copies are at one index, whether the shard is busy or idle. A marker is an
// ordinary command, which older versions apply too.
//
// Shards are compared one at a time, so a node needs space for one copy. Message bodies are compared
// by their checksums, and are not read.
package contents

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"log/slog"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/storage"
)

// A Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Self      covey.NodeID
	Local     Local
	Directory *directory.Service
	Shards    *route.Shards
	Peers     *peers.Client
	Logger    *slog.Logger

	// Members returns the nodes that have a replica of a shard, including standbys.
	Members func(context.Context, covey.ShardID) []covey.NodeID
}

// A Service compares contents. It is safe for concurrent use.
type Service struct {
	cfg    Config
	server server
}

const method = peers.Method[request, inspect.Digest](cluster.MethodContents)

// New returns a Service and registers its handler for requests from other nodes. It must be called
// before the handler of cluster.MethodShards is registered; see reserveAt.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg, server: server{local: cfg.Local, reserved: map[marker]reservation{}}}
	if feature.ContentDigests.On(cfg.Local.Level) {
		method.Handle(cfg.Peers, s.server.serve)
	}
	return s
}

// A marker identifies one attempt to compare a shard.
type marker struct {
	Shard covey.ShardID `json:"shard"`
	Nonce uint64        `json:"nonce"`

	Throttle bool `json:"throttle,omitempty"` // see inspect.Request; older versions ignore it
}

func newMarker(id covey.ShardID) marker {
	var nonce [8]byte
	rand.Read(nonce[:]) // never fails
	return marker{Shard: id, Nonce: binary.LittleEndian.Uint64(nonce[:])}
}

// shardCommand aborts an upload that cannot exist, because no node has the ID 0.
func (m marker) shardCommand() storage.Abort {
	return storage.Abort{Upload: covey.DeliveryID{Seq: m.Nonce}}
}

// directoryCommand ends a session that cannot exist, because real keys are hashes.
func (m marker) directoryCommand() directory.EndConsoleSession {
	var c directory.EndConsoleSession
	binary.LittleEndian.PutUint64(c.Key[:], m.Nonce)
	return c
}

func (m marker) encode() []byte {
	if m.Shard == covey.DirectoryShard {
		return directory.Encode(m.directoryCommand())
	}
	return storage.AppendEncoded(nil, m.shardCommand())
}

func (s *Service) propose(ctx context.Context, m marker) error {
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if m.Shard == covey.DirectoryShard {
		return s.cfg.Directory.EndConsoleSession(ctx, m.directoryCommand().Key)
	}
	_, err := s.cfg.Shards.Propose(ctx, m.Shard, m.shardCommand())
	return err
}
