package itip

import "testing"

func TestRepliesForThunderbird(t *testing.T) {
	const (
		byClient = "ORGANIZER;SCHEDULE-AGENT=CLIENT:mailto:ann@example.org"
		filed    = "X-MOZ-RECEIVED-SEQUENCE:1"
		second   = "SEQUENCE:1"
	)
	for _, tt := range []struct {
		name, old, next string
		replies         int
	}{
		{"accepted", "", ev(byClient, filed, second, bobYes), 1},
		{"not answered", "", ev(byClient, filed, bob), 0},
		{"moved", ev(bobYes), ev(byClient, filed, second, bobYes, noon), 1},
		{"one moved", ev(daily, bobYes), ev(daily, bobYes) + on(2, byClient, filed, second, bobYes, moved2), 1},
		{"renamed", ev(bobYes), ev(byClient, filed, bobYes, "SUMMARY:b"), 0},
		{"encrypted", "", ev(byClient, filed, bobYes, "X-MOZ-RECEIVED-ENCRYPTED:TRUE"), 0},
		{"another client", "", ev(byClient, bobYes), 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := Change{Old: parse(t, tt.old), New: parse(t, tt.next), Me: is("bob"), Now: now}
			stored, err := Prepare(c)
			if err != nil {
				t.Fatal(err)
			}
			c.New = stored
			messages, err := Messages(c)
			if err != nil || len(messages) != tt.replies {
				t.Fatalf("got %d replies, %v, want %d", len(messages), err, tt.replies)
			}
			for _, m := range messages {
				if m.Answer != Accepted || versionOf(m.Calendar.Children[0]).sequence != 1 {
					t.Errorf("got %s, want an acceptance of sequence 1", m.Calendar.Encode())
				}
			}
		})
	}
}
