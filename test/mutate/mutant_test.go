package main

import (
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"
)

func mutantsOf(t *testing.T, body string) (string, []mutant) {
	t.Helper()
	src := "package p; func f() {\n" + body + "\n}"
	mutants, err := findMutants("p.go", src)
	if err != nil {
		t.Fatal(err)
	}
	return src, mutants
}

func TestOnlyTheActiveMutantChangesACondition(t *testing.T) {
	t.Parallel()
	for condition, want := range map[string][]string{
		"1 < 1":           {"p.go:2:4:negate", "p.go:2:4:boundary"},
		"1 <= 2 && 1 > 1": {"p.go:2:4:negate", "p.go:2:14:true", "p.go:2:14:boundary"},
		"1 >= 1 || false": {"p.go:2:4:negate", "p.go:2:4:false", "p.go:2:4:boundary"},
	} {
		eval := func(expr, active string) string {
			result, err := types.Eval(token.NewFileSet(), nil, 0, strings.ReplaceAll(expr, "activeMutant", strconv.Quote(active)))
			if err != nil {
				t.Fatal(err)
			}
			return result.Value.String()
		}
		src, mutants := mutantsOf(t, "if "+condition+" {}")
		_, mutated, _ := strings.Cut(strings.TrimRight(instrument(src, mutants), "{}\n"), "if ")
		var changed []string
		for _, m := range append(mutants, mutant{name: "none"}) {
			if eval(mutated, m.name) != eval(condition, "") {
				changed = append(changed, m.name)
			}
		}
		if !slices.Equal(changed, want) {
			t.Errorf("%s is changed by %q, want %q", condition, changed, want)
		}
	}
}

func TestDeclarationsLogsAndPanicsAreKept(t *testing.T) {
	t.Parallel()
	src, mutants := mutantsOf(t, "a++; b := 1; const c = 1 < 2; s.log.Warn(b); panic(c)")
	want := strings.Replace(src, "a++", `if !(activeMutant == "p.go:2:1:drop") { a++ }`, 1)
	if got := instrument(src, mutants); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestTheSeedDecidesTheDraw(t *testing.T) {
	t.Parallel()
	_, all := mutantsOf(t, strings.Repeat("a++\n", 50))
	first := draw(all, 5, 1)
	if len(first) != 5 || !slices.Equal(first, draw(all, 5, 1)) || slices.Equal(first, draw(all, 5, 2)) {
		t.Errorf("seed 1 draws %v, seed 2 draws %v", first, draw(all, 5, 2))
	}
}
