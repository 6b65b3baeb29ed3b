package mailremoval

import (
	"flag"
	"fmt"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/storage"
)

var benchAccounts = flag.Int("accounts", 200, "number of accounts in BenchmarkRecentSearch")

// BenchmarkRecentSearch measures the CPU time of a search in accounts with older messages, of which one in
// 100 also has a recent one. It runs on one node, without Raft and HTTP, whose cost does not depend on the
// number of messages.
func BenchmarkRecentSearch(b *testing.B) {
	var addresses []string
	for i := range *benchAccounts {
		addresses = append(addresses, fmt.Sprintf("u%d@example.org", i))
	}
	for _, older := range []int{10, 100} {
		b.Run(fmt.Sprint("older=", older), func(b *testing.B) {
			f, s, accounts := newService(b, mailboxtest.OnDisk, addresses...)
			for shard := range s.cfg.Directory.Shards() {
				f.convert(shard + 1)
			}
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
			for b.Loop() {
				search()
			}
			b.ReportMetric(float64(cpuTime(b)-start)/float64(b.N*len(accounts)), "cpu-ns/account")
		})
	}
}

// convert gives a shard the layout that it has once an upgrade is finalized.
func (f *fixture) convert(shard covey.ShardID) {
	r, err := f.Local(shard)
	f.must(err)
	for done := false; !done; {
		done, err = storage.Convert(r.(storage.State))
		f.must(err)
	}
}

func cpuTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
