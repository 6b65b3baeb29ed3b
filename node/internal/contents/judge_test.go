package contents

import (
	"errors"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/inspect"
)

func TestJudge(t *testing.T) {
	parts := func(messages string) map[string]string {
		return map[string]string{"accounts": "1", "messages": messages}
	}
	samples := map[string]answer{
		"a":       {digest: inspect.Digest{Version: 1, Index: 9, Parts: parts("a")}},
		"b":       {digest: inspect.Digest{Version: 1, Index: 9, Parts: parts("b")}},
		"c":       {digest: inspect.Digest{Version: 1, Index: 9, Parts: parts("c")}},
		"history": {digest: inspect.Digest{Version: 1, Index: 9, History: 1, Parts: parts("a")}},
		"late":    {digest: inspect.Digest{Version: 1, Index: 10, Parts: parts("b")}},
		"newer":   {digest: inspect.Digest{Version: 2, Index: 9, Parts: parts("b")}},
		"old":     {err: errOldVersion},
		"low":     {err: feature.ClusterSettings.Err()},
		"down":    {err: errors.New("no link")},
	}
	for replicas, want := range map[string]string{
		"a":           "only replica",
		"a a a":       "ok; ok; ok",
		"b a a":       "differs messages; ok; ok",
		"a a history": "ok; ok; differs command history",
		"a b":         "differs messages; differs messages; no majority",
		"a b c":       "differs messages; differs messages; differs messages; no majority",
		"a b old":     "differs messages; differs messages; skipped; no majority",
		"low low":     "skipped; skipped",
		"old a a":     "skipped; ok; ok",
		"old old a":   "skipped; skipped; skipped",
		"newer a a":   "skipped; ok; ok",
		"late a a":    "not compared; ok; ok",
		"a down":      "skipped; not compared",
		"down":        "not compared",
	} {
		var answers []answer
		for name := range strings.FieldsSeq(replicas) {
			answers = append(answers, samples[name])
		}
		c := judge(1, answers, nil)
		var states []string
		for _, r := range c.Replicas {
			state := strings.TrimSpace(r.State + " " + r.DiffersIn)
			if r.Skipped && state == "not compared" {
				state = "skipped"
			}
			states = append(states, state)
		}
		if c.NoMajority {
			states = append(states, "no majority")
		}
		if got := strings.Join(states, "; "); got != want || c.Differ != strings.Contains(want, "differs") {
			t.Errorf("%s: got %q with Differ %v, want %q", replicas, got, c.Differ, want)
		}
	}
}
