package node

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/covey-mail/covey/directory"
)

// A ruleCollector exports how many messages each mail rule has matched on this node.
type ruleCollector struct {
	rules   directory.MailRules
	matches *prometheus.Desc
}

func newRuleCollector(dir *directory.Service) ruleCollector {
	const help = "Messages that a mail rule has matched on this node since it was last changed."
	return ruleCollector{
		rules:   directory.MailRules{Directory: dir},
		matches: prometheus.NewDesc("covey_rule_matches_total", help, []string{"rule", "action", "log_only"}, nil),
	}
}

// Describe implements prometheus.Collector.
func (c ruleCollector) Describe(out chan<- *prometheus.Desc) { out <- c.matches }

// Collect implements prometheus.Collector.
func (c ruleCollector) Collect(out chan<- prometheus.Metric) {
	for _, r := range c.rules.Table().Rules() {
		count := float64(c.rules.Counts().Of(&r))
		out <- prometheus.MustNewConstMetric(c.matches, prometheus.CounterValue, count, r.Name, string(r.Action), strconv.FormatBool(r.LogOnly))
	}
}
