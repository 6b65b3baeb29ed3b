package mailremoval

import (
	"flag"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
)

var benchAccounts = flag.Int("accounts", 200, "number of accounts in BenchmarkRecentSearch")

// BenchmarkRecentSearch measures a leader's CPU time for a search in accounts with older messages, of which
// one in 100 has a recent one. It leaves out the listing of the accounts, which costs the same.
func BenchmarkRecentSearch(b *testing.B) {
	for _, older := range []int{10, 100} {
		b.Run(fmt.Sprint("older=", older), func(b *testing.B) {
			f := newFixture(b, mailboxtest.OnDisk(b, 1))
			t := task{Step: searchStep, Query: "newer_than:2d", Limit: admin.MaxMailRefs}
			for id := range covey.AccountID(*benchAccounts) {
				for i := range older {
					f.add(id+1, "INBOX", "old", time.Now().AddDate(0, 0, i-older-3))
				}
				if id%100 == 0 {
					f.add(id+1, "INBOX", "recent", time.Now())
				}
				t.Accounts = append(t.Accounts, target{ID: id + 1})
			}
			start := cpuTime(b)
			for b.Loop() {
				if r := f.run(t); len(r.Results) != len(t.Accounts) {
					b.Fatalf("searched %d accounts", len(r.Results))
				}
			}
			b.ReportMetric(float64(cpuTime(b)-start)/float64(b.N*len(t.Accounts)), "cpu-ns/account")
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
