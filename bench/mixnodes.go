package bench

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A MixNode reports one node's hardware, and its resource usage in a load step. The figures of a
// node that MixConfig.Kill has killed cover the time until then.
type MixNode struct {
	Metrics  string  `json:"metrics"` // address of its metrics listener
	Machine  string  `json:"machine"`
	CPUs     float64 `json:"cpus"` // average number of busy CPUs
	Resident int64   `json:"resident_bytes"`
	Error    string  `json:"error,omitempty"` // why CPUs and Resident are unknown
}

func (n MixNode) remark(number int) string {
	use := fmt.Sprintf("%.2f CPUs busy, %.1f MiB resident", n.CPUs, float64(n.Resident)/(1<<20))
	if n.Error != "" {
		use = "CPU use unknown (" + n.Error + ")"
	}
	return fmt.Sprintf("node %d (%s): %s; hardware: %s", number, n.Metrics, use, n.Machine)
}

// A nodeSample is one reading of a node's metrics.
type nodeSample struct {
	at       time.Time
	machine  string
	started  float64 // Unix time
	cpu      float64 // seconds
	resident float64 // bytes
}

const (
	scrapeTimeout   = 10 * time.Second
	maxMetricsBytes = 16 << 20
	maxMetricValue  = 1 << 60
	maxMachineText  = 200
)

// scrape reads the metrics listener at addr.
func scrape(ctx context.Context, addr string) (nodeSample, error) {
	ctx, cancel := context.WithTimeout(ctx, scrapeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/metrics", nil)
	if err != nil {
		return nodeSample{}, err
	}
	transport := http.Transport{DisableKeepAlives: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nodeSample{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nodeSample{}, fmt.Errorf("HTTP status %d", resp.StatusCode)
	}
	return parseMetrics(resp.Body)
}

// parseMetrics extracts a sample from the Prometheus text format.
func parseMetrics(r io.Reader) (nodeSample, error) {
	s := nodeSample{at: time.Now(), cpu: -1}
	fields := map[string]*float64{
		"process_cpu_seconds_total": &s.cpu, "process_resident_memory_bytes": &s.resident, "process_start_time_seconds": &s.started,
	}
	lines := bufio.NewScanner(io.LimitReader(r, maxMetricsBytes))
	for lines.Scan() {
		if label, ok := strings.CutPrefix(lines.Text(), `covey_machine_info{description="`); ok {
			s.machine = printableUpTo(strings.TrimSuffix(label, `"} 1`), maxMachineText)
		}
		name, text, _ := strings.Cut(lines.Text(), " ")
		if fields[name] == nil {
			continue
		}
		value, err := strconv.ParseFloat(text, 64)
		if err != nil || !(value >= 0 && value < maxMetricValue) {
			return nodeSample{}, malformed(lines.Bytes())
		}
		*fields[name] = value
	}
	if lines.Err() == nil && s.cpu < 0 {
		return nodeSample{}, errors.New("process_cpu_seconds_total is missing")
	}
	return s, lines.Err()
}

// A nodeMeter measures one node in one load step. An unreachable node does not end the run, because
// an operator may have stopped it on purpose.
type nodeMeter struct {
	first nodeSample
	err   error // from reading first
	once  sync.Once
	node  MixNode
}

func startMeter(ctx context.Context, addr string) *nodeMeter {
	m := &nodeMeter{node: MixNode{Metrics: addr, Machine: unknown}}
	m.first, m.err = scrape(ctx, addr)
	if m.first.machine != "" {
		m.node.Machine = m.first.machine
	}
	return m
}

// stop ends the measurement. Later calls return the same result.
func (m *nodeMeter) stop(ctx context.Context) MixNode {
	m.once.Do(func() {
		last, err := scrape(ctx, m.node.Metrics)
		switch {
		case m.err != nil:
			m.node.Error = cause(m.err)
		case err != nil:
			m.node.Error = cause(err)
		case last.started > m.first.started+1 || last.cpu < m.first.cpu: // the kernel rounds its boot time
			m.node.Error = "the node restarted"
		default:
			m.node.CPUs = (last.cpu - m.first.cpu) / last.at.Sub(m.first.at).Seconds()
			m.node.Resident = int64(last.resident)
		}
	})
	return m.node
}
