package bench

import (
	"context"
	"fmt"
	"time"
)

// MixCacheMisses estimates the CPU use that time compression hides. A few accounts log in so often
// that their passwords stay cached, which those of the users they stand for would not.
type MixCacheMisses struct {
	Logins  float64 `json:"logins_per_second"`
	CostMS  float64 `json:"cpu_ms_per_miss"`
	Assumed bool    `json:"cost_assumed,omitempty"` // the server's real cost is unknown
	CPUs    float64 `json:"cpus"`                   // if every node caches every password for a day, as Covey does
	MaxCPUs float64 `json:"cpus_at_most"`           // if every login misses
}

// assumedMissCost is about what Covey needs with its default hashes.
const assumedMissCost = 12 * time.Millisecond

// peakHourShare is the fraction of a day's sessions that fall into the simulated hour.
const peakHourShare = 0.15

// cacheMisses returns the estimate for a load, or nil if no misses are hidden.
func (m *mix) cacheMisses(l *MixLoad) *MixCacheMisses {
	cost := m.cfg.CacheMissCost
	if l.Faster <= 1 || cost < 0 {
		return nil
	}
	e := &MixCacheMisses{Assumed: cost == 0}
	if e.Assumed {
		cost = assumedMissCost
	}
	perUser := m.profile.rates[firstCheck] + m.profile.rates[repeatCheck]
	if m.cfg.Auth {
		perUser += m.profile.rates[fromUsers]
	}
	// A miss is followed by a day in which the user's logins at that node are hits.
	hits := perUser * time.Hour.Seconds() / peakHourShare / float64(len(m.reading.addrs()))
	e.Logins = perUser * l.users()
	e.CostMS = 1000 * cost.Seconds()
	e.MaxCPUs = e.Logins * cost.Seconds()
	e.CPUs = e.MaxCPUs / (1 + hits)
	return e
}

func (e *MixCacheMisses) remark() string {
	source := "measured for Covey's default hashes"
	if e.Assumed {
		source = "assumed"
	}
	return fmt.Sprintf("time compression hides password cache misses: at %.0f ms each (%s), real users would need %.2f more CPUs if passwords are cached for a day, and %.2f if all %.0f logins per second miss",
		e.CostMS, source, e.CPUs, e.MaxCPUs, e.Logins)
}

// warmPasswords logs every user in at every node of a cluster. Otherwise a day's cache misses would
// fall into the first seconds of a compressed load. With one node, counting the mail has done that.
func (m *mix) warmPasswords(ctx context.Context) error {
	addrs := m.reading.addrs()
	if len(addrs) == 1 || m.cfg.Compression <= 1 {
		return nil
	}
	return m.forEachUser(ctx, "cache passwords", func(ctx context.Context, worker int) (func(int) error, func()) {
		s := m.reader(newTarget(m.reading, worker))
		return func(user int) error {
			for range addrs { // each connection goes to the next address
				if s.connect(ctx) == nil && s.authenticate(user) == nil {
					_, _ = s.messages() // the load reports a node that keeps failing
				}
				s.close()
			}
			return nil
		}, s.close
	})
}
