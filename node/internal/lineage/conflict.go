package lineage

// A Conflict is a node whose history differs from this node's.
type Conflict struct{}
