package node

import (
	"os"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/internal/machine"
)

// machineInfo returns the metric from which covey bench mix reports a node's hardware.
func machineInfo() prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "covey_machine_info", Help: "Always 1. The label describes the machine's CPUs, memory and operating system.",
		ConstLabels: prometheus.Labels{"description": machine.Describe(os.DirFS("/proc"))},
	}, func() float64 { return 1 })
}
