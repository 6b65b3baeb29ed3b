package outbound

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/covey-mail/covey/storage"
)

// retryDelays returns the delays that a new Service chooses for a recipient and for an unreachable site.
func retryDelays(source rand.Source) (recipient, site []time.Duration) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	s := New(Config{Source: source}).sender
	for range 50 {
		recipient = append(recipient, s.retryDelay(&storage.OutgoingMessage{Time: now}, storage.OutgoingRecipient{Tries: 1}, now))
		site = append(site, s.jitter.siteBackoff(1))
	}
	return recipient, site
}

func TestJitterRepeatsWithItsSeed(t *testing.T) {
	all := func(source rand.Source) []time.Duration { return slices.Concat(retryDelays(source)) }
	if !slices.Equal(all(rand.NewPCG(1, 2)), all(rand.NewPCG(1, 2))) {
		t.Error("the same seed gives different delays")
	}
	if slices.Equal(all(rand.NewPCG(1, 2)), all(rand.NewPCG(3, 4))) {
		t.Error("different seeds give the same delays")
	}
	if slices.Equal(all(nil), all(nil)) {
		t.Error("two services without a source retry at the same times")
	}
}

func TestJitterIsTwentyPercent(t *testing.T) {
	recipient, site := retryDelays(rand.NewPCG(1, 2))
	for mean, delays := range map[time.Duration][]time.Duration{5 * time.Minute: recipient, time.Minute: site} {
		low, high := slices.Min(delays), slices.Max(delays)
		if low < mean*8/10 || low > mean*9/10 || high < mean*11/10 || high > mean*12/10 {
			t.Errorf("delays range from %v to %v, want %v ± 20%%", low, high, mean)
		}
	}
}
