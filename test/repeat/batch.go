package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"sync"
)

// A batch is the tests of one package that are repeated together.
type batch struct {
	opts  options
	dir   string
	tests []string
}

// env returns the variables that turn long tests and scenarios on or off.
func (b batch) env() []string {
	if b.opts.quick {
		return []string{"LONG_TESTS=", "COVEY_SCENARIOS="}
	}
	return []string{"LONG_TESTS=1", "COVEY_SCENARIOS=1"}
}

// args returns the arguments of the go command. With -C, they also work in a nested module.
func (b batch) args(tests ...string) []string {
	args := []string{
		"-C", b.dir, "test", "-count", strconv.Itoa(b.opts.count), "-timeout", b.opts.timeout.String(),
		"-run", "^(" + strings.Join(tests, "|") + ")$",
	}
	if b.dir == "node/nodetest" && !b.opts.quick {
		args = append(args, "-long")
	}
	return append(args, b.opts.testFlags...)
}

// command returns the shell command that repeats some of the tests, without the load.
func (b batch) command(tests ...string) string {
	words := append(b.env(), "go")
	for _, arg := range b.args(tests...) {
		if strings.ContainsAny(arg, " ^$|()*") {
			arg = "'" + arg + "'"
		}
		words = append(words, arg)
	}
	return strings.Join(words, " ")
}

// run returns an error only if go test could not be run. The failures of tests are in the results.
func (b batch) run() (*results, error) {
	var stderr bytes.Buffer
	cmd := exec.Command("go", append(b.args(b.tests...), "-json")...)
	cmd.Dir = b.opts.root
	cmd.Env = append(os.Environ(), b.env()...)
	cmd.Stderr = &stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	r, readErr := b.readUnderLoad(stdout)
	_, _ = io.Copy(io.Discard, stdout) // after an error, go test must not block on the pipe
	err = cmd.Wait()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		return nil, err
	}
	if readErr != nil {
		return nil, fmt.Errorf("read the output of go test in %s: %w", b.dir, readErr)
	}
	r.failed = err != nil
	r.output.add(stderr.String())
	return r, nil
}

// readUnderLoad collects the events of go test. It keeps the CPUs busy from the start of the first test,
// so that the compiler is not slowed down, until the last event or the timeout.
func (b batch) readUnderLoad(events io.Reader) (*results, error) {
	var loops sync.WaitGroup
	defer loops.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), b.opts.timeout)
	defer cancel()
	startLoad := sync.OnceFunc(func() {
		for range b.opts.load {
			loops.Go(func() {
				for ctx.Err() == nil {
				}
			})
		}
	})
	r := newResults(b.tests)
	for decoder := json.NewDecoder(events); decoder.More(); {
		var e event
		if err := decoder.Decode(&e); err != nil {
			return nil, err
		}
		if e.Action == "run" {
			startLoad()
		}
		r.record(e)
	}
	return r, nil
}
