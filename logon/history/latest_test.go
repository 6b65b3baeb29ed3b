package history

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/covey-mail/covey"
)

func TestLatest(t *testing.T) {
	c := newClock()
	l := opened(t, t.TempDir(), c, nil)
	home, delegate := client("imap", "192.0.2.1"), client("imap", "192.0.2.2")
	delegate.Delegate = "bob@example.org"
	connected := c.now
	l.LoggedIn(1, home)
	defer l.Begin(1, home, 0)()
	l.LoggedIn(2, home)
	l.flush()
	c.add(retention + time.Hour) // the rows so far expire
	l.LoggedIn(3, home)
	c.add(time.Hour)
	l.LoggedIn(3, client("web", "192.0.2.3"))
	want := map[covey.AccountID]time.Time{1: connected, 3: c.now}
	l.flush()
	c.add(time.Hour)
	l.Failed(3, home, "wrong password")
	l.LoggedIn(3, delegate)
	l.LoggedIn(4, home)
	l.LoggedIn(5, home) // not requested
	want[4] = c.now
	for _, when := range []string{"in memory", "on disk"} {
		got, err := l.Latest([]covey.AccountID{1, 2, 3, 4})
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v (-want +got):\n%s", when, err, diff)
		}
		l.flush()
	}
}
