package backup

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// A family is several clusters that share a repository. Each is named by a letter, and has its own
// shard and marks.
type family struct {
	*fixture
	logs     map[byte][]applied
	lineages map[byte]lineage
	runs     []*RunResult
}

func clusterNamed(name byte) string { return covey.ClusterID{name}.String() }

// playFamily follows a script with these steps:
//
//	a    cluster a receives a message and makes a run
//	a-   the same, with a version that does not record Ancestor.Recovered
//	a>b  b takes over from a
//	a+r  r is restored from a
//	.    a week passes
func playFamily(t *testing.T, script string) *family {
	f := &family{fixture: newFixture(t, 1, 1), logs: map[byte][]applied{}, lineages: map[byte]lineage{}}
	for step := range strings.FieldsSeq(script) {
		now := f.advance(time.Minute)
		switch {
		case step == ".":
			f.advance(7 * day)
		case len(step) == 3:
			from, to := step[0], step[2]
			parent := directory.Ancestor{Cluster: clusterNamed(from), Left: now, Recovered: new(step[1] == '>')}
			if *parent.Recovered {
				f.logs[to] = f.logs[from]
			} else {
				parent.Left = now.Add(time.Microsecond)
			}
			f.lineages[to] = append(lineage{parent}, f.lineages[from]...)
		default:
			f.id = covey.ClusterID{step[0]}
			f.parents = slices.Clone(f.lineages[step[0]])
			if strings.HasSuffix(step, "-") {
				for i := range f.parents {
					f.parents[i].Recovered = nil
				}
			}
			f.runOn(step[0])
		}
	}
	return f
}

// runOn delivers a message to the named shard, and backs it up.
func (f *family) runOn(name byte) *RunResult {
	f.history = f.logs[name]
	f.rollBack(len(f.history))
	f.deliver(1, 1, 100)
	result := f.run()
	f.logs[name] = f.history
	f.runs = append(f.runs, result)
	return result
}

func TestChooseRunAfterTakeover(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		script string
		// For the start of each run as the requested time: "=" if that run is used, or else the
		// cluster that the error offers first.
		want string
	}{
		{"a a>b a b a b", "===b="},
		{"a a>b b b>c c a b c", "===cc="},
		{"a a>b b>c c a c", "==c="},
		{"a a>b a>c b c", "=cb"},
		{"a- a>b b- a- b-", "=aba"},
		{"a- a>b b- a- b", "==b="},
		{"a a+r r a", "=a="},
		{"a- a+r r- a-", "=a="},
		{"a a+r r>s s a", "=a="},
		{"a a>b a+r r b", "=b="},
		{"a a>b b b+r r a r", "===r="},
	} {
		t.Run(tt.script, func(t *testing.T) {
			f := playFamily(t, tt.script)
			expect := func(at time.Time, i int) {
				r, err := f.repo.ChooseRun(f.ctx, Choice{At: at})
				ok := err == nil && r.Info().ID == f.runs[i].ID
				if tt.want[i] != '=' {
					ok = errors.Is(err, covey.Conflict) && strings.Contains(err.Error(), "with --cluster "+clusterNamed(tt.want[i])[:8])
				}
				if !ok {
					t.Errorf("run %d, at %v: got error %v, want %c", i, at, err, tt.want[i])
				}
			}
			for i, run := range f.runs {
				expect(run.Started, i)
			}
			expect(time.Time{}, len(f.runs)-1)
		})
	}
}

func TestReplacedClusterCanBeChosen(t *testing.T) {
	f := playFamily(t, "a a>b b a")
	running := []string{clusterNamed('b'), clusterNamed('a')}
	for i, c := range []Choice{{Prefer: running, At: f.runs[0].Started}, {Prefer: running}, {Cluster: clusterNamed('a')}} {
		if got := must(f.repo.ChooseRun(f.ctx, c)).Info().ID; got != f.runs[i].ID {
			t.Errorf("%+v: got run %s, want %s", c, got, f.runs[i].ID)
		}
	}
}

func TestRunFindsSplit(t *testing.T) {
	t.Parallel()
	// For each run: the predecessor that it reports, the successor in upper case, or "-".
	for script, want := range map[string]string{
		"a a a>b b b":         "----",
		"a a>b b a b b a":     "--BaaB",
		"a a>b a b b b":       "--aa-",
		"a a>b b a a a . a":   "--BBB-",
		"a a>b b>c a c a b":   "--aCC",
		"a- a>b a- b":         "--a",
		"a a+r r a r a":       "-----",
		"a- a+r r- a r":       "----",
		"a a+r r>s s a s":     "----",
		"a a>b b b+r r b a r": "----B-",
	} {
		var got string
		for _, run := range playFamily(t, script).runs {
			name := "-"
			for _, c := range []byte("abcrs") {
				if run.Split != nil && run.Split.Cluster == clusterNamed(c) {
					name = string(c)
				}
			}
			if run.Split != nil && run.Split.Successor {
				name = strings.ToUpper(name)
			}
			got += name
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", script, got, want)
		}
	}
}

func TestSuccessorWithSlowClockFindsNoSplit(t *testing.T) {
	f := playFamily(t, "a a>b")
	f.id = covey.ClusterID{'b'}
	f.parents = f.lineages['b']
	f.parents[0].Left = noon.Add(-time.Hour)
	if split := f.runOn('b').Split; split != nil {
		t.Errorf("got %+v for a run from before the takeover", split)
	}
}

// A main node that was rolled back shares its cluster ID with its partner, and both assign the same
// UIDs to different mail. Each run is compared with the history that made it.
func TestTwoHistoriesWithOneClusterID(t *testing.T) {
	f := playFamily(t, "a")
	f.logs['x'] = f.logs['a']
	for _, name := range []byte("axxaax") {
		if got := f.runOn(name).NewBodies; got != 1 {
			t.Errorf("history %c: the run read %d bodies, want 1", name, got)
		}
	}
}
