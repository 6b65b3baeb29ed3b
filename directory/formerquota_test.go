package directory

import (
	"testing"
	"time"
)

func quotaSamples() []Command {
	return []Command{SetAccountAt{SetAccount{Address: at("alice"), Quota: ptr[int64](50), Disabled: ptr(true)}, testTime}}
}

func TestLoweredQuotaKeepsLimitingDeletedMail(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	l := withCustomers(t)
	now := testTime
	l.now = func() time.Time { return now }
	l.must(SetSettings{KeepDeleted: ptr(7 * day)})
	for _, step := range []struct {
		name         string
		after        time.Duration
		quota, limit int64
	}{
		{"raised", 0, 200, 200},
		{"lowered", 0, 50, 200},
		{"lowered again", 6 * day, 40, 200},
		{"raised a little", 0, 60, 200},
		{"a week after the first change", day, 60, 200},
		{"when that has expired", time.Second, 60, 60},
		{"lowered after that", 0, 10, 60},
		{"raised beyond it", 0, 300, 300},
		{"unlimited", 0, 0, 0},
		{"limited again", 0, 500, 0},
		{"lowered once more", day, 400, 0},
		{"in the end", 8 * day, 400, 400},
		{"lowered on day 0", 0, 300, 400},
		{"lowered on day 3", 3 * day, 200, 400},
		{"lowered on day 6", 3 * day, 100, 400},
		{"lowered on day 9", 3 * day, 90, 300},
		{"lowered on day 12", 3 * day, 80, 300},
		{"lowered on day 15", 3 * day, 70, 100},
	} {
		now = now.Add(step.after)
		if err := l.SetAccount(t.Context(), at("alice"), &step.quota, nil); err != nil {
			t.Fatal(err)
		}
		if got := (DeletedMail{l.Service}).Limit(1, l.credentials("alice").Quota); got != step.limit {
			t.Errorf("%s: the limit is %d, want %d", step.name, got, step.limit)
		}
	}
	if got := (DeletedMail{l.Service}).Limit(3, 100); got != 100 {
		t.Errorf("another account has the limit %d", got)
	}
}

func TestEveryLoweredQuotaIsKept(t *testing.T) {
	t.Parallel()
	sync := func(quota int64) Command {
		return SyncAccount{NewAccount: NewAccount{Address: at("sql"), Quota: quota}, Time: testTime}
	}
	for name, tt := range map[string]struct {
		level uint32
		cmds  []Command
		want  int64
	}{
		"new":             {Level, []Command{sync(5)}, 5},
		"in SQL":          {Level, []Command{sync(100), sync(5)}, 100},
		"by a takeover":   {Level, []Command{sync(100), addWithQuota("sql", 5)}, 100},
		"then revived":    {Level, []Command{sync(100), sync(5), RetainAccount{at("sql"), testTime}, ReviveAccount{Account: 2}}, 100},
		"below the level": {LevelOptions, []Command{sync(100), sync(5)}, 5},
	} {
		l := withOptionOwners(t, tt.level)
		l.now = func() time.Time { return testTime }
		l.must(SetSettings{KeepDeleted: ptr(time.Hour)})
		l.fits(tt.cmds...)
		if got := (DeletedMail{l.Service}).Limit(2, 5); got != tt.want {
			t.Errorf("%s: the limit is %d, want %d", name, got, tt.want)
		}
		if err := l.SetAccount(t.Context(), at("alice"), ptr[int64](1), nil); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}
