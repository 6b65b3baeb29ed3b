package main

import (
	"cmp"
	"fmt"

	"github.com/covey-mail/covey/node/admin"
)

// printDiskUsage prints a table of what each node's disk holds. It prints nothing if the responding
// node runs a release that does not report this.
func printDiskUsage(io stdio, peers []admin.Peer) error {
	rows, known := make([][]string, len(peers)), false
	for i, p := range peers {
		name, u := cmp.Or(p.Hostname, p.Node), p.Disk
		if u == nil {
			rows[i] = []string{"-", "-", "-", "-", "-", "-", "not reported", name}
			continue
		}
		growth := "-"
		if u.Growth > 0 {
			growth = formatSize(u.Growth) + "/day"
		}
		known, rows[i] = true, []string{
			formatSize(u.Mail), formatSize(u.Retained), formatSize(u.MailOnDisk), formatSize(u.Dead), formatSize(u.Databases), growth, u.Forecast(), name,
		}
	}
	if !known {
		return nil
	}
	fmt.Fprintln(io.out, "\nMAIL includes RETAINED (deleted mail that can be recovered). ON_DISK can exceed MAIL until new mail is compressed, by default after a day.")
	return io.table("mail retained on_disk dead databases growth forecast name", rows)
}
