package main

import (
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

// sources maps the directory of a package to its declarations.
type sources map[string]string

func loadSources(t *testing.T, packages sources) api {
	t.Helper()
	tree := fstest.MapFS{
		"go.mod":     {Data: []byte("module m\ngo 1.26\nrequire lib v0.0.0\nreplace lib => ./lib\n")},
		"lib/go.mod": {Data: []byte("module lib\ngo 1.26\n")},
	}
	for dir, declarations := range packages {
		tree[dir+"/p.go"] = &fstest.MapFile{Data: []byte("package p; " + declarations)}
	}
	dir := t.TempDir()
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	loaded, err := load(dir)
	if err != nil {
		t.Fatal(err)
	}
	return loaded
}

func TestIncompatibleChanges(t *testing.T) {
	const (
		plain   = "type T struct{ A int }; func (T) M() {}"
		user    = `import a "m/a"; func F(a.T) {}`
		library = `import x "lib"; type T = x.T`
		alias   = `import x "m/internal/x"; type T = x.`
	)
	exposing := func(dir, declarations string) sources {
		return sources{"a": `import x "m/` + dir + `"; func F() []*x.T { return nil }`, dir: declarations}
	}
	const (
		from, to = "internal/ical", "internal/calendar/ical"
		indirect = "type T struct{ I interface{ M(map[int]V) } }; type V int; func (V) M(G[U]) {}; type G[X any] int; "
	)
	for _, c := range []struct {
		name              string
		released, current sources
		want              string // empty if compatible
	}{
		{"addition", sources{"a": ""}, sources{"a": plain, "b": ""}, ""},
		{"internal package removed", sources{"a": "", "a/internal": plain}, sources{"a": ""}, ""},
		{"internal package moved", sources{"a": `import "m/internal/p"; func F(p.T) {}`, "internal/p": plain}, sources{"a": `import "m/internal/x/p"; func F(p.T) {}`, "internal/x/p": plain}, "F: changed"},
		{"listed move", exposing(from, plain), exposing(to, plain), ""},
		{"field lost in a move", exposing(from, plain), exposing(to, "type T struct{}; func (T) M() {}"), "calendar/ical.T.A: removed"},
		{"method lost in a move", exposing(from, plain), exposing(to, "type T struct{ A int }"), "T.M: removed"},
		{"indirect member lost in a move", exposing(from, indirect+"type U struct{ B int }"), exposing(to, indirect+"type U struct{}"), "U.B: removed"},
		{"unreachable names lost in a move", exposing(from, "type T struct{ u U }; type U int; func G() {}"), exposing(to, "type T struct{}"), ""},
		{"package removed", sources{"a": "", "b": ""}, sources{"a": ""}, "m/b: package removed"},
		{"interface method", sources{"a": "type I interface{}"}, sources{"a": "type I interface{ M() }"}, "I.M: added"},
		{"not comparable", sources{"a": "type T struct{}"}, sources{"a": "type T struct{ f func() }"}, "comparable"},
		{"new level", sources{"directory": "const Level, FormatVersion = 1, 1"}, sources{"directory": "const Level, FormatVersion = 2, 2"}, ""},
		{"other constant", sources{"directory": "const LevelKeys = 1"}, sources{"directory": "const LevelKeys = 2"}, "value changed"},
		{"moved and renamed", sources{"a": plain, "b": user}, sources{"a": alias + "U", "b": user, "internal/x": strings.ReplaceAll(plain, "T", "U")}, "T: changed"},
		{"changed in a library", sources{"a": library, "lib": plain}, sources{"a": library, "lib": "type T struct{}"}, "T.A: removed"},
		{"changed behind a released alias", sources{"a": alias + "T", "internal/x": plain}, sources{"a": alias + "T", "internal/x": "type T struct{}"}, "T.A: removed"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			changes := incompatibleChanges(loadSources(t, c.released), loadSources(t, c.current), map[string]string{from: to})
			got := strings.Join(changes, "\n")
			unexpected := c.want == "" && got != ""
			if unexpected || !strings.Contains(got, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
