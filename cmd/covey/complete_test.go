package main

import (
	"strings"
	"testing"
)

// What shells are offered is what the program has.
func TestComplete(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"ali": "alias", "alias l": "list", "user list --js": "--json", "completion f": "fish", "user list --data x --js": "--json",
		"cluster set --replicas x": "", "complet": "completion",
		"queue re": "retry release replies remove", "queue remove --no": "--no-report",
	} {
		var names []string
		for row := range strings.Lines(ok(t, "", append([]string{"complete", "--"}, strings.Split(line, " ")...)...)) {
			name, _, _ := strings.Cut(row, "\t")
			names = append(names, name)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
	if page := ok(t, "", "manual"); !strings.Contains(page, ".SS \"covey alias set <address> [<targets>") || !strings.Contains(page, `\-\-replicas`) {
		t.Errorf("the manual lacks commands:\n%.2000s", page)
	}
}
