package console

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/doctor"
)

// maxDomainItems limits the domains that the overview lists by name.
const maxDomainItems = 5

// A verdict is the plain statement at the top of a page.
type verdict struct{ Tone, Title, Detail string }

// An attentionItem is a problem and its fix.
type attentionItem struct {
	Tone, Topic    string
	Message, Fix   string
	Link, LinkText string // the page that helps; may be empty
}

type overviewPage struct {
	Demo      bool
	Verdict   verdict
	Items     []attentionItem
	Notices   []string // about the spam filter and skipped checks; they are not faults
	Unchecked int      // domains whose DNS records have not been checked yet
	Domains   []admin.Domain
	Charts    *charts // nil if the role does not see them

	MoreDomains bool // Domains is only the first page
	Measured    bool // some of them have their Usage
}

// showOverview runs its operations concurrently, because each waits for a node that hangs.
func (v *request) showOverview() error {
	if v.wantsPart("charts") {
		return showCharts(v)
	}
	var (
		page                          overviewPage
		node                          admin.Diagnosis
		domains                       ops.DNSSummary
		nodeErr, domainErr, chartsErr error
		wg                            sync.WaitGroup
	)
	wg.Go(func() { node, nodeErr = callIfAllowed(v, ops.DiagnoseNode, admin.Empty{}) })
	page.Demo = v.s.cfg.Demo
	if !page.Demo {
		wg.Go(func() {
			domains, domainErr = call(v, ops.SummarizeDNS, admin.DiagnoseRequest{Cached: v.field("part") != ""})
		})
	}
	if !v.wantsPart("health") && v.may(admin.StatsHistory) {
		page.Charts, chartsErr = v.loadCharts()
	}
	wg.Wait()
	for _, err := range []error{nodeErr, domainErr, chartsErr} {
		if err != nil {
			return err
		}
	}
	if page.Demo {
		node.Findings = slices.DeleteFunc(node.Findings, expectedInDemo)
		node.Status.FilterNotices = nil // a demo has too little mail to train the filter
	}
	page.Items, page.Notices = nodeItems(node), node.Status.FilterNotices
	for _, f := range node.Findings {
		if f.Check == "aliases" && f.Status == admin.FindingSkipped {
			page.Notices = append(page.Notices, f.Message)
		}
	}
	page.addDomains(domains)
	if v.caller.Role == admin.DomainAdmin { // the others see held accounts among the node's findings
		held, err := call(v, ops.SendingHeld, admin.Empty{})
		if err != nil {
			return err
		}
		page.Items = append(page.Items, heldItems(held)...)
	}
	if !v.may(admin.StatsHistory) {
		if err := page.addOwnDomains(v); err != nil {
			return err
		}
	}
	slices.SortStableFunc(page.Items, func(a, b attentionItem) int { return strings.Compare(a.Tone, b.Tone) }) // errors first
	switch {
	case v.may(admin.DiagnoseNode):
		page.Verdict = overallVerdict(node.Status, page.Items)
	case page.Demo:
		page.Verdict = verdict{"good", "The demo needs no DNS records", domainsScope}
	default:
		page.Verdict = domainsVerdict(domains)
	}
	return v.showLive("overview", "Overview", page)
}

// showCharts renders only the charts. It also renews the oldest DNS results, because the health part
// shows them but is refreshed too often to wait for lookups.
func showCharts(v *request) (err error) {
	var page overviewPage
	if v.may(admin.StatsHistory) {
		if !v.s.cfg.Demo && v.s.dnsPacer.allow(v.s.cfg.Now()) {
			_, _ = call(v, ops.SummarizeDNS, admin.DiagnoseRequest{}) // the health part reports errors
		}
		if page.Charts, err = v.loadCharts(); err != nil {
			return err
		}
	}
	return v.showLive("overview", "Overview", page)
}

// A dnsPacer limits open overviews to one batch of DNS checks a minute between them. With thousands of
// domains, some are always due.
type dnsPacer struct {
	mu   sync.Mutex // guards last
	last time.Time
}

func (p *dnsPacer) allow(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.last).Abs() < time.Minute {
		return false
	}
	p.last = now
	return true
}

// expectedInDemo reports whether a finding is about something that only a real server needs.
func expectedInDemo(f admin.Finding) bool {
	switch f.Check {
	case "certificate", "ports", "clock":
		return true
	case "backup":
		return f.Code == "" // findings about backups that the user has set up have a code
	}
	return false
}

// consoleFix returns the fix for a finding, with the console's pages in place of commands.
func consoleFix(f admin.Finding) string {
	switch f.Code {
	case admin.CodeNoDomain:
		return "add one on the Domains page"
	case admin.CodeNotReady:
		return "see the Cluster page and the node's log"
	case admin.CodeNodeDown:
		return "start it, or if it is permanently lost, remove or replace it on the Cluster page"
	case admin.CodeShardsFailing:
		return "see the Cluster page"
	case admin.CodeBackupFailing:
		return "correct the cause, and check the result on the Backups page"
	case admin.CodeBackupPaused:
		return "resume them on the Backups page"
	case admin.CodeBackupPending:
		return "wait for the first run, and check it on the Backups page"
	case admin.CodeQueueDelayed:
		return "check the replies of the remote servers on the Queue page"
	case admin.CodeOutboundHold:
		return "review it in the queue, then end the hold there"
	case admin.CodeAccountsHeld:
		return "review the mail, then release or delete it"
	case admin.CodeEarlyPurge:
		return "add disk space, and see what was purged in the audit log"
	}
	return f.Fix
}

// nodeItems lists the problems and warnings of a diagnosis.
func nodeItems(d admin.Diagnosis) (items []attentionItem) {
	names := nodeNames(d.Status.Peers)
	for _, f := range d.Findings {
		if f.Status != admin.FindingProblem && f.Status != admin.FindingWarning {
			continue
		}
		f.Message = names.replaceIDs(f.Message)
		item := itemOf(f)
		item.Fix = consoleFix(f)
		switch hold := d.Status.OutboundHold; {
		case f.Code == admin.CodeEarlyPurge:
			item.Link, item.LinkText = link("/audit", "operation", admin.AuditEarlyPurge), "Open audit log"
		case f.Code == admin.CodeAccountsHeld:
			item.Link, item.LinkText = "/sending", "Show held accounts"
		case f.Code == admin.CodeOutboundHold && hold != nil:
			item.Message = "all outbound mail is held (" + hold.Reason + ")"
			fallthrough
		case f.Check == "queue":
			item.Topic, item.Link, item.LinkText = "Queue", "/queue", "Open queue"
		case f.Check == "node", f.Check == "replicas":
			item.Topic, item.Link, item.LinkText = "Cluster", "/cluster", "Open cluster"
		case f.Check == "backup":
			item.Topic, item.Link, item.LinkText = "Backups", "/backups", "Open backups"
		case f.Check == "dns":
			item.Link, item.LinkText = "/domains", "Open domains"
		}
		items = append(items, item)
	}
	return items
}

func itemOf(f admin.Finding) attentionItem {
	item := attentionItem{Tone: "warning", Topic: capitalize(f.Check), Message: f.Message, Fix: f.Fix}
	if f.Status == admin.FindingProblem {
		item.Tone = "error"
	}
	if f.Check == "dns" || f.Check == "ptr" {
		item.Topic = "DNS"
	}
	return item
}

// pointerItem describes a PTR record. The finding's fix is only the record to publish.
func pointerItem(f admin.Finding) attentionItem {
	item := itemOf(f)
	if _, advice, ok := strings.Cut(f.Message, ": "); ok && strings.Contains(f.Fix, " IN PTR ") {
		item.Message = strings.TrimSuffix(advice, ": "+fixedtext.PTRHint)
		item.Fix = "ask your hosting provider to publish `" + f.Fix + "`"
	}
	return item
}

// addDomains adds one item per domain, because the domain's page has the details. PTR records belong to
// the nodes, so they are listed once.
func (p *overviewPage) addDomains(s ops.DNSSummary) {
	p.Unchecked = s.Unchecked
	var items, pointers []attentionItem
	for _, r := range s.Wrong.First {
		item := domainItem(r.Domain, "error", fmt.Sprintf("%s has %s to publish or fix", r.Domain, plural(r.Problems, "DNS record")))
		item.Fix = "copy the records from the domain's page to your DNS provider"
		items = append(items, item)
	}
	for _, r := range s.Warned.First {
		items = append(items, domainItem(r.Domain, "warning", r.Findings[0].Message)) // required records come before optional ones
	}
	items = items[:min(len(items), maxDomainItems)]
	if more := s.Wrong.Count + s.Warned.Count - len(items); more > 0 {
		item := domainsItem("there are DNS records to check for " + plural(more, "more domain"))
		if s.Wrong.Count > len(items) {
			item.Tone = "error"
		}
		items = append(items, item)
	}
	if s.Failed.Count > 0 {
		items = append(items, failedLookupsItem(s.Failed))
	}
	for _, f := range s.Pointers {
		if ptr := pointerItem(f); !slices.Contains(pointers, ptr) {
			pointers = append(pointers, ptr)
		}
	}
	if len(pointers) > 1 {
		pointers[0].Message += "; " + plural(len(pointers)-1, "other IP address") + " also failed this check"
	}
	p.Items = slices.Concat(p.Items, items, pointers[:min(1, len(pointers))])
}

func domainItem(name, tone, message string) attentionItem {
	return attentionItem{Tone: tone, Topic: "DNS", Message: message, Link: domainURL(name), LinkText: "Show records"}
}

func domainsItem(message string) attentionItem {
	return attentionItem{Tone: "warning", Topic: "DNS", Message: message, Link: "/domains", LinkText: "Open domains"}
}

// failedLookupsItem is one item for all the domains, because the usual cause is the resolver.
func failedLookupsItem(failed ops.DNSGroup) attentionItem {
	var names []string
	for _, r := range failed.First[:min(len(failed.First), 3)] {
		names = append(names, r.Domain)
	}
	subject := strings.Join(names, ", ")
	if more := failed.Count - len(names); more > 0 {
		subject += " and " + formatNumber(int64(more)) + " more"
	}
	item := domainsItem("the DNS records of " + subject + " could not be looked up")
	if failed.Count == 1 {
		item = domainItem(names[0], item.Tone, item.Message)
	}
	item.Fix = "check that the node's resolver and the name servers respond"
	return item
}

// clusterVerdict says whether users are affected by the state of the nodes and shards.
func clusterVerdict(s admin.Status) verdict {
	failures := doctor.Failures(s)
	detail := sentence(strings.Join(failures, "; "))
	var redundancy string
	if s.Redundancy != nil {
		redundancy = " " + sentence(s.Redundancy.Summary())
	}
	conflict := slices.IndexFunc(s.Warnings, func(f admin.Finding) bool { return f.Code == admin.CodeHistoryConflict })
	switch {
	case conflict >= 0:
		return verdict{"error", "The nodes have different histories", sentence(strings.ReplaceAll(s.Warnings[conflict].Line(), "`", ""))}
	case hasWarning(s, admin.CodeMainDown):
		return verdict{"error", "The main node does not respond", "No mail is served through this node. Start the main node, or if it is lost, switch it off and run “covey cluster takeover” on the standby."}
	case !s.Ready:
		return verdict{"error", "This node cannot serve users", sentence(s.Reason) + " What it knows about the other nodes may be out of date."}
	case slices.ContainsFunc(s.Shards, unavailable):
		return verdict{"error", "Some mailboxes are unavailable", detail}
	case !slices.ContainsFunc(s.Peers, func(p admin.Peer) bool { return !p.DiskFull }):
		return verdict{"error", "New mail cannot be stored", detail}
	case len(failures) > 0:
		return verdict{"warning", "All mailboxes are available, but the cluster is degraded", detail + redundancy}
	case hasWarning(s, admin.CodeSwitching):
		return verdict{"warning", "The nodes are swapping their roles", "Keep both running until the switch has finished."}
	case hasWarning(s, admin.CodeStandbyBehind):
		return verdict{"warning", "A standby is not in sync", upText(s) + redundancy}
	case s.Redundancy != nil && len(s.Redundancy.Short) > 0:
		return verdict{"warning", "Mail has fewer copies than configured", upText(s) + redundancy}
	}
	return verdict{"good", "The cluster is healthy", upText(s) + redundancy}
}

func hasWarning(s admin.Status, code admin.Code) bool {
	return slices.ContainsFunc(s.Warnings, func(f admin.Finding) bool { return f.Code == code })
}

// unavailable reports whether a shard lacks a working leader.
func unavailable(sh admin.Shard) bool {
	return sh.Leader == "" || sh.Unverified || slices.ContainsFunc(sh.Replicas, func(r admin.Replica) bool { return r.Node == sh.Leader && r.Stopped })
}

func upText(s admin.Status) string {
	if len(s.Peers) == 1 {
		return "The node is up, and all shards are available."
	}
	if len(s.Peers) == 2 {
		return "Both nodes are up, and all shards are available."
	}
	return fmt.Sprintf("All %d nodes are up, and all shards are available.", len(s.Peers))
}

// overallVerdict adds the other checks to the verdict on the cluster.
func overallVerdict(s admin.Status, items []attentionItem) verdict {
	v := clusterVerdict(s)
	if v.Tone != "good" {
		return v
	}
	problems := len(slices.DeleteFunc(slices.Clone(items), func(i attentionItem) bool { return i.Tone != "error" }))
	switch {
	case problems == 1:
		v.Tone, v.Title = "warning", "Covey is running, but 1 problem needs fixing"
	case problems > 1:
		v.Tone, v.Title = "warning", fmt.Sprintf("Covey is running, but %d problems need fixing", problems)
	case len(s.Problems) > 0: // as in the first line of covey status
		v.Tone, v.Title = "warning", "Covey is running, but needs attention"
	case len(items) > 0:
		v.Title = "Covey is running, with " + plural(len(items), "warning")
	default:
		v.Title = "Everything is working"
	}
	return v
}

const domainsScope = "Your role does not show the state of the servers."

// domainsVerdict is the verdict for roles that do not see the nodes.
func domainsVerdict(s ops.DNSSummary) verdict {
	wrong := s.Wrong.Count
	unknown := s.Failed.Count + s.Unchecked
	if slices.ContainsFunc(s.Pointers, func(f admin.Finding) bool { return f.Status == admin.FindingProblem }) {
		wrong = s.Domains - unknown // every domain needs the PTR records
	}
	switch {
	case s.Domains == 0:
		return verdict{"warning", "There are no domains", domainsScope}
	case wrong > 0:
		return verdict{"warning", "The DNS records of " + plural(wrong, "domain") + " need fixing", "Until then, mail may not arrive or may be treated as spam."}
	case unknown > 0:
		return verdict{"warning", "The DNS records of " + plural(unknown, "domain") + " have not been verified", domainsScope}
	case s.Pending > 0:
		return verdict{"warning", "Waiting for the activation of " + plural(s.Pending, "domain"), "The domain's page shows which DNS records it still needs."}
	}
	return verdict{"good", "All required DNS records are correct", domainsScope}
}

// A textRun is a part of a sentence that is either prose or something to type.
type textRun struct {
	Text string
	Code bool
}

// command matches a quoted text, or a command that ends a sentence.
var command = regexp.MustCompile("`[^`]+`|(?:^|: )(?:covey|timedatectl) [^,;`]+")

// textRuns turns a message of the command line into a sentence in which commands are marked.
func textRuns(text string) (runs []textRun) {
	at := 0
	for _, m := range command.FindAllStringIndex(text, -1) {
		if text[m[0]] == ':' {
			m[0] += len(": ")
		}
		runs = append(runs, textRun{Text: text[at:m[0]]}, textRun{strings.Trim(text[m[0]:m[1]], "`"), true})
		at = m[1]
	}
	if len(runs) == 0 {
		return []textRun{{Text: sentence(text)}}
	}
	if first := runs[0].Text; first == "" {
		runs[0].Text = "Run "
	} else if word, _, _ := strings.Cut(first, " "); !strings.ContainsAny(word, "@./_") {
		runs[0].Text = capitalize(first)
	}
	if at < len(text) {
		runs = append(runs, textRun{Text: strings.TrimSuffix(text[at:], ".") + "."})
	}
	return runs
}

func (v *request) loadCharts() (*charts, error) {
	period := admin.LastHour
	if v.field("period") == string(admin.LastDay) {
		period = admin.LastDay
	}
	h, err := call(v, ops.StatsHistory, admin.HistoryRequest{Period: period})
	if err != nil {
		return nil, err
	}
	return newCharts(period, h), nil
}
