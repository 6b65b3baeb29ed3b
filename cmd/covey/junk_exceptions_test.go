package main

import (
	"strings"
	"testing"
)

func TestJunkExceptions(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "example.org")
	ok(t, "secret\n", "user", "add", "ann@example.org")
	for _, step := range []struct {
		command string
		code    int
		want    string
	}{
		{"exempt Relay.example", 0, "to all accounts is exempt"},
		{"exempt lists.example --user ann@example.org", 1, "needs both an account and a list ID"},
		{"exempt lists.example --user ann@example.org --list-id <dev.lists.example>", 0, "to ann@example.org is exempt from DMARC if it has a valid DKIM signature by lists.example"},
		{"exempt GMail.com", 1, "gmail.com is a public mail provider"},
		{"exempt yahoo.co.uk", 1, "is a public mail provider"},
		{"exempt list.example.net", 0, "is exempt"},
		{"exempt googlegroups.com --user ann@example.org --list-id dev.googlegroups.com", 0, "is exempt"},
		{"exceptions", 0, "add --user"},
		{"unexempt lists.example", 1, "add --user and --list-id"},
		{"exceptions", 0, "relay.example"},
		{"exceptions --user ann@example.org --json", 0, `"dev.lists.example"`},
		{"unexempt relay.example", 0, "removed"},
		{"unexempt relay.example", 1, "relay.example is not exempt"},
	} {
		r := covey(t, "", strings.Fields("junk "+step.command)...)
		if r.code != step.code || !strings.Contains(r.out+r.err, step.want) {
			t.Errorf("%s: %+v", step.command, r)
		}
	}
}
