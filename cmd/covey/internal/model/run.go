package model

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"
)

// A Command runs a covey command line and returns its standard output.
type Command func(ctx context.Context, args ...string) (string, error)

// A Runner runs sequences of steps. It is safe for concurrent use.
type Runner struct {
	Command    Command
	ShrinkTime time.Duration // how long to spend on shortening a failing sequence; 0 for not at all
	Log        io.Writer     // receives the logs of all nodes, if set; must be safe for concurrent use
}

// A check is one of the properties that a run verifies.
type check string

const (
	rightPerson check = "mail and access reach only the right person"
	nothingLost check = "no mail is lost"
	repeatable  check = "recovery is repeatable and makes no duplicates"
	revoked     check = "a disabled or removed account does nothing"
	listsPage   check = "lists have each row once"
	validWorks  check = "a valid operation succeeds"
	limitsApply check = "quotas and holds affect only their account, and its user is told"
	objectsKept check = "each event and contact has its last acknowledged content"
	syncAgrees  check = "sync tokens lead to the same objects as a listing"

	meetingsAgree check = "calendars follow the organizer and the guests, and nobody else"

	withinPlan      check = "a customer cannot exceed its plan"
	imposedStays    check = "a customer cannot undo what the operator imposed"
	customersApart  check = "a customer cannot get, see or change what is another's"
	suspensionLifts check = "lifting a suspension restores the earlier state"
)

// An outcome is the result of running a sequence.
type outcome struct {
	steps   []step // those that applied, up to the one that failed
	failed  check  // empty if the run passed
	details string
	// symptom is the part of the details that stays the same when unrelated steps are left out.
	symptom string
	// inconclusive means that an operation was not acknowledged, or that the machine was too slow for
	// a scheduled message. The model then no longer knows Covey's state.
	inconclusive bool
}

// maxAttempts is how often a sequence may be inconclusive before that counts as a failure.
const maxAttempts = 4

// Seed runs the sequence that a seed generates.
func (r Runner) Seed(t *testing.T, seed uint64) {
	t.Helper()
	o := r.run(t, func(w *world) { newGenerator(seed).run(w) })
	r.report(t, fmt.Sprint("seed ", seed), o)
}

// HostingSeed runs the sequence of an operator and its customers that a seed generates.
func (r Runner) HostingSeed(t *testing.T, seed uint64) {
	t.Helper()
	o := r.run(t, func(w *world) { newGenerator(seed).host(w) })
	r.report(t, fmt.Sprint("hosting seed ", seed), o)
}

// Replay runs a sequence in the form in which failures print it: steps separated by newlines or
// semicolons. Each step must apply.
func (r Runner) Replay(t *testing.T, text string) {
	t.Helper()
	steps, err := parseSteps(text)
	if err != nil {
		t.Fatal(err)
	}
	o := r.replay(t, steps)
	if o.failed == "" && len(o.steps) != len(steps) {
		t.Errorf("only these steps applied:\n%s", formatSteps(o.steps))
	}
	r.report(t, "the sequence", o)
}

func (r Runner) report(t *testing.T, name string, o outcome) {
	t.Helper()
	if o.failed == "" {
		t.Logf("%s passed:\n%s", name, formatSteps(o.steps))
		return
	}
	short := r.shrink(t, o)
	t.Errorf("%s failed the check that %s:\n%s\nsequence (%d of %d steps):\n%s\nreplay it with: go test ./cmd/covey -run TestModelReplay -model.steps '%s'",
		name, short.failed, short.details, len(short.steps), len(o.steps), formatSteps(short.steps), strings.ReplaceAll(formatSteps(short.steps), "\n", "; "))
}

func (r Runner) replay(t *testing.T, steps []step) outcome {
	return r.run(t, func(w *world) {
		for _, s := range steps {
			w.perform(s)
		}
	})
}

// run plays a sequence on a new cluster and then makes the final checks. It starts over if the
// outcome is inconclusive.
func (r Runner) run(t *testing.T, play func(*world)) outcome {
	for attempt := 1; ; attempt++ {
		w := newWorld(r, attempt)
		if err := inSandbox(t, func(t testing.TB) {
			w.t = t
			play(w)
			w.finish()
		}); err != nil && w.outcome.failed == "" {
			w.outcome.failed, w.outcome.details, w.outcome.inconclusive = validWorks, err.Error(), true
		}
		if !w.outcome.inconclusive || attempt == maxAttempts {
			return w.outcome
		}
		t.Logf("attempt %d was inconclusive after %d steps: %s", attempt, len(w.outcome.steps), w.outcome.details)
	}
}
