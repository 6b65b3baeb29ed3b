package main

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestRejoinKeepsOldDataInDoubt(t *testing.T) {
	t.Parallel()
	r := admin.RejoinReport{
		OldData: "old", Replace: "1234", Problems: []string{"doubt"},
		Uncertain: []admin.SavedMail{{Address: "a@example.org", Messages: 2, Dir: "old/files"}},
	}
	var out strings.Builder
	printRejoinReport(stdio{out: &out}, r)
	if err := printRejoinAdvice(stdio{out: &out}, r, "covey serve"); err == nil || strings.Contains(out.String(), "Delete") {
		t.Errorf("got %v, want an error and no advice to delete:\n%s", err, &out)
	}
	for _, want := range []string{"2 messages of a@example.org, saved in old/files", "Keep the old data", "covey node replace 1234"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}

func TestRejoinAdvice(t *testing.T) {
	t.Parallel()
	for want, r := range map[string]admin.RejoinReport{
		"covey node remove 1234":      {Absent: "1234", AbsentStandby: true},
		"covey node replace 1234 NEW": {Absent: "1234"},
		"Keep the old data":           {OldData: "old", Unowned: []admin.UnownedAccount{{Messages: 1}}},
		"Delete it":                   {OldData: "old", Unowned: []admin.UnownedAccount{{Messages: 1, Purged: true}}},
	} {
		var out strings.Builder
		if err := printRejoinAdvice(stdio{out: &out}, r, "covey serve"); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("got %q, %v; want %q", &out, err, want)
		}
	}
}
