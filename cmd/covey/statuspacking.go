package main

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/covey-mail/covey/node/admin"
)

// packingText has a line for each node that is converting its shards or packing a lot of mail, and for
// each whose databases lack checksums.
func packingText(peers []admin.Peer) string {
	var text strings.Builder
	for _, p := range peers {
		if p.Packing != nil {
			fmt.Fprintf(&text, "storage on %s: %s\n", cmp.Or(p.Hostname, p.Node), p.Packing.Summary())
		}
		if p.WithoutChecksums > 0 {
			fmt.Fprintf(&text, "storage on %s: %s without checksums; %s\n",
				cmp.Or(p.Hostname, p.Node), plural(p.WithoutChecksums, "database"), cmp.Or(p.ChecksumsDetail, "they are added in the background"))
		}
	}
	return text.String()
}
