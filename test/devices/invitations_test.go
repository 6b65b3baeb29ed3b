package devices

import "testing"

func TestInvitationsArriveOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		seen, takeover bool
		mail, events   int
		waits          bool
		want           Violation
	}{
		"arrived":              {mail: 1, events: 1},
		"not filed":            {mail: 1, waits: true},
		"not mailed":           {events: 1, waits: true},
		"mailed twice":         {mail: 2, events: 1, want: Duplicated},
		"undone by a takeover": {takeover: true},
		"lost in a takeover":   {seen: true, takeover: true, mail: 1, want: Lost},
		"resent by a rejoin":   {seen: true, takeover: true, mail: 2, events: 1, want: Duplicated},
	} {
		var got Violation
		v := NewInvitations("guest@example.org", func(kind Violation, _ string) { got = kind })
		v.owed["m"] = tt.seen
		if tt.takeover {
			v.ForgetPending()
		}
		_, err := v.compare(map[string]int{"m": tt.mail}, map[string]int{"m": tt.events})
		if got != tt.want || (err != nil) != tt.waits {
			t.Errorf("%s: got %q and %v, want %q and waiting %v", name, got, err, tt.want, tt.waits)
		}
	}
}
