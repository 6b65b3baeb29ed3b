package model

import (
	"log/slog"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
	"github.com/covey-mail/covey/outbound/sign"
)

// shards is the number of shards. With three nodes and one replica, each node then has one.
const shards = 3

// aliasDomain has no addresses of its own. It can be an alias for another domain.
const aliasDomain = "d.test"

// The remote addresses. All other addresses in remoteDomain accept mail too.
const (
	remoteDomain  = "far.test"
	remoteAccepts = "ok@" + remoteDomain
	remoteRejects = "gone@" + remoteDomain
	remoteDefers  = "slow@" + remoteDomain
)

// dkimKey is shared by all domains of all runs, because generating a key costs more than a run.
var dkimKey = sync.OnceValues(func() ([]byte, error) {
	key, err := sign.NewKey()
	if err != nil {
		return nil, err
	}
	return sign.FormatKey(key)
})

// chooseCluster is "cluster NODES REPLICAS". Without it as the first step, there is a single node.
func (w *world) chooseCluster(args []string) bool {
	nodes, _ := strconv.Atoi(args[0])
	replicas, _ := strconv.Atoi(args[1])
	if w.cluster != nil || nodes < 1 || replicas < 1 {
		return false
	}
	w.startCluster(nodes, replicas)
	return true
}

func (w *world) startCluster(nodes, replicas int) {
	dir, err := os.MkdirTemp("", "model")
	w.must(err)
	w.t.Cleanup(func() { w.must(os.RemoveAll(dir)) })
	w.dir, w.replicas = dir, replicas

	w.remote = mxstub.New(w.t, mxstub.Config{Name: "mx." + remoteDomain})
	w.remote.Script(w.remoteReply)
	at := w.remote.Listen("127.0.0.1:0")
	dns := dnsstub.Start(w.t, time.Hour)
	dns.Set(remoteDomain, "MX", "10 mx."+remoteDomain+".")
	if w.provider != nil {
		w.remote.Script(w.provider.mxReply)
		dns.Set(firstDomain, "MX", "10 mx."+remoteDomain+".")
		dns.Set(secondDomain, "MX", "10 mx."+remoteDomain+".")
	}
	dns.Set("mx."+remoteDomain, "A", at.Addr().String())

	w.cluster = nodetest.New(w.t, nodetest.Options{Shards: shards, Replicas: replicas, Configure: func(cfg *node.Config) {
		cfg.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}, Unsigned: true, DANE: "off"}
		cfg.Listen.ManageSieve = []string{servertest.Address(w.t)}
		cfg.Listen.HTTP = []string{servertest.Address(w.t)}
		cfg.Listen.POP3, cfg.Listen.LMTP, cfg.Listen.Metrics = nil, nil, nil
		if w.provider != nil {
			cfg.Listen.Console = []string{servertest.Address(w.t)}
			cfg.Inbound.Trusted = []string{} // for a trusted client, a pending domain is external
		}
		cfg.Limits.Memory = 1 << 30
		cfg.Logger = nil
		if w.Log != nil {
			cfg.Logger = slog.New(slog.NewTextHandler(w.Log, nil))
		}
	}})
	for range nodes {
		w.cluster.Node().Start()
	}
	w.cluster.Settle()
	if w.provider != nil {
		call(w, ops.ClusterSet, admin.Settings{WebmailURL: new("https://mail.provider.test")}) // for invitations
		return
	}
	key, err := dkimKey()
	w.must(err)
	for _, domain := range []string{"a.test", "b.test", "c.test", aliasDomain} {
		call(w, ops.DomainAdd, admin.Name{Name: domain})
		call(w, ops.KeyImport, admin.KeyRequest{Domain: domain, Selector: "model", PEM: string(key)})
	}
	call(w, ops.DomainColleagues, admin.ColleaguesRequest{Domain: colleaguesDomain, Colleagues: true})
	w.syncDirectory()
}

// remoteBehavior returns the remote address that an address currently behaves like.
func (w *world) remoteBehavior(addr string) string {
	if like := w.deferral.Load(); addr == remoteDefers && like != nil {
		return *like
	}
	return addr
}

func (w *world) remoteReply(line string) mxstub.Step {
	if strings.HasPrefix(line, "RCPT") {
		switch w.remoteBehavior(inBrackets(line)) {
		case remoteRejects:
			return mxstub.Step{Reply: "550 5.1.1 No such user"}
		case remoteDefers:
			return mxstub.Step{Reply: "450 4.2.2 Mailbox full"}
		}
	}
	return mxstub.Step{}
}

// inBrackets returns the address in the argument of MAIL or RCPT.
func inBrackets(arg string) string {
	_, arg, _ = strings.Cut(arg, "<")
	arg, _, _ = strings.Cut(arg, ">")
	return arg
}

// stopNode is "stop PERSON". It stops the node that leads the person's shard.
func (w *world) stopNode(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil || len(w.running()) < 3 {
		return false
	}
	all := w.front().Status().Shards
	for _, n := range w.running() {
		if n.Name() == all[p.shard].Leader {
			w.stopped = n
		}
	}
	if w.stopped == nil {
		w.t.Fatalf("shard %d has no leader", p.shard)
	}
	for _, s := range all[1:] {
		if w.replicas == 1 && s.Leader == w.stopped.Name() {
			w.downShards = append(w.downShards, s.ID)
		}
	}
	w.stopped.Stop()
	if !w.degraded() {
		w.cluster.Settle()
	}
	return true
}

// startNode is "start".
func (w *world) startNode([]string) bool {
	if w.stopped == nil {
		return false
	}
	w.stopped.Start()
	w.cluster.Settle()
	w.stopped, w.downShards, w.waiting = nil, nil, nil
	for _, p := range w.people {
		p.admitWaiting()
	}
	return true
}

// restartNode is "restart PERSON".
func (w *world) restartNode(args []string) bool {
	if len(w.cluster.Nodes()) > 1 {
		return w.stopNode(args) && w.startNode(nil)
	}
	w.stopped = w.front()
	w.stopped.Stop()
	return w.startNode(nil)
}

// moveAccount is "move PERSON". It moves the account to the next shard.
func (w *world) moveAccount(args []string) bool {
	p := w.activePerson(args[0])
	if p == nil {
		return false
	}
	p.shard = p.shard%covey.ShardID(shards) + 1
	call(w, ops.UserMove, admin.MoveRequest{Address: p.address, Shard: p.shard})
	return true
}

// syncDirectory waits until all nodes know the last change, which is the case when they have its
// entry in the audit log. A shard's leader routes mail by its own replica of the directory.
func (w *world) syncDirectory() {
	up := w.running()
	if len(up) == 1 {
		return
	}
	w.must(poll(func() bool {
		newest := make(map[string]bool)
		for _, n := range up {
			page, err := callNode(w, n, ops.AuditList, admin.AuditRequest{Limit: 1})
			if err != nil || len(page.Entries) == 0 {
				return false
			}
			e := page.Entries[0]
			newest[strconv.FormatUint(e.ID, 10)+e.Outcome] = true
		}
		return len(newest) == 1
	}))
}

// compact is "compact plain|erase". It changes nothing that people can see, now or after an undelete.
// While a node is down, the command must say so, and still run on the others.
func (w *world) compact(args []string) bool {
	command := []string{"compact", "--data", w.front().Config.Node.Data}
	if args[0] == "erase" {
		command = append(command, "--erase")
	}
	_, err := w.Command(w.t.Context(), command...)
	switch {
	case w.stopped == nil && err != nil:
		w.t.Fatalf("covey compact: %v", err)
	case w.stopped != nil && (err == nil || !strings.Contains(err.Error(), w.stopped.Name())):
		w.failf(validWorks, "covey compact did not name the node that is down: %v", err)
	}
	return true
}
