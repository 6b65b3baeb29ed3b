package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

func TestAuditPrintsSentences(t *testing.T) {
	t.Parallel()
	dir := serveWith(t, func(*node.Config) {})
	ok(t, "", "domain", "add", "example.org", "--data", dir)
	if r := covey(t, "", "backup", "start", "--data", dir); r.code != 1 || !strings.Contains(r.err, "covey backup set") {
		t.Errorf("covey backup start without a setting: status %d, %q", r.code, r.err)
	}
	out := covey(t, "", "audit", "--data", dir).out
	if !strings.Contains(out, "Added the domain example.org.") || !strings.Contains(out, "Tried to request a backup.") {
		t.Errorf("covey audit prints\n%s", out)
	}
}

func TestTraceTableHasSubjectsOnlyIfThereAreAny(t *testing.T) {
	t.Parallel()
	list := []admin.Traced{{MessageID: "<1@example.org>"}, {Subject: "Plans"}}
	if heading, rows := traceTable(list[:1]); !strings.HasSuffix(heading, " message-id") || !slices.Contains(rows[0], "<1@example.org>") {
		t.Errorf("got %s, %q", heading, rows)
	}
	if heading, rows := traceTable(list); !strings.HasSuffix(heading, " subject") || rows[1][len(strings.Fields(heading))-1] != "Plans" {
		t.Errorf("got %s, %q", heading, rows)
	}
}
