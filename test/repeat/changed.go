package main

import (
	"bytes"
	"fmt"
	"go/ast"
	"go/parser"
	"go/scanner"
	"go/token"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// A testFunc is one version of a test function.
type testFunc struct {
	dir, name string
	tokens    string // the source without comments and layout
}

// changedTests returns the sorted names of the tests in the working tree that the commit does not have
// in the same form, by directory.
func changedTests(root, commit string) (map[string][]string, error) {
	// Without renames, a moved file is listed under both of its names.
	diff := func(filter string) ([]string, error) {
		return testFiles(root, "diff", "-z", "--name-only", "--no-renames", "--diff-filter="+filter, commit, "--")
	}
	oldFiles, err := diff("DMT")
	if err != nil {
		return nil, err
	}
	newFiles, err := diff("AMT")
	if err != nil {
		return nil, err
	}
	untracked, err := testFiles(root, "ls-files", "-z", "--others", "--exclude-standard")
	if err != nil {
		return nil, err
	}
	before, err := testsIn(oldFiles, func(file string) ([]byte, error) { return git(root, "show", commit+":"+file) })
	if err != nil {
		return nil, err
	}
	after, err := testsIn(append(newFiles, untracked...), func(file string) ([]byte, error) {
		return os.ReadFile(filepath.Join(root, file))
	})
	if err != nil {
		return nil, err
	}
	changed := make(map[string][]string)
	for test := range after {
		if !before[test] && !slices.Contains(changed[test.dir], test.name) {
			changed[test.dir] = append(changed[test.dir], test.name)
		}
	}
	for _, names := range changed {
		slices.Sort(names)
	}
	return changed, nil
}

// testFiles returns the test files among the paths that a Git command prints.
func testFiles(root string, args ...string) ([]string, error) {
	out, err := git(root, args...)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(strings.Split(string(out), "\x00"), func(file string) bool {
		return !strings.HasSuffix(file, "_test.go") || strings.Contains("/"+file, "/testdata/")
	}), nil
}

func git(root string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("git", args...)
	cmd.Dir = root
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("git %s: %w: %s", args[0], err, bytes.TrimSpace(stderr.Bytes()))
	}
	return out, nil
}

// testName matches the functions that go test runs, and TestMain. Of a fuzz target, it runs the seeds.
var testName = regexp.MustCompile(`^(Test|Fuzz)(\P{Ll}|$)`)

func testsIn(files []string, read func(file string) ([]byte, error)) (map[testFunc]bool, error) {
	tests := make(map[testFunc]bool)
	for _, file := range files {
		src, err := read(file)
		if err != nil {
			return nil, err
		}
		positions := token.NewFileSet()
		parsed, err := parser.ParseFile(positions, file, src, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		for _, decl := range parsed.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || fn.Recv != nil || fn.Name.Name == "TestMain" || !testName.MatchString(fn.Name.Name) {
				continue
			}
			text := src[positions.Position(fn.Pos()).Offset:positions.Position(fn.End()).Offset]
			tests[testFunc{path.Dir(file), fn.Name.Name, tokensOf(text)}] = true
		}
	}
	return tests, nil
}

// tokensOf returns the tokens of Go source, without the commas and semicolons that come and go with
// line breaks.
func tokensOf(src []byte) string {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(src)), src, nil, 0)
	var tokens strings.Builder
	for {
		_, kind, literal := s.Scan()
		switch kind {
		case token.EOF:
			return tokens.String()
		case token.COMMA, token.SEMICOLON:
		default:
			fmt.Fprintf(&tokens, "%s%q", kind, literal)
		}
	}
}
