// Mutate measures how many random one-line bugs the tests of some packages catch.
//
//	go run ./test/mutate [flags] DIRECTORY|FILE...
//
// Run it from the root of the module. The source files are not modified.
package main

import (
	"errors"
	"flag"
	"fmt"
	"go/build"
	"log"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

var (
	count   = flag.Int("n", 100, "number of mutants to draw")
	seed    = flag.Uint64("seed", 1, "seed of the draw")
	only    = flag.String("only", "", "of the mutants drawn, run those whose name matches this `regexp`")
	also    = flag.String("also", "", "`directories`, separated by spaces, whose tests run if a mutant survives its own package")
	tests   = flag.String("run", "", "run only the tests that match this `regexp`")
	timeout = flag.Duration("timeout", 30*time.Second, "time after which a test binary counts as hung")
)

func main() {
	log.SetFlags(0)
	flag.Parse()
	if err := run(flag.Args()); err != nil {
		log.Fatal(err)
	}
}

func run(paths []string) error {
	wanted, err := regexp.Compile(*only)
	if err != nil {
		return err
	}
	all, err := mutantsIn(paths)
	if err != nil {
		return err
	}
	drawn := slices.DeleteFunc(draw(all, *count, *seed), func(m mutant) bool { return !wanted.MatchString(m.name) })
	if len(drawn) == 0 {
		return errors.New("no mutants; usage: mutate [flags] DIRECTORY|FILE")
	}
	tmp, err := os.MkdirTemp("", "mut")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tmp)

	r := runner{tmp: tmp, mutants: drawn, binaries: make(map[string]string)}
	totals := make(map[outcome]int)
	for _, m := range drawn {
		result, err := r.try(m)
		if err != nil {
			return err
		}
		totals[result]++
		fmt.Printf("%-8s %s  %.80s\n", result, m.name, strings.Join(strings.Fields(m.source), " "))
	}
	fmt.Printf("seed %d, %d of %d mutants: %d caught, %d hung, %d survived\n",
		*seed, len(drawn), len(all), totals[caught], totals[hung], totals[survived])
	return nil
}

// mutantsIn returns the mutants of the given files and package directories.
func mutantsIn(paths []string) ([]mutant, error) {
	var files []string
	for _, path := range paths {
		if strings.HasSuffix(path, ".go") {
			files = append(files, filepath.Clean(path))
			continue
		}
		pkg, err := build.ImportDir(path, 0)
		if err != nil {
			return nil, err
		}
		for _, name := range pkg.GoFiles {
			files = append(files, filepath.Join(path, name))
		}
	}
	slices.Sort(files)
	var all []mutant
	for _, file := range slices.Compact(files) {
		src, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		found, err := findMutants(file, string(src))
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	return all, nil
}

// draw picks up to n mutants at random and keeps their order.
func draw(all []mutant, n int, seed uint64) []mutant {
	var drawn []mutant
	for i, rank := range rand.New(rand.NewPCG(seed, 0)).Perm(len(all)) {
		if rank < n {
			drawn = append(drawn, all[i])
		}
	}
	return drawn
}
