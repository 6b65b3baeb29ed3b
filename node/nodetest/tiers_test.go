package nodetest

import "testing"

// beside marks a test that is part of go test ./... It runs in parallel, except under the race
// detector (-short), which keeps the cores busy enough.
func beside(t *testing.T) {
	t.Helper()
	if *longOnly {
		t.Skip("go test ./... runs it")
	}
	if !testing.Short() {
		t.Parallel()
	}
}

// growsWithLong is like beside, for a test that has more steps with -long.
func growsWithLong(t *testing.T) {
	t.Helper()
	if *long {
		t.Parallel()
	} else {
		beside(t)
	}
}

// takesLong skips a test unless it is asked for.
func takesLong(t *testing.T) {
	t.Helper()
	if !*long {
		t.Skip("it takes long: run it with -long or make scenarios")
	}
	t.Parallel()
}

// takesLongOrRaces is like takesLong, but the test also runs under the race detector (-short).
func takesLongOrRaces(t *testing.T) {
	t.Helper()
	if !testing.Short() {
		takesLong(t)
	}
}
