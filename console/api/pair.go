package api

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

func (s *Server) addPair() {
	handle(s, route{pattern: "GET /cluster/pair", id: "get_pair", summary: "Show the roles in a pair, and the progress of their latest change", needs: admin.SwitchStatus}, s.getPair)
	handle(s, route{pattern: "POST /cluster/pair", id: "form_pair", summary: "Convert a cluster of two nodes into a pair; finished when the standby is in sync", needs: admin.ClusterPair}, s.formPair)
	handle(s, route{pattern: "POST /cluster/switch", id: "switch_pair", summary: "Make a node the main node of the pair, or reverse an unfinished switch", needs: admin.ClusterSwitch}, s.switchPair)

	paths := s.huma.OpenAPI().Paths
	documentAccepted(paths[basePath+"/cluster/pair"].Post, paths[basePath+"/cluster/switch"].Post)
}

type pair struct {
	Paired          bool     `json:"paired" doc:"False if the cluster is not a pair. The other fields are then empty."`
	Main            string   `json:"main,omitempty" doc:"The ID of the node that is, or is becoming, the main node."`
	MainHostname    string   `json:"main_hostname,omitempty"`
	Standby         string   `json:"standby,omitempty"`
	StandbyHostname string   `json:"standby_hostname,omitempty"`
	Done            bool     `json:"done" doc:"All shards have moved to the main node."`
	InSync          bool     `json:"in_sync" doc:"The standby has all acknowledged mail. False until done."`
	ShardsLeft      []uint32 `json:"shards_left" doc:"The shards that are still being moved or copied."`
	Waiting         string   `json:"waiting,omitempty" doc:"What they are waiting for."`
}

func pairOf(roles admin.Switch) pair {
	return pair{
		Paired: roles.Main != "", Main: roles.Main, MainHostname: roles.MainHostname, Standby: roles.Standby, StandbyHostname: roles.StandbyHostname,
		Done: roles.Done, InSync: roles.InSync, ShardsLeft: shardNumbers(roles.Shards), Waiting: roles.Waiting,
	}
}

func (s *Server) getPair(ctx context.Context, _ *noInput) (*response[pair], error) {
	roles, err := call(ctx, s, ops.SwitchStatus, admin.Empty{})
	if errors.Is(err, covey.Denied) { // not a pair; admit has checked the caller's role
		err = nil
	}
	return respond(pairOf(roles), err)
}

// A pairRequest must name the main node. With the defaults of the command line, a retry could switch
// back, and a load balancer would choose the main node of a new pair.
type pairRequest struct {
	Main string `json:"main" minLength:"1" maxLength:"255" doc:"The ID or host name of the node that is to be the main node. Nothing changes if it is already."`
}

type pairResponse struct {
	Status int
	Body   pair
}

func (s *Server) formPair(ctx context.Context, in *struct{ Body pairRequest }) (*pairResponse, error) {
	roles, err := call(ctx, s, ops.ClusterPair, admin.SwitchRequest(in.Body))
	return &pairResponse{progressStatus(roles.InSync), pairOf(roles)}, err
}

func (s *Server) switchPair(ctx context.Context, in *struct{ Body pairRequest }) (*pairResponse, error) {
	roles, err := call(ctx, s, ops.ClusterSwitch, admin.SwitchRequest(in.Body))
	return &pairResponse{progressStatus(roles.Done), pairOf(roles)}, err
}
