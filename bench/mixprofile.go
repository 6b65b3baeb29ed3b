package bench

import (
	"math"
	"math/rand/v2"
	"time"
)

// A profile describes user behavior during the peak hour.
type profile struct {
	name           string
	label          string // title of the results
	rates          [numStreams]float64
	sizes          distribution // message sizes in bytes
	recipients     distribution // recipients per message
	steadyCounts   distribution // messages per mailbox in the steady state
	remoteShare    float64
	modemShare     float64 // fraction of users on a modem
	retryShare     float64 // fraction of mailboxes that are polled repeatedly
	recheckSeconds float64 // minimum seconds between checks of such a mailbox

	protocol  Protocol // POP3 or IMAP
	actions   int      // actions per IMAP session, excluding startup commands
	keeps     int      // messages that users leave in a mailbox
	idleShare float64  // fraction of users with a permanent IDLE session
}

// profiles lists the valid values of MixConfig.Profile.
var profiles = []*profile{&sm01, &imapProfile, &today}

// imapProfile models users who leave their mail on the server. SPECmail2009 specifies 4.8 sessions
// per user per hour, but does not publish their commands. Sessions therefore follow Apache James's
// Gatling scenario: one action every ten seconds for two minutes (the time that users of the Domino
// mail server spend reading). Mail is sent and received as in sm01, but over a LAN. Mailboxes hold
// 30 messages, as in Dovecot's imaptest.
var imapProfile = profile{
	name:         "imap",
	label:        "SM01-profile mail read via IMAP, not a SPECmail result",
	rates:        [numStreams]float64{fromUsers: sm01.rates[fromUsers], fromRemote: sm01.rates[fromRemote], firstCheck: 4.8 / 3600},
	sizes:        sm01.sizes,
	recipients:   sm01.recipients,
	steadyCounts: distribution{{30, 100}},
	remoteShare:  sm01.remoteShare,
	protocol:     IMAP, actions: 12, keeps: 30,
}

// The today profile is imapProfile with the message sizes that Deutsche Telekom measured on a
// billion messages in 2017. Each size represents a range, and the largest is chosen to give the
// published mean of 194 kB. Half of the users have a phone or mail client in IDLE. The study did
// not include message rates, so those are the same as in imapProfile.
var today = profile{
	name:  "today",
	label: "2017 message sizes, read via IMAP, not a SPECmail result",
	rates: imapProfile.rates,
	sizes: distribution{
		{700, 0.9}, {2500, 22.4}, {7000, 7.9}, {22_000, 35.1}, {70_000, 15.6}, {220_000, 13.8}, {700_000, 1.6}, {4_750_000, 2.8},
	},
	recipients:   sm01.recipients,
	steadyCounts: distribution{{30, 100}},
	remoteShare:  sm01.remoteShare,
	protocol:     IMAP, actions: 12, keeps: 30, idleShare: 0.5,
}

// A stream is one kind of session. Sessions arrive independently of each other.
type stream int

const (
	fromUsers   stream = iota // a user sends a message
	fromRemote                // a remote server delivers a message
	firstCheck                // a user reads new mail
	repeatCheck               // a user checks again soon afterwards, usually finding nothing
	numStreams
)

// modemRate is the throughput of a 56 kbit/s modem in bytes per second.
const modemRate = 6000

// sm01 is the ISP customer profile of SPECmail2001. Each day a user sends 2 messages, receives 4,
// and checks mail 4 times. Three of those checks find an empty mailbox. The peak hour has 15% of
// the daily traffic. A KB is 1,000 bytes.
var sm01 = profile{
	name:  "sm01",
	label: "SM01-profile load, not a SPECmail result",
	rates: [numStreams]float64{
		fromUsers: 2 * 0.15 / 3600, fromRemote: 2 * 0.9 * 0.15 / 3600,
		firstCheck: 1 * 0.15 / 3600, repeatCheck: 3 * 0.15 / 3600,
	},
	sizes: distribution{
		{1000, 10.20}, {2000, 30.71}, {3000, 20.59}, {4000, 10.78}, {5000, 5.88}, {6000, 3.74}, {10_000, 7.44},
		{100_000, 9.79}, {1000_000, 0.69}, {2675_000, 0.18},
	},
	recipients: distribution{
		{1, 85.73}, {2, 1.66}, {3, 1.49}, {4, 1.34}, {5, 1.20}, {6, 1.08}, {7, 0.97}, {8, 0.88}, {9, 0.79}, {10, 0.71},
		{11, 0.64}, {12, 0.58}, {13, 0.52}, {14, 0.47}, {15, 0.42}, {16, 0.38}, {17, 0.34}, {18, 0.31}, {19, 0.28}, {20, 0.21},
	},
	steadyCounts:   steadyState(0.925, 3.7, 1, 0.3, 3),
	remoteShare:    0.9,
	modemShare:     0.9,
	retryShare:     0.075,
	recheckSeconds: 300,
	protocol:       POP3,
}

// longestTransfer returns the time a modem needs for the largest message.
func (p *profile) longestTransfer() time.Duration {
	return time.Duration(p.sizes[len(p.sizes)-1].value) * time.Second / modemRate
}

// steadyState returns the long-run distribution of messages per mailbox. The first argument is the
// fraction of mailboxes in which the ratio of new messages to mail checks is arrivals:checks. In
// the other mailboxes, that ratio is restArrivals:restChecks.
func steadyState(fraction, arrivals, checks, restArrivals, restChecks float64) distribution {
	const maxMessages = 29
	r, q := arrivals/(arrivals+checks), restArrivals/(restArrivals+restChecks)
	list := make(distribution, maxMessages+1)
	for n := range list {
		list[n] = weighted{n, 100 * (fraction*(1-r)*math.Pow(r, float64(n)) + (1-fraction)*(1-q)*math.Pow(q, float64(n)))}
	}
	return list
}

// A distribution is a list of weighted values. The weights need not add up to 100.
type distribution []weighted

type weighted struct {
	value  int
	weight float64
}

func (s distribution) sum() (sum float64) {
	for _, e := range s {
		sum += e.weight
	}
	return sum
}

func (s distribution) mean() (mean float64) {
	for _, e := range s {
		mean += float64(e.value) * e.weight
	}
	return mean / s.sum()
}

func (s distribution) deviation() float64 {
	mean, sum := s.mean(), 0.0
	for _, e := range s {
		sum += (float64(e.value) - mean) * (float64(e.value) - mean) * e.weight
	}
	return math.Sqrt(sum / s.sum())
}

// maxGap compares the observed message counts with s, whose values must be 0, 1, 2 and so on. It
// returns the value at which their cumulative distributions differ most, and both fractions there.
func (s distribution) maxGap(counts []int) (value int, got, expected float64) {
	have := make([]float64, len(s))
	for _, n := range counts {
		if n < len(s) {
			have[n] += 1 / float64(len(counts))
		}
	}
	total, gap, sum, want := s.sum(), -1.0, 0.0, 0.0
	for n, e := range s {
		sum, want = sum+have[n], want+e.weight/total
		if d := math.Abs(sum - want); d > gap {
			value, got, expected, gap = n, sum, want, d
		}
	}
	return value, got, expected
}

func (s distribution) draw(r *rand.Rand) int {
	at := r.Float64() * s.sum()
	for _, e := range s {
		if at -= e.weight; at < 0 {
			return e.value
		}
	}
	return s[len(s)-1].value
}
