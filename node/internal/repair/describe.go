package repair

import (
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
)

// shownFor is how long status lists a finished repair.
const shownFor = 7 * 24 * time.Hour

// Describe returns the current or recent repair of this node's replica of a shard, if there is one.
func (l *Ledger) Describe(id covey.ShardID) []admin.Repair {
	e := l.all()[id]
	r := admin.Repair{Node: l.file.folder.ID.String(), Shard: id, Cause: e.Cause, Since: e.Since, Detail: e.waiting}
	switch {
	case e.damaged():
		r.State = admin.RepairDamaged
	case e.Stage == copying:
		r.State = admin.RepairCopying
	case e.Stage == repaired && time.Since(e.Since) < shownFor:
		r.State = admin.RepairDone
	default:
		return nil
	}
	return []admin.Repair{r}
}

// Collectors returns the metrics of the Ledger. They are gauges, because a counter would not survive the
// restart in a repair of the directory.
func (l *Ledger) Collectors() []prometheus.Collector {
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "covey_databases_damaged", Help: "Databases on this node that are damaged, or are being replaced because they were.",
		}, func() float64 { return float64(l.count(found, dropping, copying)) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "covey_databases_repaired", Help: "Databases on this node that were repaired in the last 24 hours.",
		}, func() (n float64) {
			for _, e := range l.all() {
				recent := e.Stage == repaired && time.Since(e.Since) < minInterval
				if recent || e.tooSoon() { // the latter is damaged again
					n++
				}
			}
			return n
		}),
	}
}

func (l *Ledger) count(stages ...stage) (n int) {
	for _, e := range l.all() {
		if slices.Contains(stages, e.Stage) {
			n++
		}
	}
	return n
}
