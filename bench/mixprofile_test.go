package bench

import (
	"math"
	"math/rand/v2"
	"testing"
)

// What was published of SPECmail2001: sums, means, the rates of a million users, and
// what its mailboxes hold.
func TestSM01AsPublished(t *testing.T) {
	p := &sm01
	for name, tt := range map[string]struct{ got, want, within float64 }{
		"sizes, %":                      {p.sizes.sum(), 100, 0.001},
		"mean size":                     {p.sizes.mean(), 24_530, 10},
		"recipients, %":                 {p.recipients.sum(), 100, 0.001},
		"mean recipients":               {p.recipients.mean(), 2, 0.005},
		"mail from users a second":      {p.rates[fromUsers] * 1e6, 83.33, 0.01},
		"mail from elsewhere a second":  {p.rates[fromRemote] * 1e6, 75, 0.01},
		"first checks a second":         {p.rates[firstCheck] * 1e6, 41.67, 0.01},
		"next checks a second":          {p.rates[repeatCheck] * 1e6, 125, 0.01},
		"sessions of 1,000 users":       {p.rate(1000, 1), 0.325, 0.001},
		"empty mailboxes, %":            {p.steadyCounts[0].weight, 26.50, 0.01},
		"mailboxes with 1 message, %":   {p.steadyCounts[1].weight, 16.11, 0.01},
		"mailboxes with 10 messages, %": {p.steadyCounts[10].weight, 1.80, 0.01},
		"mailboxes with 29 messages, %": {p.steadyCounts[29].weight, 0.02, 0.01},
		"messages in a mailbox":         {p.steadyCounts.mean(), 3.41, 0.01},
	} {
		if math.Abs(tt.got-tt.want) > tt.within {
			t.Errorf("%s: %g, want %g", name, tt.got, tt.want)
		}
	}
}

// The mean that all mail of that provider had.
func TestSizesOfToday(t *testing.T) {
	if mean := today.sizes.mean(); math.Abs(mean-194_000) > 2000 {
		t.Errorf("mean size %g, want some 194,000", mean)
	}
}

func TestDrawFollowsTheShares(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	const draws = 100_000
	seen := make(map[int]int)
	for range draws {
		seen[sm01.recipients.draw(r)]++
	}
	for _, e := range sm01.recipients {
		if want := e.weight / 100 * draws; math.Abs(float64(seen[e.value])-want) > 5*math.Sqrt(want) {
			t.Errorf("%d recipients: %d times, want some %.0f", e.value, seen[e.value], want)
		}
	}
	if len(seen) != len(sm01.recipients) {
		t.Errorf("%d values, want %d", len(seen), len(sm01.recipients))
	}
}
