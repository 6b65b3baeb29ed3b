package main

import (
	"go/types"
	"maps"
	"regexp"
	"slices"

	"golang.org/x/exp/apidiff"
)

// expectedChange matches new values of the constants that name the newest cluster level or format version.
var expectedChange = regexp.MustCompile(`(/directory\.Level|\.(Format)?Version): value changed from `)

// incompatibleChanges returns one line per change. It modifies the types of both APIs.
func incompatibleChanges(released, current api, moved map[string]string) []string {
	released = released.exposed(moved)
	lines := compare(released, current)
	if len(lines) > 0 {
		return lines
	}
	resolveAliases(released, released)
	resolveAliases(current, released)
	return compare(released, current)
}

func compare(released, current api) []string {
	var lines []string
	for path, old := range released {
		if current[path] == nil {
			lines = append(lines, path+": package removed")
			continue
		}
		for _, change := range apidiff.Changes(old, current[path]).Changes {
			line := path + "." + change.Message
			if !change.Compatible && !expectedChange.MatchString(line) {
				lines = append(lines, line)
			}
		}
	}
	slices.Sort(lines)
	return lines
}

// resolveAliases makes each type that was released only under the name of an alias look as if it were
// declared there. apidiff compares the types of other packages by path and name, so it would otherwise
// overlook changes to such a type.
func resolveAliases(a, released api) {
	for _, path := range slices.Sorted(maps.Keys(a)) {
		scope := a[path].Scope()
		for _, name := range scope.Names() {
			alias, ok := scope.Lookup(name).(*types.TypeName)
			if !ok || !alias.IsAlias() || !released.exports(alias) {
				continue
			}
			target, ok := types.Unalias(alias.Type()).(*types.Named)
			if !ok || target.Obj().Pkg() == nil || released.exports(target.Obj()) {
				continue
			}
			*target.Obj() = *types.NewTypeName(alias.Pos(), alias.Pkg(), name, target.Origin())
		}
	}
}

// exports reports whether the API has something with the package and name of obj.
func (a api) exports(obj types.Object) bool {
	pkg := a[obj.Pkg().Path()]
	return obj.Exported() && pkg != nil && pkg.Scope().Lookup(obj.Name()) != nil
}
