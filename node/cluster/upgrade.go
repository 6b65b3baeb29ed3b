package cluster

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/node/internal/upgrade"
)

func newUpgrade(cfg MemberConfig) *upgrade.Service {
	s := &upgrade.Service{
		Self:        cfg.Folder.ID,
		Supported:   cfg.Links.cfg.Level,
		Mode:        upgrade.Mode(cfg.Finalize),
		Directory:   cfg.Directory,
		Logger:      cfg.Logger.With("component", "node"),
		SupportedBy: cfg.Links.lineage.SupportedBy,
	}
	cfg.Metrics.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_upgrade_waiting", Help: "1 while all nodes are upgraded and the upgrade waits for covey cluster finalize.",
	}, func() float64 {
		if u := s.Pending(); u != nil && u.Waiting {
			return 1
		}
		return 0
	}))
	return s
}
