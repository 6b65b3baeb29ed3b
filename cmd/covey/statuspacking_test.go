package main

import (
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestPackingText(t *testing.T) {
	got := packingText([]admin.Peer{
		{Node: "a", Hostname: "mail1", Packing: &admin.Packing{Step: admin.PackingConvert, Percent: 40, Paused: "disk nearly full"}},
		{Node: "b", Hostname: "mail2"},
		{Node: "c", Packing: &admin.Packing{Step: admin.PackingPack, Percent: 7}},
	})
	want := "storage on mail1: converting shards, 40% done, paused: disk nearly full\nstorage on c: packing old mail, 7% done\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestChecksumsText(t *testing.T) {
	got := packingText([]admin.Peer{{Node: "a", WithoutChecksums: 2, ChecksumsDetail: "shard 1: adding them now"}})
	want := "storage on a: 2 databases without checksums; shard 1: adding them now\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
