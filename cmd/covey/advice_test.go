package main

import (
	"strings"
	"testing"
)

func TestAdvice(t *testing.T) {
	t.Parallel()
	for _, marked := range []string{ // ^ marks where the flag belongs
		"review it with covey queue list^, then send it with: covey queue release --all^",
		"run `covey backup set --resume^`, or `covey user set a@example.org --no-migrating^` later",
		"covey backup set --to DIRECTORY --key-file FILE^",
		"run `covey cluster takeover` on the standby, and `covey cluster rejoin^` on this node",
		"Check covey status^. It says more",
		"see `covey help backup set`, `covey init` and `covey status --data /other`",
	} {
		text := strings.ReplaceAll(marked, "^", "")
		if got, want := (dataFlags{Data: "/srv/copy"}).advice(text), strings.ReplaceAll(marked, "^", " --data /srv/copy"); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := (dataFlags{}).advice(text); got != text {
			t.Errorf("without flags: got %q, want %q", got, text)
		}
	}
}

func TestMisplacedArguments(t *testing.T) {
	t.Parallel()
	for args, want := range map[string]string{
		"import mbox old.mbox ann@example.org": "the address comes first",
		"export out ann@example.org":           "the address comes first",
		"spam block example.net":               "covey junk block",
		"restore ann@example.org":              "--account",
	} {
		if r := covey(t, "", strings.Fields(args)...); r.code != 2 || !strings.Contains(r.err, want) {
			t.Errorf("covey %s: status %d, %q; want %q", args, r.code, r.err, want)
		}
	}
}
