package itip

import "testing"

// Quick changes put DTSTAMP ahead of the clock, and a cancellation with a later one always applies.
func TestReissueOutlastsLateCancellation(t *testing.T) {
	stored, invitation := save(t, "ann", nil, parse(t, ev(bob)))
	_, cancellation := save(t, "ann", stored, nil)
	_, again := save(t, "ann", nil, Reissue(Change{New: stored, Me: is("ann"), Now: now}, now))
	guest := deliver(t, "bob", nil, invitation[0], again[0], cancellation[0])
	if got, want := agenda(t, guest, "bob"), "1@10aN"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRestoredMeetingCanBeCanceled(t *testing.T) {
	guest := parse(t, ev(bob, noon, later, "SEQUENCE:5"))
	restored, update := save(t, "ann", parse(t, ev(bob)), parse(t, ev(bob, "SUMMARY:b")))
	guest = deliver(t, "bob", guest, update...)
	if got, want := agenda(t, guest, "bob"), "1@12aN"; got != want {
		t.Errorf("after an update with a lower sequence: got %q, want %q", got, want)
	}
	_, cancellation := save(t, "ann", restored, nil)
	if got := agenda(t, deliver(t, "bob", guest, cancellation...), "bob"); got != "" {
		t.Errorf("after the cancellation: got %q, want nothing", got)
	}
}
