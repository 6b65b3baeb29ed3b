package keys

import (
	"errors"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/internal/routing"
)

func TestRoutePasswordSurvivesRotation(t *testing.T) {
	const password = " pässword "
	w := newWorld(t)
	r := routing.Route{Kind: routing.Sender, Match: "example.org", Hop: routing.Hop{Host: "relay.example", User: "u"}}
	if err := w.SetRoute(t.Context(), directory.SetRoute{Route: r}, password); err != nil {
		t.Fatal(err)
	}
	sealed := w.dir.Routes().All()[0].Hop.Password
	for _, secrets := range [][]peer.Secret{{{3}}, {{2}, {1}}, {{2}}} { // the first cannot decrypt it
		w.secrets = secrets
		if err := w.Reseal(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	if got, err := w.OpenRoutePassword(w.dir.Routes().All()[0].Hop.Password); err != nil || got != password {
		t.Errorf("got %q, %v; want %q", got, err, password)
	}
	if _, err := w.OpenRoutePassword(sealed); !errors.Is(err, covey.Denied) {
		t.Errorf("without the old secret: %v", err)
	}
}
