package model

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/nodetest"
)

// A world is a cluster, the remote servers around it, and the model of both.
type world struct {
	Runner
	t       testing.TB
	outcome outcome
	hold    time.Duration // how far ahead messages are scheduled

	cluster    *nodetest.Cluster
	replicas   int
	clients    map[*nodetest.Node]*admin.Client
	turn       int             // selects the node that receives the requests of a step
	stopped    *nodetest.Node  // nil if all nodes run
	downShards []covey.ShardID // those whose only replica is on the stopped node
	dir        string          // for backups and Maildirs
	remote     *mxstub.Server
	deferral   atomic.Pointer[string] // the address that remoteDefers behaves like; nil while it defers

	people        []*person
	aliases       map[string]*alias
	staffLists    map[string]*staffList // by domain
	aliasOf       string                // the domain that aliasDomain stands for, if any
	usedAddresses []string              // of all accounts and aliases, past and present
	shares        map[[2]*person]bool
	failedLogins  int
	usesDAV       bool // until then, the checks skip events and contacts
	usesMeetings  bool
	meetings      map[string]*meeting

	messages    map[string]*message
	remoteMail  map[string]mailbox
	obligations []obligation
	farewells   bool     // a reply for someone who has left may arrive at any time
	deferred    []func() // each routes a copy that remoteDefers has deferred, once it stops deferring
	scheduled   []scheduled
	waiting     []func() // each routes a message that may wait for a shard, by the state after every step
	stranded    map[stranding]bool
	restriction

	provider *provider // nil if the run is about people

	backups map[string]backup
	imports map[string]int // the number of copies in each Maildir
}

func newWorld(r Runner, attempt int) *world {
	return &world{
		Runner: r, hold: time.Duration(attempt*attempt+1) * time.Second,
		clients: make(map[*nodetest.Node]*admin.Client), aliases: make(map[string]*alias), shares: make(map[[2]*person]bool),
		staffLists: make(map[string]*staffList),
		meetings:   make(map[string]*meeting),
		messages:   make(map[string]*message), remoteMail: make(map[string]mailbox), stranded: make(map[stranding]bool),
		backups: make(map[string]backup), imports: make(map[string]int),
	}
}

// failf ends the run with a failed check.
func (w *world) failf(c check, format string, args ...any) {
	w.outcome.failed, w.outcome.details = c, fmt.Sprintf(format, args...)
	w.outcome.symptom = format
	for _, arg := range args {
		if it, ok := arg.(item); ok {
			w.outcome.symptom += it.String()
		}
	}
	runtime.Goexit()
}

// must ends the run as inconclusive if there is an error.
func (w *world) must(err error) {
	if err != nil {
		w.t.Fatal(err)
	}
}

// front returns the node that receives the requests of the current step.
func (w *world) front() *nodetest.Node {
	up := w.running()
	return up[w.turn%len(up)]
}

func (w *world) running() []*nodetest.Node {
	return slices.DeleteFunc(w.cluster.Nodes(), func(n *nodetest.Node) bool { return !n.Running() })
}

func (w *world) degraded() bool { return len(w.downShards) > 0 }

// callNode runs an admin operation on a node.
func callNode[Req, Resp any](w *world, n *nodetest.Node, op ops.Op[Req, Resp], req Req) (Resp, error) {
	if w.clients[n] == nil {
		w.clients[n] = admin.NewClient(n.Config.Node.Data)
		w.t.Cleanup(w.clients[n].Close)
	}
	return op.Call(w.t.Context(), w.clients[n], req)
}

// try runs an admin operation. It reports false if the operation was rejected with one of the given
// kinds of error. Any other rejection fails the run.
func try[Req, Resp any](w *world, op ops.Op[Req, Resp], req Req, acceptable ...covey.Kind) (Resp, bool) {
	var resp Resp
	var err error
	_ = poll(func() bool { // Unavailable means that nothing was done; err has the last one
		resp, err = callNode(w, w.front(), op, req)
		return !errors.Is(err, covey.Unavailable) || w.degraded()
	})
	switch kind := covey.KindOf(err); {
	case err == nil, slices.Contains(acceptable, kind):
	case slices.Contains([]covey.Kind{covey.NotFound, covey.Exists, covey.Invalid, covey.Denied}, kind):
		w.failf(validWorks, "%s: %v", op, err)
	default:
		w.t.Fatalf("%s: %v", op, err)
	}
	return resp, err == nil
}

// call runs an admin operation that must succeed.
func call[Req, Resp any](w *world, op ops.Op[Req, Resp], req Req) Resp {
	resp, _ := try(w, op, req)
	return resp
}

// covey runs a command line that must succeed. The exit status does not tell a temporary error from
// a permanent one, so only a failure in every attempt counts.
func (w *world) covey(args ...string) string {
	out, err := w.Command(w.t.Context(), append(args, "--data", w.front().Config.Node.Data)...)
	if err != nil {
		w.t.Fatalf("covey %s: %v", strings.Join(args, " "), err)
	}
	return out
}

var errTimeout = errors.New("timed out")

// poll waits until cond returns true. It backs off, because many runs share the machine.
func poll(cond func() bool) error {
	deadline := time.Now().Add(servertest.Timeout)
	for delay := 2 * time.Millisecond; !cond(); delay = min(2*delay, 100*time.Millisecond) {
		if time.Now().After(deadline) {
			return errTimeout
		}
		<-time.After(delay)
	}
	return nil
}
