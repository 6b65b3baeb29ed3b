// Repeat finds flaky tests before CI does. It runs each test that was added or changed since a commit
// many times, while it keeps the CPUs busy.
//
//	go run ./test/repeat -since COMMIT [flags] [DIRECTORY...] [-- flags of the tests]
//
// Run it from the root of the repository. Uncommitted changes count. A directory includes those below it.
// Only the text of a test function is compared, so a test does not count if only its helpers, its
// comments or its layout have changed, or if it has moved to another file of its package.
//
// Long tests and scenarios run in full. Tests that need more, such as Docker, are reported as skipped.
// The exit status is 1 if a test has failed or did not finish.
package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"
)

type options struct {
	root      string // of the repository
	since     string
	dirs      []string // if empty, all
	tests     *regexp.Regexp
	count     int
	load      int
	timeout   time.Duration
	quick     bool
	list      bool
	testFlags []string
}

func main() {
	log.SetFlags(0)
	opts, err := parseArgs(os.Args[1:])
	if err != nil {
		log.Fatal(err)
	}
	if err := run(opts, os.Stdout); err != nil {
		log.Fatal(err)
	}
}

func parseArgs(args []string) (options, error) {
	opts := options{root: "."}
	if i := slices.Index(args, "--"); i >= 0 {
		args, opts.testFlags = args[:i], args[i+1:]
	}
	flags := flag.NewFlagSet("repeat", flag.ExitOnError)
	flags.StringVar(&opts.since, "since", "", "repeat the tests that differ from those of this `commit`")
	flags.IntVar(&opts.count, "count", 20, "number of runs of each test")
	flags.IntVar(&opts.load, "load", runtime.NumCPU(), "number of busy loops that compete with the tests")
	flags.DurationVar(&opts.timeout, "timeout", 2*time.Hour, "limit for all runs of one package")
	flags.BoolVar(&opts.quick, "quick", false, "skip or shorten long tests and scenarios, as go test ./... does")
	flags.BoolVar(&opts.list, "list", false, "print the tests, and run nothing")
	tests := flags.String("run", "", "repeat only the tests that match this `regexp`")
	if err := flags.Parse(args); err != nil {
		return opts, err
	}
	if opts.since == "" || opts.count < 1 {
		return opts, errors.New("-since must name a commit, and -count must be at least 1")
	}
	for _, dir := range flags.Args() {
		dir = path.Clean(strings.TrimSuffix(dir, "/..."))
		if _, err := os.Stat(dir); err != nil {
			return opts, err
		}
		opts.dirs = append(opts.dirs, dir)
	}
	var err error
	opts.tests, err = regexp.Compile(*tests)
	return opts, err
}

func (o options) selects(dir, test string) bool {
	includes := func(d string) bool { return d == "." || strings.HasPrefix(dir+"/", d+"/") }
	return o.tests.MatchString(test) && (len(o.dirs) == 0 || slices.ContainsFunc(o.dirs, includes))
}

func run(opts options, out io.Writer) error {
	changed, err := changedTests(opts.root, opts.since)
	if err != nil {
		return err
	}
	var total summary
	for _, dir := range slices.Sorted(maps.Keys(changed)) {
		tests := slices.DeleteFunc(changed[dir], func(test string) bool { return !opts.selects(dir, test) })
		if len(tests) == 0 {
			continue
		}
		fmt.Fprintf(out, "%s: %s\n", dir, strings.Join(tests, " "))
		if opts.list {
			continue
		}
		b := batch{opts: opts, dir: dir, tests: tests}
		results, err := b.run()
		if err != nil {
			return err
		}
		total.add(out, b, results)
	}
	if opts.list {
		return nil
	}
	return total.print(out)
}
