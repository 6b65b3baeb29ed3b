package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
)

// An api is the packages of a module, including internal ones but not commands, by import path.
type api map[string]*types.Package

// A listedPackage is part of the output of go list.
type listedPackage struct {
	ImportPath, Name, Dir string
	GoFiles               []string
	ImportMap             map[string]string
	DepOnly               bool
}

func (p *listedPackage) library() bool {
	return !p.DepOnly && p.Name != "main" && len(p.GoFiles) > 0
}

// load returns the API of the module in dir. It type-checks only declarations, which takes seconds
// whatever the state of the build cache.
func load(dir string) (api, error) {
	cmd := exec.Command("go", "list", "-C", dir, "-deps", "-json=ImportPath,Name,Dir,GoFiles,ImportMap,DepOnly", "./...")
	cmd.Env = append(cmd.Environ(), "GOOS=linux", "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the packages in %s: %w", dir, err)
	}
	libraries := make(api)
	c := checker{fset: token.NewFileSet(), checked: make(map[string]*types.Package)}
	decoder := json.NewDecoder(bytes.NewReader(out))
	for decoder.More() { // dependencies come first
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("list the packages in %s: %w", dir, err)
		}
		pkg, err := c.check(&p)
		if err != nil {
			return nil, err
		}
		c.checked[p.ImportPath] = pkg
		if p.library() {
			libraries[p.ImportPath] = pkg
		}
	}
	if len(libraries) == 0 {
		return nil, fmt.Errorf("no packages in %s", dir)
	}
	return libraries, nil
}

type checker struct {
	fset    *token.FileSet
	checked map[string]*types.Package
}

func (c checker) check(p *listedPackage) (*types.Package, error) {
	if p.ImportPath == "unsafe" {
		return types.Unsafe, nil
	}
	var files []*ast.File
	for _, name := range p.GoFiles {
		file, err := parser.ParseFile(c.fset, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		files = append(files, file)
	}
	config := types.Config{IgnoreFuncBodies: true, Importer: importer{c.checked, p.ImportMap}}
	return config.Check(p.ImportPath, c.fset, files, nil)
}

type importer struct {
	checked  map[string]*types.Package
	vendored map[string]string
}

func (i importer) Import(path string) (*types.Package, error) {
	return i.checked[cmp.Or(i.vendored[path], path)], nil
}
