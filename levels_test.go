package covey_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"strings"
	"testing"
)

// levelKeepers lists the files that deal with levels as numbers, and why.
var levelKeepers = map[string]string{
	"directory/level.go":               "publishes the numbers",
	"directory/cluster.go":             "rejects a node that is below the cluster level",
	"directory/settings.go":            "stores the cluster level",
	"directory/members.go":             "computes the level that all members support",
	"directory/finalize.go":            "rejects a level that a member does not support",
	"node/internal/upgrade/upgrade.go": "raises the cluster level",
	"node/cluster/lag.go":              "explains that a lagging node needs an upgrade",
	"node/internal/status/level.go":    "finds the nodes that hold the cluster back",
	"account/account.go":               "has RequireLevel, which is released",
}

func TestLevelsAreRequiredByFeature(t *testing.T) {
	used := make(map[string]bool)
	eachGoFile(t, func(path string) {
		if strings.HasSuffix(path, "_test.go") {
			return
		}
		files := token.NewFileSet()
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for n := range ast.Preorder(file) {
			named := namesLevel(file.Name.Name, n)
			if !named && !comparesLevel(n) {
				continue
			}
			used[path] = true
			// Even a keeper has no reason to single out one level.
			if levelKeepers[path] == "" || named && path != "directory/level.go" {
				t.Errorf("%s uses a level as a number: call On or Require of a feature in internal/feature", files.Position(n.Pos()))
			}
		}
	})
	for path := range levelKeepers {
		if !used[path] {
			t.Errorf("remove %s from levelKeepers", path)
		}
	}
}

// namesLevel reports whether n, in package pkg, is a constant such as directory.LevelPeople.
func namesLevel(pkg string, n ast.Node) bool {
	isConstant := func(name string) bool { return strings.HasPrefix(name, "Level") && name != "Level" }
	switch n := n.(type) {
	case *ast.Ident:
		return pkg == "directory" && isConstant(n.Name)
	case *ast.SelectorExpr:
		from, ok := n.X.(*ast.Ident)
		return ok && (from.Name == "directory" || from.Name == "feature") && isConstant(n.Sel.Name)
	}
	return false
}

// comparesLevel reports whether n orders a level, as in dir.Level() < 24. Tests for equality are left
// alone, because they ask whether a level is known.
func comparesLevel(n ast.Node) bool {
	e, ok := n.(*ast.BinaryExpr)
	if !ok {
		return false
	}
	switch e.Op {
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		return (isLevel(e.X) || isLevel(e.Y)) && !isLogLevel(e.Y)
	}
	return false
}

func isLevel(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.CallExpr:
		return isLevel(e.Fun)
	case *ast.SelectorExpr:
		stored := strings.HasSuffix(types.ExprString(e), "meta.level") // in the directory's state machine
		return stored || e.Sel.Name == "Level" || e.Sel.Name == "ClusterLevel"
	}
	return false
}

func isLogLevel(e ast.Expr) bool { return strings.HasPrefix(types.ExprString(e), "slog.") }
