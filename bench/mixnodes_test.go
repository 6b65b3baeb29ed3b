package bench

import (
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

const sampleMetrics = `# TYPE covey_machine_info gauge
covey_machine_info{description="8 CPUs (Abacus 9)"} 1
process_cpu_seconds_total 100
process_resident_memory_bytes 1.5e+06
process_start_time_seconds 1000
`

func TestNodeMeter(t *testing.T) {
	for second, wantErr := range map[string]string{
		sampleMetrics + "process_cpu_seconds_total 200100\n": "",
		sampleMetrics + "process_start_time_seconds 2000\n":  "the node restarted",
		"<html>": "process_cpu_seconds_total is missing",
	} {
		pages := make(chan string, 2)
		pages <- sampleMetrics
		pages <- second
		close(pages)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, <-pages) }))
		m := startMeter(t.Context(), server.Listener.Addr().String())
		m.first.at = m.first.at.Add(-100_000 * time.Second)
		got := m.stop(t.Context())
		server.Close()
		if got.Error != wantErr || got.Machine != "8 CPUs (Abacus 9)" {
			t.Errorf("got %+v, want the error %q", got, wantErr)
		}
		if wantErr == "" && (math.Abs(got.CPUs-2) > 0.01 || got.Resident != 1_500_000) {
			t.Errorf("got %+v, want 2 CPUs and 1.5 MB", got)
		}
		if again := m.stop(t.Context()); again != got {
			t.Errorf("after the node has gone: got %+v, want %+v", again, got)
		}
	}
}

func FuzzParseMetrics(f *testing.F) {
	f.Add(sampleMetrics)
	f.Add("process_cpu_seconds_total NaN\n")
	f.Add(strings.Replace(sampleMetrics, "Abacus", "\x1b[2J", 1))
	f.Fuzz(func(t *testing.T, text string) {
		s, err := parseMetrics(strings.NewReader(text))
		valid := s.cpu >= 0 && !math.IsInf(s.cpu, 0) && len(s.machine) <= maxMachineText && !strings.Contains(s.machine, "\x1b")
		if err == nil && !valid {
			t.Errorf("got %+v", s)
		}
	})
}
