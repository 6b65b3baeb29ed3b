package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/membership"
	"github.com/covey-mail/covey/node/internal/lineage"
)

// openLineage registers the history check. A caller would take a node without it for an older version,
// so this precedes the listeners.
func (l *Links) openLineage() {
	l.lineage = lineage.New(lineage.Config{
		Folder: l.cfg.Folder, Net: l.Net, Method: methodLineage, Accepting: l.cfg.AcceptOlderDisks, Logger: l.log,
		Addr: l.addr, JoinAddrs: l.joinAddrs, Level: l.cfg.Level, Version: clipVersion(l.cfg.Version),
		OwnAddr: func() string { return l.Info().Peer },
		Alive: func(id covey.NodeID) bool {
			m, known := l.Gossiped(id)
			return known && m.State == membership.Alive
		},
	})
	l.HandleJoin(methodLineage, l.lineage.Serve)
	l.cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_history_conflicts", Help: "Nodes whose history differs from this node's, because of a rolled-back disk or a split cluster.",
	}, func() float64 { return float64(len(l.lineage.Conflicts())) }))
}

// Lineage returns the checker that compares this node's history with those of the others.
func (l *Links) Lineage() *lineage.Checker { return l.lineage }
