package main

import (
	"path"
	"slices"
	"sync"
	"testing"

	"github.com/alecthomas/kong"
)

// testEnvirons has the environ of each test that has called setenv, by the test's name.
var testEnvirons sync.Map

// setenv sets a variable for the commands of a test and its subtests. Unlike t.Setenv, it works in
// parallel tests.
func setenv(t testing.TB, name, value string) {
	testEnvirons.Store(t.Name(), append(environ{name + "=" + value}, environOf(t)...))
	t.Cleanup(func() { testEnvirons.Delete(t.Name()) })
}

// environOf returns the environment for a test's commands. It has none of the process's variables.
func environOf(t testing.TB) environ {
	for name := t.Name(); name != "."; name = path.Dir(name) {
		if env, set := testEnvirons.Load(name); set {
			return env.(environ)
		}
	}
	// Without these, serve, backup, restore and import would tune the heap that all tests share.
	return environ{"GOMEMLIMIT=off", "GOGC=500"}
}

// commandEnv redirects the Setenv calls of another package's fixture to setenv.
type commandEnv struct{ testing.TB }

func (e commandEnv) Setenv(name, value string) { setenv(e.TB, name, value) }

func TestEnvironLookup(t *testing.T) {
	t.Parallel()
	env := environ{"AB=longer", "A=x=y", "A=second", "EMPTY=", "BARE"}
	for _, tt := range []struct {
		name, value string
		set         bool
	}{{"A", "x=y", true}, {"EMPTY", "", true}, {"BARE", "", false}, {"PATH", "", false}} {
		if value, set := env.lookup(tt.name); value != tt.value || set != tt.set {
			t.Errorf("got %q, %v; want %+v", value, set, tt)
		}
	}
}

// A command without the environment would ignore COVEY_NODE_DATA and act on the standard node.
func TestEveryCommandForANodeGetsTheEnvironment(t *testing.T) {
	t.Parallel()
	readsStdio := []string{"serve", "init", "demo-node"}
	for _, command := range kong.Must(newCommands()).Model.Leaves(false) {
		flags := slices.Concat(command.AllFlags(false)...)
		selectsNode := slices.ContainsFunc(flags, func(f *kong.Flag) bool { return f.Name == "data" })
		_, gets := command.Target.Addr().Interface().(environSetter)
		if selectsNode && !gets && !slices.Contains(readsStdio, command.Path()) {
			t.Errorf("covey %s must embed dataFlags", command.Path())
		}
	}
}

func TestMailqUsesTheNodeInTheEnvironment(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	setenv(t, dataVariable, dir)
	setenv(t, "COVEY_NODE_DROP", t.TempDir())
	r := covey(t, "", "sendmail", "-bp")
	wantText(t, r.out+r.err, dir)
}
