package admin

// CompareContents is like Compare, but compares digests of what the replicas have stored. It reads
// every database, and has no time limit.
const CompareContents = "compare.contents" // Empty → []Comparison

// The values of ComparedReplica.State.
const (
	ContentsOK          = "ok"
	ContentsDiffer      = "differs"
	ContentsNotCompared = "not compared"
	ContentsOnlyReplica = "only replica"
)
