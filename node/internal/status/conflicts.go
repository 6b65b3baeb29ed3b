package status

import (
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/internal/lineage"
)

// addConflictStatus reports the nodes whose history differs from this node's, before all other problems.
func (s *Service) addConflictStatus(status *admin.Status) {
	checker := s.cfg.Links.Lineage()
	for i, conflict := range checker.Conflicts() {
		f := admin.Finding{Check: "replicas", Code: admin.CodeHistoryConflict, Status: admin.FindingProblem}
		name := s.cfg.Peers.Hostname(conflict.Node)
		if name == "" || name == s.cfg.Hostname {
			name = conflict.Node.String()
		}
		f.Message, f.Fix = checker.Explain(conflict, name)
		status.Warnings = slices.Insert(status.Warnings, i, f)
		status.Problems = slices.Insert(status.Problems, i, f.Line())
	}
}

// inConflict reports whether addConflictStatus has advice about a node, which replaces the usual
// advice to start it.
func (s *Service) inConflict(id covey.NodeID) bool {
	return slices.ContainsFunc(s.cfg.Links.Lineage().Conflicts(), func(c lineage.Conflict) bool { return c.Node == id })
}
