package paper

import (
	"encoding/json"
	"io"
	"strings"
	"testing"
	"time"
)

// A report names one version of each program, so all loads on a system must be of that.
func TestResumeNeedsTheSamePrograms(t *testing.T) {
	c := Config{Systems: []string{"a"}, Nodes: []int{1, 2}, Rate: 5, Time: time.Second, Say: func(string) {}}
	first := []Run{{Step: Step{System: "a", Nodes: 1, Rate: 5, Seconds: 1}, PerSecond: 5}}
	for _, tt := range []struct {
		name, earlier string
		done          []Run
		refused       bool
	}{
		{"the same", "Dovecot 2", first, false},
		{"another", "Dovecot 1", first, true},
		{"another, of which no load is kept", "Dovecot 1", nil, false},
	} {
		res := &Result{Programs: map[string]string{"a": tt.earlier}, Runs: tt.done}
		replies := `{"programs":"Dovecot 2"} {"run":{"system":"a","nodes":2,"rate":5,"seconds":1}}`
		if tt.done == nil {
			replies = strings.Replace(replies, `"nodes":2`, `"nodes":1`, 1) + replies
		}
		err := c.runSteps(res, json.NewDecoder(strings.NewReader(replies)), json.NewEncoder(io.Discard), labSetup{})
		want := "Dovecot 2"
		if tt.refused {
			want = tt.earlier
		}
		if (err != nil) != tt.refused || res.Programs["a"] != want {
			t.Errorf("%s: %v, and the report names %q; want refused %v, and %q", tt.name, err, res.Programs["a"], tt.refused, want)
		}
	}
}
