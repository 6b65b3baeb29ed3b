package covey_test

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// contextValues has the number of uses of context.WithValue in each package. The numbers may only fall.
var contextValues = map[string]int{
	"console":                   1,
	"directory":                 2,
	"httpd":                     4,
	"internal/calendar/meeting": 1,
	"internal/dryrun":           1,
	"internal/job":              2,
	"internal/memory":           1,
	"internal/notice":           1,
	"internal/textedit":         1,
	"logon":                     1,
	"mailbox":                   1,
	"node/admin":                1,
	"node/control":              1,
	"node/internal/routes":      1,
	"node/internal/sendlimit":   1,
	"transfer":                  3,
	"webmail":                   1,
}

func TestNoNewContextValues(t *testing.T) {
	t.Parallel()
	found := make(map[string]int)
	eachFunc(t, func(path string, fn *ast.FuncDecl) {
		for n := range ast.Preorder(fn) {
			sel, ok := n.(*ast.SelectorExpr)
			if ok && sel.Sel.Name == "WithValue" && types.ExprString(sel.X) == "context" {
				found[filepath.Dir(path)]++
			}
		}
	})
	if diff := cmp.Diff(contextValues, found); diff != "" {
		t.Errorf("pass a new value as an argument, or lower contextValues if you have removed one (-listed +found):\n%s", diff)
	}
}
