package model

import (
	"fmt"
	"slices"
	"strings"
)

// A step is one operation with its arguments. Its text form is the name and the arguments, separated
// by spaces.
type step struct {
	name string
	args []string
}

func (s step) String() string { return strings.Join(slices.Concat([]string{s.name}, s.args), " ") }

func formatSteps(steps []step) string {
	var lines []string
	for _, s := range steps {
		lines = append(lines, s.String())
	}
	return strings.Join(lines, "\n")
}

// parseSteps parses steps that are separated by newlines or semicolons. A # starts a comment.
func parseSteps(text string) (steps []step, err error) {
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		for part := range strings.SplitSeq(line, ";") {
			words := strings.Fields(part)
			if len(words) == 0 {
				continue
			}
			op, ok := findOperation(words[0])
			if !ok || len(op.params) != len(words)-1 {
				return nil, fmt.Errorf("step %q: unknown operation, or wrong number of arguments", strings.TrimSpace(part))
			}
			steps = append(steps, step{words[0], words[1:]})
		}
	}
	return steps, nil
}

// perform runs a step on the cluster and the model, and reports whether it applied.
func (w *world) perform(s step) bool {
	op, _ := findOperation(s.name)
	if op.pace == hosted && w.cluster == nil {
		w.provider = &provider{world: w}
		w.provider.begin(s)
	}
	if op.pace == hosted || w.provider != nil { // the steps of a provider do not mix with those of people
		return op.pace == hosted && w.provider != nil && w.provider.performHosted(op, s)
	}
	if w.cluster == nil && s.name != "cluster" {
		w.startCluster(1, 1)
	}
	if op.pace == needsShards && w.degraded() {
		return false
	}
	if endsRestriction(w, s.name) {
		w.perform(step{name: "unfill"})
		w.perform(step{name: "release"})
	}
	if op.pace != quick && len(w.scheduled) > 0 && s.name != "due" {
		w.perform(step{name: "due"})
	}
	if op.pace != quick && len(w.stranded) > 0 { // a quick step may have provided a postmaster
		w.settle()
	}
	w.outcome.steps = append(w.outcome.steps, s) // first, because a failure ends the goroutine
	if !op.run(w, s.args) {
		w.outcome.steps = w.outcome.steps[:len(w.outcome.steps)-1]
		return false
	}
	w.turn++
	w.syncDirectory()
	w.checkStillScheduled()
	for _, reroute := range w.waiting {
		reroute()
	}
	w.rerouteStranded()
	if op.pace != quick {
		w.settle()
	}
	return true
}
