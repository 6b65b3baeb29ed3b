package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// A module is a linked Go module, or the standard library.
type module struct {
	title  string
	source string // the URL of its source code, which the Mozilla Public License requires us to give
	root   string
	own    bool            // Covey itself
	dirs   map[string]bool // the directories that contribute to the programs and their parents, relative to root
}

// listedPackage and listedModule are parts of the output of go list.
type listedPackage struct {
	Dir, Root  string
	EmbedFiles []string
	Module     *listedModule // nil in the standard library
}

type listedModule struct {
	Path, Version, Dir string
	Main               bool
	Replace            *listedModule
}

// linkedModules returns the modules that the programs link on any released platform, sorted by title.
func linkedModules(dir string, programs []string) ([]*module, error) {
	modules := make(map[string]*module)
	for _, arch := range []string{"amd64", "arm64"} {
		packages, err := listPackages(dir, arch, programs)
		if err != nil {
			return nil, err
		}
		for _, p := range packages {
			m := moduleOf(p)
			if modules[m.title] == nil {
				modules[m.title] = m
			}
			if err := modules[m.title].add(p); err != nil {
				return nil, err
			}
		}
	}
	byTitle := func(a, b *module) int { return strings.Compare(a.title, b.title) }
	return slices.SortedFunc(maps.Values(modules), byTitle), nil
}

func listPackages(dir, arch string, programs []string) ([]listedPackage, error) {
	args := append([]string{"list", "-deps", "-json=Dir,Root,EmbedFiles,Module"}, programs...)
	cmd := exec.Command("go", args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "GOOS=linux", "GOARCH="+arch, "CGO_ENABLED=0")
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages []listedPackage
	decoder := json.NewDecoder(bytes.NewReader(out))
	for decoder.More() {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

func moduleOf(p listedPackage) *module {
	dirs := make(map[string]bool)
	m := p.Module
	if m == nil {
		return &module{title: "Go standard library and runtime", source: "https://go.dev/dl/", root: p.Root, dirs: dirs}
	}
	if m.Main {
		return &module{title: "Third-party files in Covey's source tree", source: "https://" + m.Path, root: m.Dir, own: true, dirs: dirs}
	}
	if m.Replace != nil && m.Replace.Version != "" {
		m = m.Replace
	}
	title := m.Path + "@" + m.Version
	return &module{title: title, source: "https://pkg.go.dev/" + title, root: m.Dir, dirs: dirs}
}

func (m *module) add(p listedPackage) error {
	dir, err := filepath.Rel(m.root, p.Dir)
	if err != nil {
		return err
	}
	m.addWithParents(dir)
	for _, file := range p.EmbedFiles {
		m.addWithParents(filepath.Join(dir, filepath.Dir(file)))
	}
	return nil
}

func (m *module) addWithParents(dir string) {
	for !m.dirs[dir] {
		m.dirs[dir] = true
		dir = filepath.Dir(dir)
	}
}
