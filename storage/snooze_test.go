package storage

import (
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage/seglog"
)

// BenchmarkSnoozesDue measures the check that a leader makes every second. Each account has a session and a
// snoozed message that is not due.
func BenchmarkSnoozesDue(b *testing.B) {
	for _, accounts := range []int{10, 20_000} {
		b.Run(fmt.Sprint(accounts), func(b *testing.B) {
			s, err := Open(Config{Shard: 1, Path: filepath.Join(b.TempDir(), "shard.db")})
			if err != nil {
				b.Fatal(err)
			}
			defer s.Close()
			now := time.Now()
			changes := []RecordChange{{Kind: SessionRecord, Key: "s", Expires: now.Add(time.Hour)}, NewSnooze("message", now.Add(time.Hour))}
			for i := 1; i <= accounts; i++ {
				s.Apply([]seglog.Command{{Index: uint64(i), Data: Encode(ChangeRecords{Account: covey.AccountID(i), Time: now, Changes: changes})}})
			}
			for b.Loop() {
				if due, err := s.SnoozesDue(now); len(due) > 0 || err != nil {
					b.Fatal(due, err)
				}
			}
		})
	}
}
