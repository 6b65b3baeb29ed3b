package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/test/planted"
)

// mutantFaults is the default set of faults for the mutants subcommand. It includes the faults that
// can expose a bug, and omits those that only slow the cluster down.
const mutantFaults = "F-02,F-03,F-06,F-07,F-09,F-10,F-11,F-12,F-20,F-21,F-25,F-26,F-39,F-40"

// specificFaults has the faults for the bugs that mutantFaults cannot expose.
var specificFaults = map[string]string{
	"no-comparison":      "P-14",
	"no-fence":           "P-14",
	"forgotten-rollback": "P-14",
	"no-exclusion":       "P-18",
	"silent-stranger":    "P-22",
	"false-alarm":        "P-06",
	"late-fork":          "P-15",
	"early-fork":         "P-14",
	"no-renewal":         "P-17",
}

// mutantTimeout is how long a planted bug may go undetected.
const mutantTimeout = 10 * time.Minute

// mutants checks that the test detects deliberately planted bugs (all of them, or the named ones).
// It builds a binary for each bug, tests it until the first violation, and reports how long that
// took. The fault schedule depends only on the seed and on specificFaults.
func mutants(ctx context.Context, o options, names []string) error {
	dir, err := os.MkdirTemp("", "covey-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	var rows []string
	missed := 0
	for _, bug := range planted.Bugs() {
		if len(names) > 0 && !slices.Contains(names, bug.Name) {
			continue
		}
		fmt.Printf("\nplanted: %s, %s\n", bug.Name, bug.What)
		bin, err := planted.Build(dir, bug)
		if err != nil {
			return err
		}
		row, caught, err := runMutant(ctx, o, bug, bin)
		if err != nil {
			return err
		}
		if !caught {
			missed++
		}
		fmt.Println(row)
		rows = append(rows, row)
	}
	fmt.Printf("\n| planted bug | caught after | fault | first violation |\n|---|---|---|---|\n%s\n", strings.Join(rows, "\n"))
	if missed > 0 {
		return fmt.Errorf("%d planted bugs were not caught in %v", missed, mutantTimeout)
	}
	return nil
}

var (
	violationLine = regexp.MustCompile(`(?m)^  VIOLATION ([a-z ]+): (.*)$`)
	roundLine     = regexp.MustCompile(`(?m)^(?:round \d+,|chaos:) ([FP]-\d+)`)
)

// runMutant runs the chaos test against a binary with a planted bug. A cluster that fails to start
// also counts as caught, because any test would notice that.
func runMutant(ctx context.Context, o options, bug planted.Bug, bin string) (row string, caught bool, err error) {
	dir := filepath.Join(filepath.Dir(bin), bug.Name)
	args := []string{
		"-until-bad", "-for", mutantTimeout.String(), "-seed", fmt.Sprint(o.seed), "-hold", o.faultDuration.String(),
		"-rate", fmt.Sprint(o.rate), "-shards", fmt.Sprint(o.shards),
		"-dir", dir, "-bin", bin, "-only", cmp.Or(o.only, specificFaults[bug.Name], mutantFaults),
	}
	ctx, cancel := context.WithTimeout(ctx, mutantTimeout+5*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "/proc/self/exe", args...)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = time.Minute
	began := time.Now()
	var out strings.Builder
	cmd.Stdout = io.MultiWriter(os.Stdout, &out)
	cmd.Stderr = cmd.Stdout
	err = cmd.Run()
	took := time.Since(began).Round(time.Second)
	if err := os.RemoveAll(dir); err != nil {
		return "", false, err
	}
	if err == nil {
		return fmt.Sprintf("| %s | not caught in %v | – | – |", bug.Name, took), false, nil
	}
	if ctx.Err() != nil {
		return "", false, ctx.Err()
	}
	caughtBy, message := "startup", lastLine(out.String())
	if all := roundLine.FindAllStringSubmatch(out.String(), -1); len(all) > 0 {
		caughtBy = all[len(all)-1][1]
	}
	if m := violationLine.FindStringSubmatch(out.String()); m != nil {
		message = m[1] + ": " + m[2]
	}
	message = strings.ReplaceAll(message[:min(len(message), 120)], "|", "/")
	return fmt.Sprintf("| %s | %v | %s | %s |", bug.Name, took, caughtBy, message), true, nil
}

func lastLine(s string) string {
	s = strings.TrimSpace(s)
	return s[strings.LastIndexByte(s, '\n')+1:]
}
