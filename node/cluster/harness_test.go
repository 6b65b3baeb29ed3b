package cluster

import (
	"context"
	"log/slog"
	"net"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/quota"
	"github.com/covey-mail/covey/node/route"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

func TestMain(m *testing.M) { servertest.VerifyTestMain(m) }

// member returns the only member of a cluster of two shards, with links on loopback and
// the engine around it that a node has.
func member(t *testing.T) *Member { return memberWith(t, "") }

// memberWith is member with the secret of a file, unless that is empty.
func memberWith(t *testing.T, secret string) *Member {
	t.Helper()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	log, metrics, table := slog.New(slog.DiscardHandler), prometheus.NewRegistry(), route.NewTable()
	f, err := folder.Open(durable.OS(), t.TempDir())
	must(err)
	t.Cleanup(func() { f.Close() })
	links, err := Open(Config{
		Folder: f, Table: table, Level: directory.Level, Peer: []string{"127.0.0.1:0"}, Gossip: []string{"127.0.0.1:0"}, Shards: 2, SecretFile: secret,
		Lookup: net.DefaultResolver.LookupNetIP, Outbound: Outbound, Logger: log, Metrics: metrics,
	})
	must(err)
	t.Cleanup(links.Close)
	must(links.Enter(t.Context()))
	segments, err := seglog.Open(seglog.Config{Dir: f.Path("log"), FS: f.FS, SegmentSize: 1 << 20})
	must(err)
	t.Cleanup(func() { segments.Close() })
	var n *Member
	host, err := replica.New(replica.Config{Node: f.ID, Log: segments, Transport: links.Raft(), Led: func(l replica.Leadership) { n.Led(l) }})
	must(err)
	state, err := directory.OpenState(directory.Config{Path: f.Path("directory.db"), FS: f.FS})
	must(err)
	must(host.Add(covey.DirectoryShard, state, f.Founders()))
	dir, err := directory.New(directory.ServiceConfig{State: state, Proposer: Patient(host, table)})
	must(err)
	links.SetDirectory(dir)
	must(f.FS.MkdirAll(f.Path("shards"), 0o700))
	replicas := NewReplicas(ReplicasConfig{
		Folder: f, Log: segments, Host: host, Logger: log, Changed: func(covey.ShardID, covey.AccountID, covey.MailboxID) {},
	})
	must(replicas.Open())
	stopped := make(chan struct{})
	n = NewMember(MemberConfig{
		Folder: f, Links: links, Host: host, Replicas: replicas, Directory: dir, State: state, Table: table, Quota: quota.New(quota.Config{}),
		Load: func() membership.Load { return membership.Load{} }, Stopped: stopped, LeaderChanged: func(replica.Leadership) {},
		Logger: log, Metrics: metrics,
	})
	n.Answer()
	ctx, end := context.WithCancel(context.Background())
	go func() {
		defer close(stopped)
		if err := host.Run(ctx); err != nil {
			t.Errorf("the engine stopped: %v", err)
		}
	}()
	t.Cleanup(func() {
		n.Stop()
		end()
		<-stopped
	})
	must(n.Elect(t.Context()))
	must(n.Found(t.Context()))
	return n
}

var waitFor = servertest.WaitFor
