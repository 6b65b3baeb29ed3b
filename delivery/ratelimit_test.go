package delivery_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/storage"
)

// An account writes to so many recipients elsewhere within an hour. Resends and what failed
// do not count, nor do recipients here.
func TestAllowance(t *testing.T) {
	o := newOfficeWith(t, 5)
	entry := covey.Address{Local: "x", Domain: "one.example"}
	remaining := func(want int) {
		t.Helper()
		for others := range 7 {
			_, err := o.Outside(1, entry, others)
			over := (*delivery.AllowanceError)(nil)
			if refused := errors.As(err, &over) && errors.Is(err, covey.Limit) && over.Most == 5; refused != (others >= want) || !refused && err != nil {
				t.Errorf("after %d others: %v, want %d to be let through", others, err, want)
			}
		}
	}
	remaining(5)
	o.ReplyLost(o.sent(text, "a", "b", "x@one.example", "y@one.example"))
	remaining(3)
	o.sent(text, "a", "b", "x@one.example", "y@one.example") // again: the reply was lost
	remaining(3)
	o.c.Fail(func(covey.ShardID, storage.Command) error { return covey.Errorf(covey.Unavailable, "no quorum") })
	if _, err := o.write(strings.Replace(text, "body", "other", 1), o.to("z@one.example")); err != nil {
		t.Fatal(err)
	}
	o.c.Fail(nil)
	remaining(3)
	// Two sessions at once: each was let through at RCPT.
	first, second := o.to("1@one.example", "2@one.example", "3@one.example"), o.to("4@one.example")
	if _, err := o.write(strings.Replace(text, "body", "first", 1), first); err != nil {
		t.Fatal(err)
	}
	if _, err := o.write(strings.Replace(text, "body", "second", 1), second); !errors.Is(err, covey.Limit) {
		t.Errorf("beyond the allowance: %v", err)
	}
	remaining(0)
	if _, err := o.Outside(2, entry, 0); err != nil {
		t.Errorf("another account: %v", err)
	}
	o.c.Advance(50 * time.Minute)
	remaining(0)
	o.c.Advance(16 * time.Minute)
	remaining(5)
	o.c.Advance(-time.Hour) // the clock is put right
	remaining(5)
}
