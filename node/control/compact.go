package control

import "context"

// RunCompactions runs this node's part of covey compact until ctx is canceled.
func (s *Server) RunCompactions(ctx context.Context) { s.compaction.Run(ctx) }

// compressionAdvice suggests compression to the operator of an upgraded cluster. That it is off is
// not a problem with the cluster.
func (s *Server) compressionAdvice() string {
	if !s.cfg.Directory.CompressionUndecided() {
		return ""
	}
	return "Compression is off; to save disk space, run `covey cluster set --compression on` (older releases cannot read the result)"
}
