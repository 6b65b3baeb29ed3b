package mailremoval

import (
	"flag"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
)

var benchAccounts = flag.Int("accounts", 200, "number of accounts in BenchmarkRecentSearch")

// BenchmarkRecentSearch measures the CPU time of a search in accounts with older messages, of which one in
// 100 also has a recent one. It runs on one node, without Raft and HTTP, whose cost does not depend on the
// number of messages. The first search fills the skipCache, and is reported separately.
func BenchmarkRecentSearch(b *testing.B) {
	var addresses []string
	for i := range *benchAccounts {
		addresses = append(addresses, fmt.Sprintf("u%d@example.org", i))
	}
	for _, older := range []int{10, 100} {
		b.Run(fmt.Sprint("older=", older), func(b *testing.B) {
			f, s, accounts := newService(b, mailboxtest.OnDisk, addresses...)
			for i, a := range accounts {
				mail := f.Service.Account(a.ID, a.Shard, 0)
				for age := range older {
					f.addTo(mail, "INBOX", "old", time.Now().AddDate(0, 0, -age-3))
				}
				if i%100 == 0 {
					f.addTo(mail, "INBOX", "recent", time.Now())
				}
			}
			search := func() {
				found := f.searchAll(s, Caller{Operator: true}, admin.MailQuery{Query: "newer_than:2d", All: true})
				if found.Accounts != len(accounts) || len(found.Matches) != (len(accounts)+99)/100 {
					b.Fatalf("%d matches in %d accounts", len(found.Matches), found.Accounts)
				}
			}
			runtime.GC()
			start := cpuTime(b)
			search()
			first := cpuTime(b) - start
			for b.Loop() {
				search()
			}
			b.ReportMetric(float64(first)/float64(len(accounts)), "first-cpu-ns/account")
			b.ReportMetric(float64(cpuTime(b)-start-first)/float64(b.N*len(accounts)), "repeat-cpu-ns/account")
		})
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
