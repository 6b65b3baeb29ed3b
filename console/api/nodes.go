package api

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addNodes() {
	handle(s, route{pattern: "GET /nodes", id: "list_nodes", summary: "List nodes", needs: admin.NodeStatus}, s.listNodes)
	handle(s, route{pattern: "GET /nodes/{node}", id: "get_node", summary: "Show a node", needs: admin.NodeStatus}, s.getNode)
	handle(s, route{pattern: "DELETE /nodes/{node}", id: "delete_node", summary: "Drain a node and remove it; repeat until done", needs: admin.NodeRemove}, s.deleteNode)
	handle(s, route{pattern: "POST /nodes/{node}/drain", id: "drain_node", summary: "Move all replicas off a node; repeat to see the progress", needs: admin.NodeDrain}, s.drainNode)
	handle(s, route{pattern: "DELETE /nodes/{node}/drain", id: "undrain_node", summary: "Let a node hold replicas again", needs: admin.NodeDrain}, s.undrainNode)
	handle(s, route{pattern: "POST /nodes/{node}/replace", id: "replace_node", summary: "Move a node's replicas to another node and remove it; repeat until done", needs: admin.NodeReplace}, s.replaceNode)

	paths := s.huma.OpenAPI().Paths
	const path = basePath + "/nodes/{node}"
	documentAccepted(paths[path].Delete, paths[path+"/drain"].Post, paths[path+"/replace"].Post)
}

// progressStatus returns the status for an operation that continues in the background.
func progressStatus(finished bool) int {
	if finished {
		return http.StatusOK
	}
	return http.StatusAccepted
}

// documentAccepted adds the 202 of progressStatus, because huma documents only one status for success.
func documentAccepted(operations ...*huma.Operation) {
	for _, op := range operations {
		op.Responses["202"] = &huma.Response{Description: "Not done yet", Content: op.Responses["200"].Content}
	}
}

type node struct {
	ID            string    `json:"id"`
	Hostname      string    `json:"hostname"`
	PeerAddress   string    `json:"peer_address"`
	Zone          string    `json:"zone,omitempty"`
	Version       string    `json:"version"`
	Level         uint32    `json:"level" doc:"The highest cluster level that its version supports."`
	HoldsBack     bool      `json:"holds_back" doc:"Another node supports a higher level, so this one has yet to be upgraded."`
	State         string    `json:"state" doc:"alive, dead, left, refused, removed or unknown."`
	StateSince    time.Time `json:"state_since,omitzero"`
	Draining      bool      `json:"draining"`
	Leads         int       `json:"leads" doc:"The number of shards that it leads."`
	Replicas      int       `json:"replicas"`
	DiskFreeBytes int64     `json:"disk_free_bytes"`
	DiskFull      bool      `json:"disk_full"`
	LogBytes      int64     `json:"log_bytes"`
	Connections   int64     `json:"connections"`

	Disk *diskUsage `json:"disk,omitempty" doc:"Omitted if the node did not respond or runs an older release."`
}

type diskUsage struct {
	Mail          int64    `json:"mail_bytes" doc:"The messages in the node's replicas, before compression."`
	MailOnDisk    int64    `json:"mail_on_disk_bytes" doc:"The write-ahead log after compression, without dead space."`
	Dead          int64    `json:"dead_bytes" doc:"The part of the log that compaction could free."`
	Retained      int64    `json:"retained_bytes" doc:"The part of mail_bytes that was deleted and can still be recovered."`
	Databases     int64    `json:"database_bytes"`
	HistoryDays   int      `json:"history_days" doc:"The days that the growth is based on, or 0 if there are too few."`
	Growth        int64    `json:"growth_bytes_per_day"`
	DaysUntilFull *float64 `json:"days_until_full,omitempty" doc:"Omitted unless the disk is filling or full."`
}

func nodeOf(p admin.Peer) node {
	return node{
		ID: p.Node, Hostname: p.Hostname, PeerAddress: p.Address, Zone: p.Zone, Version: p.Version, State: p.State, StateSince: p.Since,
		Draining: p.Role == "draining", Leads: p.Leads, Replicas: p.Replicas, DiskFreeBytes: p.DiskFree, DiskFull: p.DiskFull,
		LogBytes: p.LogBytes, Connections: p.Connections, Disk: (*diskUsage)(p.Disk), Level: p.Level, HoldsBack: p.HoldsBack,
	}
}

func (s *Server) status(ctx context.Context) (admin.Status, error) {
	return call(ctx, s, ops.NodeStatus, admin.Empty{})
}

func (s *Server) listNodes(ctx context.Context, in *Paging) (*response[page[node]], error) {
	status, err := s.status(ctx)
	if err != nil {
		return nil, err
	}
	return pageOf(convert(status.Peers, nodeOf), *in, func(n node) string { return n.ID })
}

type nodePath struct {
	Node string `path:"node" maxLength:"255" doc:"A node's ID or host name."`
}

func (s *Server) getNode(ctx context.Context, in *nodePath) (*response[node], error) {
	status, err := s.status(ctx)
	if err != nil {
		return nil, err
	}
	matches := slices.DeleteFunc(status.Peers, func(p admin.Peer) bool {
		return !strings.EqualFold(p.Node, in.Node) && !strings.EqualFold(p.Hostname, in.Node)
	})
	switch len(matches) {
	case 0:
		return nil, covey.Errorf(covey.NotFound, "unknown node %q", in.Node)
	case 1:
		return respond(nodeOf(matches[0]), nil)
	}
	return nil, fail(covey.Invalid, "several nodes have this host name: specify one of them by its ID")
}

type nodeProgress struct {
	Done       bool     `json:"done"`
	ShardsLeft []uint32 `json:"shards_left" doc:"The shards that still depend on the node."`
	Waiting    string   `json:"waiting,omitempty" doc:"What the operation is waiting for."`
	Warning    string   `json:"warning,omitempty"`
}

type progressResponse struct {
	Status int
	Body   nodeProgress
}

func shardNumbers(list []covey.ShardID) []uint32 {
	return convert(list, func(id covey.ShardID) uint32 { return uint32(id) })
}

func (s *Server) moveReplicas(ctx context.Context, op ops.Op[admin.NodeRequest, admin.NodeMove], req admin.NodeRequest) (*progressResponse, error) {
	m, err := call(ctx, s, op, req)
	return &progressResponse{progressStatus(m.Done), nodeProgress{Done: m.Done, ShardsLeft: shardNumbers(m.Shards), Waiting: m.Waiting, Warning: m.Warning}}, err
}

func (s *Server) drainNode(ctx context.Context, in *nodePath) (*progressResponse, error) {
	return s.moveReplicas(ctx, ops.NodeDrain, admin.NodeRequest{Node: in.Node})
}

func (s *Server) undrainNode(ctx context.Context, in *nodePath) (*noContent, error) {
	return do(ctx, s, ops.NodeDrain, admin.NodeRequest{Node: in.Node, Undo: true})
}

// deleteNode has no equivalent of --accept-loss. Discarding mail is left to the command line, which
// first lists the accounts that would lose it.
func (s *Server) deleteNode(ctx context.Context, in *nodePath) (*progressResponse, error) {
	return s.moveReplicas(ctx, ops.NodeRemove, admin.NodeRequest{Node: in.Node})
}

type replacement struct {
	By string `json:"by" minLength:"1" maxLength:"255" doc:"The ID or host name of the node that receives the replicas."`
}

type replaceNodeInput struct {
	Node string `path:"node" maxLength:"255" doc:"A node's ID or host name."`
	Body replacement
}

func (s *Server) replaceNode(ctx context.Context, in *replaceNodeInput) (*progressResponse, error) {
	return s.moveReplicas(ctx, ops.NodeReplace, admin.NodeRequest{Node: in.Node, By: in.Body.By})
}
