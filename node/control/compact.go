package control

// compressionAdvice suggests compression to the operator of an upgraded cluster. That it is off is
// not a problem with the cluster.
func (s *Server) compressionAdvice() string {
	if !s.cfg.Directory.CompressionUndecided() {
		return ""
	}
	return "Compression is off; to save disk space, run `covey cluster set --compression on` (older releases cannot read the result)"
}
