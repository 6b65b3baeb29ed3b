package paper

import (
	"fmt"
	"strings"
	"testing"
)

func TestTally(t *testing.T) {
	subject := func(n int) string { return fmt.Sprintf("Subject: covey-paper-1-%d.\n", n) }
	for _, tt := range []struct {
		name  string
		boxes map[int]string
		want  string // part of the error; empty: none
	}{
		{"all there", map[int]string{0: subject(0) + subject(1), 1: subject(2)}, ""},
		{"lost", map[int]string{0: subject(0), 1: subject(2)}, "1 were lost, 0 duplicated and 0 misplaced"},
		{"doubled", map[int]string{0: subject(0) + subject(1) + subject(1), 1: subject(2)}, "0 were lost, 1 duplicated and 0 misplaced"},
		{"misplaced", map[int]string{0: subject(0) + subject(1) + subject(2)}, "0 were lost, 0 duplicated and 1 misplaced"},
		{"of another run", map[int]string{0: subject(0) + subject(1) + "covey-paper-2-1.", 1: subject(2) + subject(77) + "covey-paper-1-"}, ""},
	} {
		c := newTally("covey-paper-1-", []int{0, 0, 1})
		for user, text := range tt.boxes {
			c.scan(user, []byte(text))
		}
		if err := c.err(); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: %v, want %q", tt.name, err, tt.want)
		}
	}
}

func TestUserNumber(t *testing.T) {
	if n, ok := userNumber(userAddress(3123)); userName(3123) != "s0003123" || !ok || n != 3123 {
		t.Errorf("%s is %d, %v", userAddress(3123), n, ok)
	}
	for _, name := range []string{"", "s", "x12", "s-1", "postmaster@example.org"} {
		if _, ok := userNumber(name); ok {
			t.Errorf("%q is taken for an account", name)
		}
	}
}

func FuzzTally(f *testing.F) {
	f.Add([]byte("covey-paper-1-0."))
	f.Add([]byte("covey-paper-1-99999999999999999999999999."))
	f.Fuzz(func(t *testing.T, text []byte) {
		newTally("covey-paper-1-", []int{0, 1}).scan(0, text)
	})
}
