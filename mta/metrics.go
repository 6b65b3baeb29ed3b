package mta

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
)

// The labels of look-ups. A map that does not exist counts as "other".
var (
	mapNames = [...]string{"transport", "mailbox", "alias", "senders", "domain", "other"}
	outcomes = [...]string{"found", "nothing", "refused", "later"}
)

// counts is how many counters of look-ups there are.
const counts = len(mapNames) * len(outcomes)

// countOf returns the number of the counter for a look-up.
func countOf(name string, err error) int {
	m := slices.Index(mapNames[:], name)
	if m < 0 {
		m = len(mapNames) - 1
	}
	outcome := "later"
	switch kind := covey.KindOf(err); {
	case err == nil:
		outcome = "found"
	case kind == covey.NotFound:
		outcome = "nothing"
	case kind == covey.Invalid:
		outcome = "refused"
	}
	return m*len(outcomes) + slices.Index(outcomes[:], outcome)
}

// lookupCounters count look-ups. Tries to log in are package logon's.
type lookupCounters struct {
	*prometheus.CounterVec
	gather func() // adds those of the sidecar; nil: there is none
}

func newLookupCounters() *lookupCounters {
	return &lookupCounters{CounterVec: prometheus.NewCounterVec(prometheus.CounterOpts{
		Name: "covey_mta_lookups_total",
		Help: "Look-ups of an MTA, by map and outcome: found, nothing, later (it is to ask again), refused.",
	}, []string{"map", "outcome"})}
}

// add adds to the counter with a number of countOf.
func (c *lookupCounters) add(counter int, n uint64) {
	c.WithLabelValues(mapNames[counter/len(outcomes)], outcomes[counter%len(outcomes)]).Add(float64(n))
}

// Collect implements prometheus.Collector.
func (c *lookupCounters) Collect(to chan<- prometheus.Metric) {
	if c.gather != nil {
		c.gather()
	}
	c.CounterVec.Collect(to)
}

// Collectors returns the Server's metrics, which no registry knows yet.
func (s *Server) Collectors() []prometheus.Collector {
	if s.feed == nil {
		return []prometheus.Collector{s.counters}
	}
	return []prometheus.Collector{s.counters, s.feed.failures}
}
