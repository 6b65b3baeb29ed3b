package main

import (
	"bytes"
	_ "embed" // for go:embed
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// preamble also credits the data that modules embed without shipping its license.
//
//go:embed preamble.txt
var preamble string

var (
	licenseName = regexp.MustCompile(`(?i)^((un)?licen[cs]e|copying)([-._]|$)`)
	noticeName  = regexp.MustCompile(`^(NOTICES?|COPYRIGHT|PATENTS|AUTHORS)([-._]|$)`)
)

// A notice is a file that must accompany the programs.
type notice struct {
	path string // relative to the module's root
	text []byte
}

// generate returns the notices for programs of the module in dir. They contain no local paths or dates.
func generate(dir string, programs []string) (string, error) {
	modules, err := linkedModules(dir, programs)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	out.WriteString(preamble)
	for _, m := range modules {
		notices, err := readNotices(m)
		if err != nil {
			return "", err
		}
		if !m.own && !slices.ContainsFunc(notices, notice.licensesModule) {
			return "", fmt.Errorf("%s has no license text in %s", m.title, m.root)
		}
		if len(notices) > 0 {
			fmt.Fprintf(&out, "\n%s\n%s\nSource: %s\n", strings.Repeat("=", 80), m.title, m.source)
		}
		for _, n := range notices {
			fmt.Fprintf(&out, "\n--- %s ---\n\n%s\n", n.path, bytes.TrimRight(n.text, "\r\n"))
		}
	}
	return out.String(), nil
}

func (n notice) licensesModule() bool {
	inRoot := filepath.Dir(n.path) == "."
	return inRoot && licenseName.MatchString(n.path) && len(bytes.TrimSpace(n.text)) > 0
}

func readNotices(m *module) ([]notice, error) {
	var notices []notice
	for _, dir := range slices.Sorted(maps.Keys(m.dirs)) {
		if m.own && dir == "." { // a license here would be Covey's own
			continue
		}
		entries, err := os.ReadDir(filepath.Join(m.root, dir))
		if err != nil {
			return nil, err
		}
		for _, entry := range entries {
			if entry.IsDir() || !isNotice(entry.Name()) {
				continue
			}
			path := filepath.Join(dir, entry.Name())
			text, err := os.ReadFile(filepath.Join(m.root, path))
			if err != nil {
				return nil, err
			}
			notices = append(notices, notice{path, text})
		}
	}
	return notices, nil
}

func isNotice(name string) bool {
	if filepath.Ext(name) == ".go" {
		return false
	}
	return licenseName.MatchString(name) || noticeName.MatchString(name)
}
