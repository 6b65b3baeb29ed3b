package node

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.yaml.in/yaml/v3"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// exportedLabels returns the labels of each metric of a node. It also reads the descriptions, because a
// metric with labels has no samples until it is used.
func exportedLabels(t *testing.T, n *Node) map[string][]string {
	metrics := map[string][]string{"up": nil}
	descs := make(chan *prometheus.Desc)
	go func() {
		n.metrics.Describe(descs)
		close(descs)
	}()
	format := regexp.MustCompile(`fqName: "(\w+)".*constLabels: \{(.*)\}, variableLabels: \{(.*)\}\}`)
	for d := range descs {
		if m := format.FindStringSubmatch(d.String()); m != nil {
			metrics[m[1]] = strings.Split(m[3], ",")
		}
	}
	families, err := n.metrics.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		name := f.GetName()
		for _, l := range f.GetMetric()[0].GetLabel() {
			metrics[name] = append(metrics[name], l.GetName())
		}
		if f.GetType() == dto.MetricType_HISTOGRAM {
			metrics[name+"_bucket"] = append(metrics[name], "le")
		}
	}
	return metrics
}

// unknownNames returns the metrics and labels that a PromQL expression, or the text that formats its
// result, uses and that do not exist.
func unknownNames(metrics map[string][]string, expr, text string) (unknown []string) {
	scraped := []string{"job", "instance"}
	available := slices.Clone(scraped)
	check := func(known []string, pattern, in string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(in, -1) {
			if !slices.Contains(known, m[1]) {
				unknown = append(unknown, m[1])
			}
		}
	}
	grouping := regexp.MustCompile(`\bby \([^)]*\)`)
	selectors := regexp.MustCompile(`\[[^]]*\]`).ReplaceAllString(grouping.ReplaceAllString(expr, "("), "")
	for _, m := range regexp.MustCompile(`\b([a-z_]\w*)(\s*\(|\{[^}]*\})?`).FindAllStringSubmatch(selectors, -1) {
		labels, ok := metrics[m[1]]
		if ok {
			available = append(available, labels...)
			check(slices.Concat(scraped, labels), `(\w+)[=!]~?=?"`, m[2])
		} else if !strings.HasSuffix(m[2], "(") && !slices.Contains([]string{"and", "or", "unless", "offset"}, m[1]) {
			unknown = append(unknown, m[1])
		}
	}
	check(available, `(\w+)[,)]`, strings.Join(grouping.FindAllString(expr, -1), " "))
	check(available, `\{\{ ?(?:\$labels\.)?(\w+)`, text)
	return unknown
}

func TestDashboardAndAlertsUseExistingMetrics(t *testing.T) {
	t.Parallel()
	n := withUsers(t, configWithScanners(t))
	send(t, n, "so that the histograms have samples")
	var metrics map[string][]string
	servertest.WaitFor(t, "the message is counted", func() bool {
		metrics = exportedLabels(t, n)
		return metrics["covey_smtp_message_seconds_bucket"] != nil
	})

	wrong := unknownNames(metrics, `sum by (a) (rate(covey_smtp_messages_total{b="2", result!="4"}[5m])) or c > 1e9`, "{{d}} {{ $labels.e }} {{ $value }}")
	if got := strings.Join(wrong, ""); got != "bcade" {
		t.Fatalf("the check itself finds %q", wrong)
	}

	var alerts struct {
		Groups []struct {
			Rules []struct {
				Alert, Expr string
				Annotations struct{ Summary, Description string }
			}
		}
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr, LegendFormat string }
		}
		Templating struct{ List []struct{ Query string } }
	}
	read := func(name string) []byte {
		b, err := os.ReadFile("../" + name)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	if err := yaml.Unmarshal(read("deploy/prometheus/alerts.yml"), &alerts); err != nil || len(alerts.Groups) != 1 {
		t.Fatalf("%d groups of alerts, error %v", len(alerts.Groups), err)
	}
	if err := json.Unmarshal(read("deploy/grafana/covey.json"), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatalf("%d panels, error %v", len(dashboard.Panels), err)
	}
	check := func(name, expr, text string) {
		if unknown := unknownNames(metrics, expr, text); len(unknown) > 0 {
			t.Errorf("%s uses unknown metrics or labels: %v", name, unknown)
		}
	}
	manual := string(read("docs/guides/monitoring.md"))
	for _, r := range alerts.Groups[0].Rules {
		check(r.Alert, r.Expr, r.Annotations.Summary+r.Annotations.Description)
		if !strings.Contains(manual, "`"+strings.TrimPrefix(r.Alert, "Covey")+"`") {
			t.Errorf("docs/guides/monitoring.md does not list %s", r.Alert)
		}
	}
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			check(p.Title, target.Expr, target.LegendFormat)
		}
	}
	for _, v := range dashboard.Templating.List {
		if m := regexp.MustCompile(`^label_values\((.*), (\w+)\)$`).FindStringSubmatch(v.Query); m != nil {
			check("a variable", m[1], "{{"+m[2]+"}}")
		}
	}
}

// configWithScanners enables the scanners for the sake of their metrics. Neither of them works.
func configWithScanners(t *testing.T) Config {
	rspamd := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(rspamd.Close)
	cfg := config(t.TempDir())
	cfg.Inbound.Clamd, cfg.Inbound.ClamdDown = filepath.Join(t.TempDir(), "missing.sock"), "pass"
	cfg.Inbound.Rspamd, cfg.Inbound.RspamdDown = rspamd.URL, "pass"
	return cfg
}

// scrape returns the body of /metrics.
func scrape(n *Node) string {
	w := httptest.NewRecorder()
	health{reg: n.metrics}.handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

// Prometheus cannot see the increase that creates a series.
func TestAlertSeriesStartAtZero(t *testing.T) {
	t.Parallel()
	exempt := []string{
		"covey_standby_in_sync", "covey_standby_lag_seconds", // a gauge for each standby
		"covey_certificate_expiry_timestamp_seconds", // a gauge for each certificate
		"covey_disk_until_full_seconds",              // 0 would mean that the disk is full
	}
	rules, err := os.ReadFile("../deploy/prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	metrics := scrape(withUsers(t, configWithScanners(t)))
	selector := regexp.MustCompile(`(covey_\w+)(?:\{(\w+)=~?"([^"]*)"\}|(\{))?`)
	for _, m := range selector.FindAllStringSubmatch(string(rules), -1) {
		name, label, values := m[1], m[2], m[3]
		if m[4] != "" {
			t.Errorf("%s: this test supports only one = or =~ matcher", name)
		}
		for value := range strings.SplitSeq(values, "|") {
			series := name + `\b.*`
			if label != "" {
				series += label + `="` + value + `".*`
			}
			if strings.HasSuffix(name, "_total") {
				series += " 0"
			}
			found := regexp.MustCompile("(?m)^" + series + "$").MatchString(metrics)
			if !found && !slices.Contains(exempt, name) {
				t.Errorf("a new node has no series that matches %s", series)
			}
		}
	}
}

func TestPanicsAreCounted(t *testing.T) {
	t.Parallel()
	n := withUsers(t, config(t.TempDir()))
	log := n.servers.log.With("component", "test")
	log.Error("an ordinary error")
	for _, v := range []any{"a bug", http.ErrAbortHandler} {
		s := httptest.NewServer(logPanics(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(v) }), log))
		if res, err := s.Client().Get(s.URL); err == nil {
			_ = res.Body.Close()
			t.Errorf("panic(%v) did not abort the response", v)
		}
		s.Close()
	}
	if got := regexp.MustCompile(`(?m)^covey_panics_total .*`).FindString(scrape(n)); got != "covey_panics_total 1" {
		t.Errorf("got %q, want 1 panic", got)
	}
}
