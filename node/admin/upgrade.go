package admin

// ClusterFinalize finalizes an upgrade, after which the previous version cannot be installed again.
const ClusterFinalize = "cluster.finalize" // Empty → Finalized

// An Upgrade is an upgrade that has begun and is not finalized.
type Upgrade struct {
	Level       uint32   `json:"level"`        // the cluster level after finalization
	ManualNodes []string `json:"manual_nodes"` // the nodes that make it wait for ClusterFinalize; they may have been removed since
	Waiting     bool     `json:"waiting"`      // all nodes are upgraded, and only ClusterFinalize is missing
}

// Finalized is the result of ClusterFinalize. The levels are equal if there was nothing to finalize.
type Finalized struct {
	Level         uint32 `json:"cluster_level"`
	PreviousLevel uint32 `json:"previous_level"`
}
