package main

import (
	"go/types"
	"strings"
)

// moved maps the released path of an internal package to its current one. No other module can name the
// types of such a package, so only their members have to stay compatible. Empty it after a release.
var moved = map[string]string{}

func currentPath(path string, moved map[string]string) string {
	for from, to := range moved {
		if module, ok := strings.CutSuffix(path, "/"+from); ok {
			return module + "/" + to
		}
	}
	return path
}

func isInternal(path string) bool {
	return strings.Contains(path+"/", "/internal/")
}

// exposed returns what other modules can use: the importable packages, and the internal types that these
// lead to. It reduces each internal package to those types, in place, and gives it its current path.
func (a api) exposed(moved map[string]string) api {
	result := make(api)
	reached := make(typeSet)
	for path, pkg := range a {
		if isInternal(path) {
			continue
		}
		result[path] = pkg
		for _, name := range pkg.Scope().Names() {
			reached.addExported(pkg.Scope().Lookup(name))
		}
	}
	for path, pkg := range a {
		if !isInternal(path) {
			continue
		}
		scope := pkg.Scope()
		*pkg = *types.NewPackage(currentPath(path, moved), pkg.Name())
		for _, name := range scope.Names() {
			obj, ok := scope.Lookup(name).(*types.TypeName)
			if ok && reached[obj] {
				pkg.Scope().Insert(obj)
				result[pkg.Path()] = pkg
			}
		}
	}
	return result
}

// A typeSet holds named types, with those that their exported members mention.
type typeSet map[*types.TypeName]bool

func (s typeSet) addExported(obj types.Object) {
	if obj.Exported() {
		s.add(obj.Type())
	}
}

func (s typeSet) add(t types.Type) {
	switch t := types.Unalias(t).(type) {
	case *types.Named:
		s.addNamed(t)
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				s.add(field.Type())
			}
		}
	case *types.Interface:
		for method := range t.Methods() {
			s.addExported(method)
		}
	case *types.Signature:
		s.add(t.Params())
		s.add(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			s.add(v.Type())
		}
	case *types.Map:
		s.add(t.Key())
		s.add(t.Elem())
	case interface{ Elem() types.Type }:
		s.add(t.Elem())
	}
}

func (s typeSet) addNamed(t *types.Named) {
	for arg := range t.TypeArgs().Types() {
		s.add(arg)
	}
	if s[t.Obj()] {
		return
	}
	s[t.Obj()] = true
	s.add(t.Origin().Underlying())
	for method := range t.Origin().Methods() {
		s.addExported(method)
	}
}
