package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"go/build"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

type outcome string

const (
	caught   outcome = "caught"
	hung     outcome = "hung"
	survived outcome = "survived"
)

// A runner compiles the tests of each package once, and runs them once per mutant.
type runner struct {
	tmp      string
	mutants  []mutant
	binaries map[string]string // by package directory; empty if the package has no tests
}

// try runs tests with m switched on until one fails.
func (r *runner) try(m mutant) (outcome, error) {
	for _, dir := range append([]string{filepath.Dir(m.file)}, strings.Fields(*also)...) {
		if err := r.prepare(dir); err != nil {
			return "", err
		}
		out, err := r.test(dir, m.name)
		_, failed := errors.AsType[*exec.ExitError](err)
		switch {
		case bytes.Contains(out, []byte("panic: test timed out")):
			return hung, nil
		case failed:
			return caught, nil
		case err != nil:
			return "", err
		}
	}
	return survived, nil
}

// prepare compiles the tests in dir, and checks that they pass with every mutant switched off.
func (r *runner) prepare(dir string) error {
	if _, done := r.binaries[dir]; done {
		return nil
	}
	overlay, err := r.writeOverlay(dir)
	if err != nil {
		return err
	}
	binary := filepath.Join(r.tmp, fmt.Sprintf("%d.test", len(r.binaries)))
	out, err := exec.Command("go", "test", "-c", "-vet=off", "-overlay", overlay, "-o", binary, "./"+dir).CombinedOutput()
	if err != nil {
		return fmt.Errorf("compile %s: %w\n%s", dir, err, out)
	}
	if bytes.Contains(out, []byte("[no test files]")) {
		binary = ""
	}
	r.binaries[dir] = binary
	out, err = r.test(dir, "")
	if err != nil {
		return fmt.Errorf("the tests of %s fail without a mutant: %w\n%s", dir, err, out)
	}
	return nil
}

func (r *runner) test(dir, mutantName string) ([]byte, error) {
	if r.binaries[dir] == "" {
		return nil, nil
	}
	cmd := exec.Command(r.binaries[dir], "-test.failfast", "-test.timeout", timeout.String(), "-test.run", *tests)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "MUTANT="+mutantName)
	cmd.WaitDelay = *timeout
	return cmd.CombinedOutput()
}

// writeOverlay returns the -overlay file for the tests in dir. Other packages are mutated only
// with -also, so that they normally come from the build cache.
func (r *runner) writeOverlay(dir string) (string, error) {
	byFile := make(map[string][]mutant)
	for _, m := range r.mutants {
		if *also != "" || filepath.Dir(m.file) == dir {
			byFile[m.file] = append(byFile[m.file], m)
		}
	}
	sources := make(map[string]string)
	for file, mutants := range byFile {
		src, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		pkg, err := build.ImportDir(filepath.Dir(file), 0)
		if err != nil {
			return "", err
		}
		sources[file] = instrument(string(src), mutants)
		sources[filepath.Join(pkg.Dir, "activemutant.go")] = fmt.Sprintf(switchSource, pkg.Name)
	}
	replace := make(map[string]string)
	for file, src := range sources {
		path := filepath.Join(r.tmp, fmt.Sprintf("%d.go", len(replace)))
		if err := os.WriteFile(path, []byte(src), 0o600); err != nil {
			return "", err
		}
		replace[file] = path
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	path := filepath.Join(r.tmp, "overlay.json")
	return path, os.WriteFile(path, overlay, 0o600)
}
