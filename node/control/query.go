package control

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
)

// queryTimeout limits how long a status query waits for other nodes.
const queryTimeout = time.Second

// queryAll calls query concurrently for every member and for this node, and returns the nodes for
// which it failed.
func (s *Server) queryAll(query func(covey.NodeID) error) []admin.SilentNode {
	members := s.cfg.Directory.Nodes()
	if !slices.ContainsFunc(members, func(m directory.Node) bool { return m.ID == s.cfg.Folder.ID }) {
		members = append(members, directory.Node{ID: s.cfg.Folder.ID}) // a removed node still has its own records
	}
	silent := []admin.SilentNode{}
	var mu sync.Mutex // guards silent
	var wg sync.WaitGroup
	for _, m := range members {
		wg.Go(func() {
			if err := query(m.ID); err != nil {
				mu.Lock()
				defer mu.Unlock()
				silent = append(silent, admin.SilentNode{Node: m.ID.String(), Version: m.Version, Reason: err.Error()})
			}
		})
	}
	wg.Wait()
	return silent
}

// callJSON sends a JSON request to another node and decodes the JSON response.
func (s *Server) callJSON(ctx context.Context, node covey.NodeID, method peer.Method, request, response any) error {
	req, err := json.Marshal(request)
	if err != nil {
		return err
	}
	b, err := s.cfg.Links.Call(ctx, node, method, req)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, response)
}
