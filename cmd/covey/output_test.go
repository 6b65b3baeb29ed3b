package main

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey/node/admin"
)

func TestSize(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]size{"0": 0, "-1": -1, "512MiB": 512 << 20, "5G": 5 << 30} {
		var got size
		if err := got.UnmarshalText([]byte(text)); err != nil || got != want {
			t.Errorf("%s: got %d, %v; want %d", text, got, err, want)
		}
	}
	if err := new(size).UnmarshalText([]byte("-2")); err == nil {
		t.Error("-2 is taken for a size")
	}
}

func TestTable(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	s := stdio{out: &out}
	if err := s.table("name size", [][]string{{"a", "1"}, {"a-long-name", "22"}}); err != nil {
		t.Fatal(err)
	}
	want := "NAME         SIZE\na            1\na-long-name  22\n"
	if d := cmp.Diff(want, out.String()); d != "" {
		t.Errorf("-want +got:\n%s", d)
	}
}

func TestReadPassword(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"secret\n": "secret", "secret": "secret", "with blank \r\nsecond line": "with blank ", "ünï\n": "ünï", "\ufeffsecret\r\n": "secret",
		"\ufeff" + strings.Repeat("x", 1024) + "\r\n": strings.Repeat("x", 1024),
		strings.Repeat("x", 1024) + "\n":              strings.Repeat("x", 1024),
	} {
		got, err := readPassword(t.Context(), stdio{in: strings.NewReader(in)}, "")
		if err != nil || got != want {
			t.Errorf("%.20q: got %.20q, %v", in, got, err)
		}
	}
	for _, in := range []string{"", "\n", strings.Repeat("x", 1025), "latin \xe9\n"} {
		if got, err := readPassword(t.Context(), stdio{in: strings.NewReader(in)}, ""); err == nil {
			t.Errorf("%.20q is taken for %.20q", in, got)
		}
	}
}

func TestQueueRows(t *testing.T) {
	t.Parallel()
	since := time.Date(2026, 3, 1, 12, 0, 0, 0, time.Local)
	to := func(names ...string) (list []admin.QueuedRecipient) {
		for _, n := range names {
			list = append(list, admin.QueuedRecipient{Address: n + "@example.org", Shard: 2})
		}
		return list
	}
	now := since.Add(2 * time.Hour)
	next := now.Add(40 * time.Second)
	got := queueRows([]admin.Queued{
		{Shard: 1, Delivery: "d", Sender: "s@example.net", Since: since, Left: 1, Recipients: to("a"), Tries: 3, Next: &next, Error: "no quorum"},
		{Shard: 3, Delivery: "e", Since: since, Left: 9, Recipients: to("a", "b", "c", "d")},
	}, now)
	want := [][]string{
		{"d", "2h0m", "3", "in 40s", "<s@example.net>", "a@example.org (shard 2)", "no quorum"},
		{"e", "2h0m", "0", "now", "<>", "a@example.org (shard 2), b@example.org (shard 2), c@example.org (shard 2), and 6 more", "-"},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("-want +got:\n%s", d)
	}
	sh := admin.Shard{Queued: 2, Oldest: &since}
	if got := queuedText(sh); got != "2 since 2026-03-01 12:00:00" {
		t.Errorf("in the status: %q", got)
	}
}
