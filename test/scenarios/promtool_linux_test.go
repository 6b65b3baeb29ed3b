package scenarios

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/test/process"
)

const alertRules = "../../deploy/prometheus/alerts.yml"

// leadMinutes is how long the first scrape of a recording lasts.
const leadMinutes = 5

// A recording evaluates the alert rules on two scrapes of real nodes: one from before a fault, and a
// current one. It stretches them in time, with one sample per minute.
type recording struct {
	t       *testing.T
	nodes   []*process.Node
	started time.Time
	before  map[string]float64

	// repeat is the interval at which counters increase again as they did between the scrapes, as if
	// clients kept trying. If it is 0, they increase once.
	repeat time.Duration
}

// record takes the first scrape.
func record(t *testing.T, nodes ...*process.Node) *recording {
	r := &recording{t: t, nodes: nodes, started: time.Now()}
	r.before = r.scrape()
	return r
}

// scrape returns the series that the rules name, with the labels that Prometheus adds.
func (r *recording) scrape() map[string]float64 {
	rules, err := os.ReadFile(alertRules)
	if err != nil {
		r.t.Fatal(err)
	}
	sample := regexp.MustCompile(`(?m)^(\w+)(?:\{(.*)\})? (\S+)$`)
	values := map[string]float64{}
	for i, n := range r.nodes {
		text := "up 0"
		if n.State() == nil {
			text = "up 1\n" + command(r.t, "", "curl", "-fsS", "--noproxy", "*", "http://"+n.Addr("metrics")+"/metrics")
		}
		for _, m := range sample.FindAllStringSubmatch(text, -1) {
			value, err := strconv.ParseFloat(m[3], 64)
			if err != nil {
				r.t.Fatal(err)
			}
			if strings.HasSuffix(m[1], "_timestamp_seconds") && value > 0 { // promtool's clock starts at 0
				value = max(1, value-float64(r.started.Unix()))
			}
			if strings.Contains(string(rules), m[1]) {
				values[fmt.Sprintf(`%s{job="covey",instance="%d",%s}`, m[1], i, m[2])] = value
			}
		}
	}
	return values
}

// stretch scrapes again and returns promtool's input series, up to the given minute.
func (r *recording) stretch(end int) string {
	var b strings.Builder
	for series, value := range r.scrape() {
		before, existed := r.before[series]
		fmt.Fprintf(&b, "  - series: %q\n    values: ", series)
		for minute := range end + 1 {
			elapsed := time.Duration(minute-leadMinutes) * time.Minute
			switch {
			case elapsed < 0 && !existed:
				b.WriteString(" _")
			case elapsed < 0:
				fmt.Fprintf(&b, " %f", before)
			case r.repeat > 0 && strings.Contains(series, "_total{"):
				fmt.Fprintf(&b, " %f", value+(value-before)*float64(elapsed/r.repeat))
			default:
				fmt.Fprintf(&b, " %f", value)
			}
		}
		b.WriteString("\n")
	}
	return b.String()
}

// expect waits for a state of the nodes that fires exactly the given alerts if it lasts for d. The names
// lack the prefix Covey.
func (r *recording) expect(d time.Duration, alerts ...string) {
	r.t.Helper()
	const format = `rule_files: [%q]
evaluation_interval: %dm
tests:
- interval: 1m
  input_series:
%s
  promql_expr_test:
  - expr: group by (alertname) (max_over_time(ALERTS{alertstate="firing"}[1w]))
    eval_time: %dm
    exp_samples: [%s]
`
	rules, err := filepath.Abs(alertRules)
	if err != nil {
		r.t.Fatal(err)
	}
	var want []string
	for _, name := range alerts {
		want = append(want, fmt.Sprintf(`{labels: '{alertname="Covey%s"}', value: 1}`, name))
	}
	end := leadMinutes + int(d.Minutes())
	step := 1 + int(d.Hours()) // evaluations take most of the time
	file := filepath.Join(r.t.TempDir(), "test.yml")
	waitFor(r.t, fmt.Sprint("the alerts ", alerts), func() string {
		text := fmt.Appendf(nil, format, rules, step, r.stretch(end), end, strings.Join(want, ", "))
		if err := os.WriteFile(file, text, 0o600); err != nil {
			r.t.Fatal(err)
		}
		if out, err := exec.CommandContext(r.t.Context(), "promtool", "test", "rules", file).CombinedOutput(); err != nil {
			return fmt.Sprintf("%v\n%s", err, out)
		}
		return ""
	})
}
