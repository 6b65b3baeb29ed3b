package servertest

import (
	"testing"

	"go.uber.org/goleak"
)

// VerifyTestMain runs the tests of a package that starts nodes, and fails if they leak a goroutine.
// It ignores memberlist's probe, which can outlive Shutdown by a few seconds while it waits for a
// stopped node.
func VerifyTestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"))
}
