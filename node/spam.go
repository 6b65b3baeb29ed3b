package node

import (
	"context"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/inbound/spam"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/node/cluster"
)

// newSpamFilter creates the built-in spam filter. It must run before the shards are opened, because
// they report changes to it.
func (n *Node) newSpamFilter() {
	e := &n.engine
	e.spam = spam.New(spam.Config{
		Directory: e.directory, Shards: e.shards, Mailboxes: e.mailboxes, Supported: n.verdicts, Logger: n.cfg.Logger,
		Replicas: func(id covey.ShardID) []covey.NodeID {
			return slices.DeleteFunc(slices.Clone(e.directory.Voters(id)), func(v covey.NodeID) bool { return v == n.dataDir.ID || n.links.KnownDead(v) })
		},
		Call: func(ctx context.Context, to covey.NodeID, request []byte) ([]byte, error) {
			return n.links.Call(ctx, to, cluster.MethodLessons, request)
		},
		Protects: func() bool { return feature.SpamAutolearn.On(e.directory.Level()) },
		Autolearn: func() bool {
			on, _ := e.directory.SpamAutolearn()
			return on
		},
		Led: n.ledShards, Correspondents: n.addCorrespondents, Replaced: n.cfg.Inbound.Rspamd != "",
		Announces: n.links.Quiet,
		Announce: func() {
			for _, m := range e.directory.Nodes() {
				if m.ID != n.dataDir.ID {
					n.links.Post(m.ID, cluster.KindLessons)
				}
			}
		},
	})
}

// addCorrespondents implements spam.Config.Correspondents. As for sent mail, only external addresses count.
func (n *Node) addCorrespondents(ctx context.Context, id covey.AccountID, to []covey.Address) error {
	e := &n.engine
	a, err := e.directory.ByID(ctx, id)
	if err != nil {
		return err
	}
	to = slices.DeleteFunc(to, func(a covey.Address) bool { return !e.directory.DomainCreated(a.Domain).IsZero() })
	return e.junk.AddCorrespondents(ctx, e.mailboxes.Account(a.ID, a.Shard, 0), to)
}

// startSpamFilter connects the built-in filter, which learns unless rspamd replaces it.
func (n *Node) startSpamFilter() {
	f := n.engine.spam
	n.metrics.MustRegister(f.Collectors()...)
	n.links.Handle(cluster.MethodLessons, f.Serve)
	n.links.HandlePost(cluster.KindLessons, func(covey.NodeID, []byte) { f.Announced() })
	if n.cfg.Inbound.Rspamd != "" {
		return
	}
	n.engine.mailboxes.OnAct(f.Observe)
}
