package mta

import (
	"os/exec"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

func TestDeprecatedSidecarAPI(t *testing.T) {
	if err := RunSidecar(nil); err != nil {
		t.Errorf("RunSidecar: %v", err)
	}
	r := newRig(t, func(c *Config) {
		c.Sidecar = func() *exec.Cmd { t.Error("Config.Sidecar was called"); return nil }
	})
	if got := r.ask("domain", "example.org"); got != "example.org" {
		t.Errorf("domain lookup: %q", got)
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(r.Collectors()...)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]float64)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			got[f.GetName()] += m.GetCounter().GetValue()
		}
	}
	if n, ok := got["covey_mta_sidecar_failures_total"]; !ok || n != 0 || got["covey_mta_lookups_total"] != 1 {
		t.Errorf("metrics: %v, want one lookup and the sidecar counter at zero", got)
	}
}
