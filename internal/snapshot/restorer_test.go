package snapshot

import (
	"errors"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
)

// A target notes which steps it was asked for.
type target struct {
	taken
	steps []string
	fault error // of Finish
}

func (t *target) Finish() error { t.steps = append(t.steps, "finish"); return t.fault }
func (t *target) Drop() error   { t.steps = append(t.steps, "drop"); return nil }
func (t *target) Leave()        { t.steps = append(t.steps, "leave") }

// intake has taken in a whole copy, which is at 77.
func intake(t *testing.T) (*target, *BaseRestorer) {
	t.Helper()
	x := new(target)
	i := NewBaseRestorer("a state", x)
	s, _ := send(t, noise(100), nil)
	for _, c := range chunks(t, s) {
		if err := i.WriteChunk(c); err != nil {
			t.Fatal(err)
		}
	}
	return x, i
}

// Each step is taken once, and in its turn.
func TestIntakeInTurn(t *testing.T) {
	x, i := intake(t)
	want := func(what string, err, kind error) {
		t.Helper()
		if !errors.Is(err, kind) {
			t.Errorf("%s: %v, want %v", what, err, kind)
		}
	}
	replaced := 0
	replace := func() error { replaced++; return nil }
	want("install before it is staged", i.Install(0, replace), covey.Invalid)
	if index, err := i.Stage(); index != 77 || err != nil {
		t.Errorf("staged at %d, %v", index, err)
	}
	_, err := i.Stage()
	want("stage again", err, covey.Invalid)
	want("more of it", i.WriteChunk(nil), covey.Invalid)
	want("install behind the state", i.Install(78, replace), covey.Invalid)
	want("install without room", i.Install(77, func() error { return covey.Errorf(covey.DiskFull, "x") }), covey.DiskFull)
	want("install", i.Install(77, replace), nil)
	want("install again", i.Install(77, replace), covey.Invalid)
	want("abort what is installed", i.Abort(), nil)
	want("more after that", i.WriteChunk(nil), covey.Unavailable)
	if got := []string{"finish", "leave"}; replaced != 1 || !slices.Equal(x.steps, got) {
		t.Errorf("replaced %d times, steps %q, want %q", replaced, x.steps, got)
	}
}

func TestIntakeAborted(t *testing.T) {
	x, i := intake(t)
	x.fault = covey.Errorf(covey.Corrupt, "x")
	if _, err := i.Stage(); !errors.Is(err, covey.Corrupt) {
		t.Errorf("staged: %v", err)
	}
	for range 2 {
		if err := i.Abort(); err != nil {
			t.Error(err)
		}
	}
	if got := []string{"finish", "drop", "leave"}; !slices.Equal(x.steps, got) {
		t.Errorf("steps %q, want %q", x.steps, got)
	}
}
