package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"
	"github.com/google/go-cmp/cmp"
)

func TestEveryCommandHasAGroup(t *testing.T) {
	t.Parallel()
	var want, got []string
	for _, n := range kong.Must(newCommands()).Model.Children {
		if !n.Hidden {
			want = append(want, n.Name)
		}
	}
	for _, row := range regexp.MustCompile(`(?m)^  (.+?)  `).FindAllStringSubmatch(overview, -1) {
		got = append(got, strings.Split(row[1], ", ")...)
	}
	slices.Sort(want)
	slices.Sort(got)
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("the overview in help.go must list each command once (-missing +extra):\n%s", d)
	}
}

func TestOverviewFitsOnAScreen(t *testing.T) {
	t.Parallel()
	const maxLines, maxColumns = 30, 80
	if n := strings.Count(overview, "\n"); n > maxLines {
		t.Errorf("the overview has %d lines, want at most %d", n, maxLines)
	}
	for line := range strings.SplitSeq(overview, "\n") {
		if len(line) > maxColumns {
			t.Errorf("%q is wider than %d columns", line, maxColumns)
		}
	}
}

func TestMissingSubcommandListsTheChoices(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{"user": "user rename", "domain key": "domain key rotate"} {
		r := covey(t, "", strings.Fields(args)...)
		if r.code != 2 || r.out != "" || !strings.Contains(r.err, want) {
			t.Errorf("covey %s: status %d, output %q, error %q; want 2 and only an error with %q", args, r.code, r.out, r.err, want)
		}
	}
}
