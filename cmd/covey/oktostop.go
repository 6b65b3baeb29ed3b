package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	core "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/cmd/covey/internal/quorum"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/control"
)

type nodeOKToStopCmd struct {
	dataFlags
	Nodes       []string      `arg:"" optional:"" name:"node" help:"Host names, IDs or ID prefixes of the nodes that are to stop together (default: any one node)."`
	Wait        node.Duration `help:"Keep checking for up to this long, such as 5m, until the nodes can stop." placeholder:"DURATION"`
	URL         string        `name:"url" help:"Read the status from a metrics listener, such as http://mail1:9925, instead of the local node. That node may run an older version. If the name has several addresses, any ready node is used." placeholder:"URL"`
	MaxMembers  int           `help:"Also fail if the cluster has more than N members, before you scale it down to N." placeholder:"N"`
	MembersOnly bool          `help:"Check only --max-members."`
	IfExists    bool          `help:"Succeed if the host name in --url does not resolve, because the cluster has not been created yet."`
}

// Validate is called by kong to check the command line.
func (c *nodeOKToStopCmd) Validate() error {
	switch {
	case c.Wait < 0 || c.MaxMembers < 0:
		return errors.New("--wait and --max-members must not be negative")
	case c.MembersOnly && (c.MaxMembers == 0 || len(c.Nodes) > 0):
		return errors.New("--members-only requires --max-members, and takes no node names")
	case c.IfExists && c.URL == "":
		return errors.New("--if-exists requires --url")
	case c.URL != "":
		_, err := statusURL(c.URL)
		return err
	}
	return nil
}

// sampleInterval is the time between two readings of the status. Leaders notice a silent follower
// within this time.
const sampleInterval = 2 * time.Second

// A stopVerdict is the result of covey node ok-to-stop.
type stopVerdict struct {
	OK      bool            `json:"ok"`
	Members int             `json:"members"`
	Reasons []string        `json:"reasons"`
	Outages []quorum.Outage `json:"outages"`

	final bool // waiting would not change it
}

// Run checks the cluster until the nodes can stop, or the time is up.
func (c *nodeOKToStopCmd) Run(ctx context.Context, io stdio) error {
	if c.IfExists && !hostExists(ctx, c.URL) {
		return c.print(io, stopVerdict{OK: true, Reasons: []string{}, Outages: []quorum.Outage{}})
	}
	deadline := time.Now().Add(time.Duration(c.Wait))
	var earlier *admin.Status
	var shown string
	for {
		status, err := c.status(ctx)
		expired := !time.Now().Before(deadline)
		var reason string
		if err != nil {
			if expired {
				return err
			}
			earlier = nil
			reason = err.Error()
		} else {
			v, err := c.judge(quorum.View{Status: status, Earlier: earlier})
			if err != nil {
				return err
			}
			// One sample cannot show that a busy follower keeps up, so a refusal takes two.
			if v.OK || v.final || expired && earlier != nil {
				return c.print(io, v)
			}
			if earlier != nil {
				reason = v.Reasons[0]
			}
			earlier = &status
		}
		if reason != "" && reason != shown {
			shown = reason
			fmt.Fprintln(io.err, "waiting:", oneLine(reason))
		}
		if !ctxtime.Sleep(ctx, sampleInterval) {
			return ctx.Err()
		}
	}
}

func (c *nodeOKToStopCmd) status(ctx context.Context) (s admin.Status, err error) {
	if c.URL != "" {
		s, err = fetchStatus(ctx, c.URL)
	} else {
		flags := c.dataFlags
		if c.Wait > 0 {
			flags = flags.withoutWaiting()
		}
		s, err = call(ctx, flags, ops.NodeStatus, admin.Empty{})
	}
	if err == nil && s.Reason == control.ErrRemoved.Error() {
		err = fmt.Errorf("node %s was removed from the cluster, and does not know its state: query another node", admin.NodeLabel(s.Node, s.Hostname))
	}
	return s, err
}

func (c *nodeOKToStopCmd) judge(view quorum.View) (stopVerdict, error) {
	s := view.Status
	v := stopVerdict{Members: len(s.Peers), Reasons: []string{}, Outages: []quorum.Outage{}}
	if c.MaxMembers > 0 && v.Members > c.MaxMembers {
		reason := fmt.Sprintf("the cluster has %d members, more than %d: first remove the others with `covey node remove`", v.Members, c.MaxMembers)
		v.Reasons = append(v.Reasons, reason)
		v.final = !hasNamesakes(s)
		return v, nil
	}
	if c.MembersOnly {
		v.OK = true
		return v, nil
	}
	var stopping []string
	for _, name := range c.Nodes {
		ids, err := quorum.Find(s, name)
		if err != nil {
			return v, err
		}
		stopping = append(stopping, ids...)
	}
	slices.Sort(stopping)
	v.Outages = view.Outages(slices.Compact(stopping))
	v.OK = len(v.Outages) == 0
	if note := explainUnverified(s); note != "" {
		v.Reasons = append(v.Reasons, note)
	}
	for _, o := range v.Outages {
		v.Reasons = append(v.Reasons, explainOutage(s, o))
	}
	return v, nil
}

// hasNamesakes reports whether two members have the same address, as they do while one replaces the other.
func hasNamesakes(s admin.Status) bool {
	seen := make(map[string]bool)
	for _, p := range s.Peers {
		if seen[p.Address] {
			return true
		}
		seen[p.Address] = true
	}
	return false
}

func explainUnverified(s admin.Status) string {
	var ids []core.ShardID
	for _, sh := range s.Shards {
		if !quorum.Verified(sh) {
			ids = append(ids, sh.ID)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return "no leader responds for " + describeShards(ids)
}

func explainOutage(s admin.Status, o quorum.Outage) string {
	text := fmt.Sprintf("without %s, %s would have no quorum", describeNodes(s, o.Without), describeShards(o.Shards))
	if o.Shards[0] == core.DirectoryShard {
		text += ", which stops all accounts"
	}
	for _, id := range o.Missing {
		text += "; " + describeNodes(s, []string{id}) + " " + explainMissing(s, id)
	}
	for _, r := range s.Repairs {
		if r.State != admin.RepairDone && slices.Contains(o.Shards, r.Shard) {
			text += fmt.Sprintf("; the repair of %s on %s has not finished", describeShards([]core.ShardID{r.Shard}), describeNodes(s, []string{r.Node}))
		}
	}
	if slices.ContainsFunc(s.Peers, func(p admin.Peer) bool { return p.Main && slices.Contains(o.Without, p.Node) }) {
		text += "; in a pair only the standby can stop: name it, after `covey cluster switch` if need be"
	}
	return text
}

// explainMissing says why a node's replicas do not count, worded to follow its name.
func explainMissing(s admin.Status, id string) string {
	i := slices.IndexFunc(s.Peers, func(p admin.Peer) bool { return p.Node == id })
	if i < 0 {
		return "has been removed"
	}
	switch p := s.Peers[i]; {
	case p.State == "left":
		return "has stopped"
	case p.State == "dead", p.State == "refused":
		return "is " + p.State
	case p.Unresponsive:
		return "is not responding"
	case p.NotReady != "", id == s.Node && !s.Ready:
		return "is not ready"
	case p.DiskFull:
		return "has a full disk"
	}
	return "is not up to date"
}

// describeShards formats an ascending list of shards that is not empty.
func describeShards(ids []core.ShardID) string {
	switch {
	case ids[0] != core.DirectoryShard:
		return cluster.ShardList(ids)
	case len(ids) == 1:
		return "the directory"
	}
	return "the directory and " + cluster.ShardList(ids[1:])
}

func describeNodes(s admin.Status, ids []string) string {
	var labels []string
	for _, id := range ids {
		hostname := ""
		for _, p := range s.Peers {
			if p.Node == id {
				hostname = p.Hostname
			}
		}
		labels = append(labels, admin.NodeLabel(id, hostname))
	}
	return strings.Join(labels, ", ")
}

func (c *nodeOKToStopCmd) print(io stdio, v stopVerdict) (err error) {
	switch {
	case c.JSON:
		err = io.json(v)
	case !v.OK: // the error has the reasons
	case v.Members == 0:
		fmt.Fprintln(io.out, "there is no cluster to check: the host name in --url does not resolve")
	case c.MembersOnly:
		fmt.Fprintln(io.out, "the cluster has", plural(v.Members, "member"))
	case len(c.Nodes) == 0:
		fmt.Fprintln(io.out, "ok to stop any one node")
	default:
		fmt.Fprintln(io.out, "ok to stop", strings.Join(c.Nodes, ", "))
	}
	if err != nil || v.OK {
		return err
	}
	text := "not ok to stop:"
	for _, reason := range v.Reasons {
		text += "\n  " + oneLine(reason)
	}
	return errors.New(text)
}
