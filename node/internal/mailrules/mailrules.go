// Package mailrules implements the operations on the rules for incoming and outgoing mail. Package
// directory stores the rules, and package delivery enforces them.
//
// Each node counts the matches in its memory, so that a match costs no write. List adds up the counts.
package mailrules

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/inbound"
	"github.com/covey-mail/covey/internal/mailrule"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
)

const countsMethod = peers.Method[admin.Empty, counts](cluster.MethodRuleCounts)

// counts holds one node's numbers of matches, by countKey.
type counts map[string]int64

// countKey includes the time of change, because a node may not yet know that a rule has been replaced.
func countKey(r mailrule.Rule) string { return fmt.Sprintf("%s %d", r.Name, r.Changed.UnixMicro()) }

// A Config holds the dependencies of a Service. All are required.
type Config struct {
	Directory *directory.Service
	Peers     *peers.Client
}

// A Service manages the rule table. It is safe for concurrent use.
type Service struct {
	cfg   Config
	rules directory.MailRules
}

// New returns a Service and registers its handler for requests from other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg, directory.MailRules{Directory: cfg.Directory}}
	countsMethod.Handle(cfg.Peers, func(context.Context, admin.Empty) (counts, error) { return s.ownCounts(), nil })
	return s
}

// Parse validates a rule, and returns it in the form in which it is stored, with "*.exe,*.js" as two values.
func Parse(in admin.Rule) (mailrule.Rule, error) {
	r := mailrule.Rule{
		Name: in.Name, Direction: cmp.Or(mailrule.Direction(in.Direction), mailrule.Incoming),
		Conditions: mailrule.Conditions(in.RuleConditions),
		Action:     mailrule.Action(in.Action), Text: strings.TrimSpace(in.Text), LogOnly: in.LogOnly,
	}
	for _, list := range r.Lists() {
		var trimmed []string
		for _, value := range *list {
			parts := mailrule.Split(value)
			if list == &r.Headers { // a comma is common in a subject
				parts = []string{value}
			}
			for _, part := range parts {
				trimmed = append(trimmed, strings.TrimSpace(part))
			}
		}
		*list = trimmed
	}
	if err := r.Validate(); err != nil {
		return r, err
	}
	for _, value := range r.Spam {
		if !slices.ContainsFunc(spamReasons(), func(reason string) bool { return matchesSpam(value, reason) }) {
			return r, errSpamReason(value)
		}
	}
	return r, nil
}

// spamReasons returns the reasons that a rule can see. A user's own lists are applied after the rules.
func spamReasons() []string {
	return []string{
		string(inbound.ReasonDNSBL), string(inbound.ReasonDMARC), string(inbound.ReasonAmbiguousFrom),
		string(inbound.ReasonSignals), string(inbound.ReasonFilter), string(inbound.ReasonRspamd),
		string(inbound.ReasonUpstream), string(inbound.ReasonGateway), string(inbound.ReasonOperatorBlock),
	}
}

func errSpamReason(value string) error {
	return covey.Errorf(covey.Invalid, "unknown spam reason %.80q; the reasons are %s", value, strings.Join(spamReasons(), ", "))
}

func matchesSpam(pattern, reason string) bool {
	rule := mailrule.Rule{Direction: mailrule.Incoming, Conditions: mailrule.Conditions{Spam: []string{pattern}}}
	check := mailrule.NewTable([]mailrule.Rule{rule}).Begin(mailrule.Origin{}, nil)
	return check.Message(mailrule.Message{Summary: new(message.Summary), Spam: reason, Incoming: true}) != nil
}

func describe(r mailrule.Rule) admin.Rule {
	return admin.Rule{
		Name: r.Name, Direction: string(r.Direction), RuleConditions: admin.RuleConditions(r.Conditions),
		Action: string(r.Action), Text: r.Text, LogOnly: r.LogOnly,
	}
}

// Add adds or replaces a rule.
func (s *Service) Add(ctx context.Context, req admin.RuleRequest) (admin.RuleChange, error) {
	r, err := Parse(req.Rule)
	if err != nil {
		return admin.RuleChange{}, err
	}
	if err := s.rules.Set(ctx, directory.SetMailRule{Rule: r, Before: req.Before, Replace: req.Replace}); err != nil {
		return admin.RuleChange{}, err
	}
	notes := append(valueNotes(r, s.cfg.Directory), exceptionNotes(r, s.rules.Table().Rules())...)
	return admin.RuleChange{Rule: describe(r), Notes: notes}, nil
}

// Remove removes a rule.
func (s *Service) Remove(ctx context.Context, req admin.Name) (admin.Done, error) {
	return admin.Done{}, s.rules.Remove(ctx, req.Name)
}

// List returns the rules in order, with the counts of all nodes that respond.
func (s *Service) List(ctx context.Context, _ admin.Empty) (admin.Rules, error) {
	list := admin.Rules{Rules: []admin.CountedRule{}}
	rules := s.rules.Table().Rules()
	if len(rules) == 0 { // also during an upgrade, when other nodes may lack the method
		return list, nil
	}
	others := peers.QueryOthers(ctx, s.cfg.Peers, func(ctx context.Context, n directory.Node) (counts, error) {
		return countsMethod.Call(ctx, s.cfg.Peers, n.ID, admin.Empty{})
	})
	list.Incomplete = len(others)+1 < len(s.cfg.Directory.Nodes())
	total := s.ownCounts()
	for _, node := range others {
		for key, n := range node {
			total[key] += n
		}
	}
	for _, r := range rules {
		list.Rules = append(list.Rules, admin.CountedRule{Rule: describe(r), Changed: r.Changed, Matches: total[countKey(r)]})
	}
	return list, nil
}

func (s *Service) ownCounts() counts {
	table := s.rules.Table()
	s.rules.Counts().Prune(table)
	own := make(counts)
	for _, r := range table.Rules() {
		own[countKey(r)] = s.rules.Counts().Of(&r)
	}
	return own
}
