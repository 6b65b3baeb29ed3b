package covey_test

import (
	"go/ast"
	"go/types"
	"maps"
	"path/filepath"
	"strings"
	"testing"
)

func TestBackgroundWorkIsListed(t *testing.T) {
	t.Parallel()
	allowed := map[string]int{ // goroutines that each function of package node starts
		"startJobs": 1,
		// Raft and membership.
		"run": 1, "watchMembership": 1,
		// Listeners.
		"keepSocket": 1, "openListeners": 1, "serve": 2, "serveHTTP": 1, "startServers": 1, "newWebmail": 1,
		// These wait for their goroutines.
		"runOutbound": 1, "runQueue": 1, "shutdown": 7, "openConnections": 1,
	}
	left := maps.Clone(allowed)
	eachFunc(t, func(path string, fn *ast.FuncDecl) {
		if filepath.Dir(path) != "node" {
			return
		}
		for node := range ast.Preorder(fn) {
			_, isGo := node.(*ast.GoStmt)
			call, isCall := node.(*ast.CallExpr)
			callsGo := isCall && strings.HasSuffix(types.ExprString(call.Fun), ".Go")
			if isGo || callsGo {
				left[fn.Name.Name]--
			}
		}
	})
	for name, n := range left {
		if n != 0 {
			t.Errorf("node: %s starts %d goroutines, want %d: background work belongs in node/jobs.go", name, allowed[name]-n, allowed[name])
		}
	}
}
