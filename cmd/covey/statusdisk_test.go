package main

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestPrintDiskUsage(t *testing.T) {
	t.Parallel()
	peers := []admin.Peer{
		{Node: "b"},
		{Node: "a", Hostname: "mx1", Disk: &admin.DiskUsage{Mail: 9, Retained: 1, MailOnDisk: 4, Dead: 2, Databases: 3, HistoryDays: 7, Growth: 5, DaysUntilFull: new(40.5)}},
	}
	var out strings.Builder
	if err := printDiskUsage(stdio{out: &out}, peers[:1]); err != nil || out.Len() > 0 {
		t.Errorf("for an older release: got %q, %v, want nothing", &out, err)
	}
	want := "MAIL  RETAINED  ON_DISK  DEAD  DATABASES  GROWTH   FORECAST         NAME\n" +
		"-     -         -        -     -          -        not reported     b\n" +
		"9 B   1 B       4 B      2 B   3 B        5 B/day  full in 40 days  mx1\n"
	if err := printDiskUsage(stdio{out: &out}, peers); err != nil || !strings.HasSuffix(out.String(), want) {
		t.Errorf("got %v and\n%s\nwant\n%s", err, &out, want)
	}
}
