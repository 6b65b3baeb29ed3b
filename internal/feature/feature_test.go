package feature

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
)

func TestFeatureIsOnFromItsLevel(t *testing.T) {
	for level, want := range map[uint32]bool{0: false, 23: false, 24: true, 25: true} {
		on := Invitations.On(level)
		err := Invitations.Require(level)
		if on != want || (err == nil) != want {
			t.Errorf("level %d: On = %v and Require = %v, want on = %v", level, on, err, want)
		}
	}
}

func TestErrorsMatch(t *testing.T) {
	err := fmt.Errorf("invite: %w", Invitations.Require(1))
	for target, want := range map[error]bool{covey.Unavailable: true, ErrUpgrading: true, Invitations.Err(): true, Snooze.Err(): false} {
		if got := errors.Is(err, target); got != want {
			t.Errorf("errors.Is(%q) = %v, want %v", target, got, want)
		}
	}
	if errors.Is(Transfer.Denied(), covey.Unavailable) {
		t.Error("Denied matches Unavailable, so callers would retry")
	}
}

func TestUsersSeeFeatureAndAdvice(t *testing.T) {
	for kind, err := range map[covey.Kind]error{covey.Unavailable: SecureAccount.Err(), covey.Denied: SecureAccount.Denied()} {
		if got := covey.KindOf(err); got != kind {
			t.Errorf("got kind %v, want %v", got, kind)
		}
		shown := covey.BoundOf(err, "")
		for _, want := range []string{"secure an account", "finish the upgrade", "`covey status`", "`covey cluster finalize`", "disable the account instead"} {
			if !strings.Contains(shown, want) {
				t.Errorf("%q lacks %q", shown, want)
			}
		}
	}
}
