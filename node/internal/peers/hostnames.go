package peers

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/cluster"
)

// hostnames caches the nodes' host names for display. A name stays cached while its node is down.
// Names and Remember let the cache be saved across restarts.
type hostnames struct {
	mu     sync.Mutex // guards byNode
	byNode map[covey.NodeID]string

	refreshing sync.Mutex        // guards refresher
	refresher  cluster.Refresher // for Names, which is called periodically
}

// A Named is a node and its host name.
type Named struct {
	Node covey.NodeID `json:"node"`
	Name string       `json:"name"`
}

// Names returns the members whose host names are known, ordered by ID.
func (c *Client) Names(ctx context.Context) (list []Named) {
	c.names.refreshing.Lock()
	defer c.names.refreshing.Unlock()
	names := c.refreshHostnames(ctx, &c.names.refresher)
	for _, m := range c.cfg.Directory.Nodes() {
		if name := names[m.ID]; name != "" {
			list = append(list, Named{m.ID, name})
		}
	}
	slices.SortFunc(list, func(a, b Named) int { return cmp.Compare(a.Node, b.Node) })
	return list
}

// Remember restores the host names that were saved from Names before a restart.
func (c *Client) Remember(list []Named) {
	for _, n := range list {
		c.names.set(n.Node, n.Name)
	}
}

// maxHostname limits the length of a name reported by another node, in bytes.
const maxHostname = covey.MaxDomain

// serveHostname exchanges host names with another node.
func (c *Client) serveHostname(_ context.Context, from covey.NodeID, name []byte) ([]byte, error) {
	if len(name) > 0 && len(name) <= maxHostname {
		c.names.set(from, string(name))
	}
	return []byte(c.cfg.Hostname), nil
}

// serveHostnames returns the cached names.
func (c *Client) serveHostnames(context.Context, covey.NodeID, []byte) ([]byte, error) {
	return json.Marshal(c.Cached())
}

// learnDeadNames asks the live members for the names of dead ones that this node has never met,
// such as the one that it is to replace.
func (c *Client) learnDeadNames(ctx context.Context) {
	known := c.Cached()
	unnamed := slices.DeleteFunc(slices.Clone(c.cfg.Directory.Nodes()), func(m directory.Node) bool { return known[m.ID] != "" })
	if len(unnamed) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	new(cluster.Refresher).Refresh(c.cfg.Links, func(id covey.NodeID) bool {
		names, err := Fetch[map[covey.NodeID]string](ctx, c, id, cluster.MethodHostnames)
		if err != nil {
			return false
		}
		for _, m := range unnamed {
			if name := names[m.ID]; name != "" && len(name) <= maxHostname {
				c.names.set(m.ID, name)
			}
		}
		return true
	})
}

// Hostnames queries the live members for their host names and returns all cached names. Older
// versions do not support the request.
func (c *Client) Hostnames(ctx context.Context) map[covey.NodeID]string {
	return c.refreshHostnames(ctx, new(cluster.Refresher))
}

func (c *Client) refreshHostnames(ctx context.Context, r *cluster.Refresher) map[covey.NodeID]string {
	queryCtx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	r.Refresh(c.cfg.Links, func(id covey.NodeID) bool {
		b, err := c.cfg.Links.Call(queryCtx, id, cluster.MethodHostname, []byte(c.cfg.Hostname))
		if err == nil && len(b) <= maxHostname {
			c.names.set(id, string(b))
		}
		return err == nil
	})
	c.names.set(c.cfg.Self, c.cfg.Hostname)
	c.learnDeadNames(ctx)
	return c.Cached()
}

func (h *hostnames) set(id covey.NodeID, name string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.byNode == nil {
		h.byNode = make(map[covey.NodeID]string)
	}
	h.byNode[id] = name
}

// Cached returns the cached host names, and queries no other node.
func (c *Client) Cached() map[covey.NodeID]string {
	c.names.mu.Lock()
	defer c.names.mu.Unlock()
	return maps.Clone(c.names.byNode)
}

// Member finds a cluster member by its ID, an ID prefix, its host name or the first label of its
// host name.
func (c *Client) Member(ctx context.Context, name string) (directory.Node, error) {
	return c.PreferredMember(ctx, name, func(covey.NodeID) bool { return true })
}

// PreferredMember is like Member, but of several nodes that share the host name, it considers only
// the preferred ones, if there are any.
func (c *Client) PreferredMember(ctx context.Context, name string, preferred func(covey.NodeID) bool) (directory.Node, error) {
	var matches []directory.Node
	if id, err := covey.ParseNodeID(name); err == nil {
		if m, ok := c.cfg.Directory.Node(id); ok && m.State != directory.Removed {
			matches = append(matches, m)
		}
	} else if name != "" {
		names := c.Hostnames(ctx)
		for _, m := range c.cfg.Directory.Nodes() {
			if matchesNode(m.ID, names[m.ID], name) {
				matches = append(matches, m)
			}
		}
		rest := slices.DeleteFunc(slices.Clone(matches), func(m directory.Node) bool { return !preferred(m.ID) })
		if len(rest) > 0 && !slices.ContainsFunc(matches, func(m directory.Node) bool { return names[m.ID] != names[rest[0].ID] }) {
			matches = rest
		}
	}
	switch len(matches) {
	case 0:
		return directory.Node{}, covey.Errorf(covey.NotFound, "unknown node %s: see `covey node list`", name)
	case 1:
		return matches[0], nil
	}
	var ids []string
	for _, m := range matches {
		ids = append(ids, m.ID.String())
	}
	return directory.Node{}, covey.Errorf(covey.Invalid, "%s matches several nodes (%s): specify one of them by its ID", name, strings.Join(ids, ", "))
}

// matchesNode reports whether name refers to the node with this ID and host name.
func matchesNode(id covey.NodeID, hostname, name string) bool {
	first, _, _ := strings.Cut(hostname, ".")
	return strings.HasPrefix(id.String(), strings.ToLower(name)) || strings.EqualFold(name, hostname) || strings.EqualFold(name, first)
}

// Hostname returns a node's host name, or "" if it is unknown. It queries no other node.
func (c *Client) Hostname(id covey.NodeID) string {
	if id == c.cfg.Self {
		return c.cfg.Hostname
	}
	return c.Cached()[id]
}

// CachedHostnames returns the host names of this node and of the members whose names are known. Unlike
// Names, it queries no other node.
func (c *Client) CachedHostnames() []string {
	list, names := []string{c.cfg.Hostname}, c.Cached()
	for _, m := range c.cfg.Directory.Nodes() {
		if name := names[m.ID]; name != "" && m.ID != c.cfg.Self {
			list = append(list, name)
		}
	}
	return list
}
