package console

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/node/admin"
)

const (
	maxTraceEvents = 200 // on a page

	// traceWindow is the number of events that are fetched for a page. The older ones hold the arrival
	// of messages on the page, without which their recipients and later events would be missing.
	traceWindow = 10 * maxTraceEvents
)

// forwardedEvent is logged when a forward is queued, not when it is sent.
const forwardedEvent = "forwarded"

const deliveredLabel = "Delivered"

// A tracedMessage holds the events of one message, from all nodes, oldest first.
type tracedMessage struct {
	ID, MessageID, From, To string
	Subject                 string
	Size                    int64
	Events                  []traceEvent
	Submitted               bool // by an account, so it is outgoing mail
}

// searchableID matches a Message-ID that the log has not truncated, and that a query can quote.
var searchableID = regexp.MustCompile(`^<[!#-;=?-~]+>$`)

// searchablePhrase matches a part of a subject that a query can quote. The log ends a long subject with "…".
var searchablePhrase = regexp.MustCompile(`[\pL\pN][^"…]{0,49}`)

// Query returns the search that finds the message in mailboxes, or "" if too little is known about it.
func (m *tracedMessage) Query() string {
	if searchableID.MatchString(m.MessageID) {
		return `message-id:"` + m.MessageID + `"`
	}
	if !strings.Contains(m.From, "@") || m.Size == 0 || strings.ContainsAny(m.From, `"“”`) { // without a size, it was never received
		return ""
	}
	// A day on each side covers the time zone in which the query is read.
	day := m.Events[0].Time.UTC()
	query := fmt.Sprintf(`from:"%s" after:%s before:%s`, m.From, day.AddDate(0, 0, -1).Format(time.DateOnly), day.AddDate(0, 0, 2).Format(time.DateOnly))
	if phrase := searchablePhrase.FindString(m.Subject); phrase != "" {
		query += ` subject:"` + strings.TrimSpace(phrase) + `"`
	}
	return query
}

type traceEvent struct {
	Time        time.Time
	Node        string
	Label, Tone string
	Text        string
	Reply       string     // from a remote server or a check
	Retry       *time.Time // of a deferred delivery
}

func (v *request) showTrace() error {
	req := admin.TraceRequest{Name: v.field("q"), Limit: traceWindow}
	if period, err := time.ParseDuration(v.field("period")); err == nil && period > 0 {
		req.Since = v.s.cfg.Now().Add(-period)
	}
	if until, err := strconv.ParseInt(v.field("after"), 10, 64); err == nil {
		req.Until = time.Unix(0, until)
	}
	answer, err := call(v, ops.Trace, req)
	if err != nil {
		return err
	}
	messages, next := tracePage(answer, v.nodeNames())
	return v.show("trace", "Trace", struct {
		pager
		Messages []*tracedMessage
		Silent   []admin.SilentNode
	}{v.pager("/trace", next), messages, answer.Silent})
}

// tracePage returns the messages with the newest events, and the cursor of the next page, if any. The
// cursor is a time, so all events with that time are on this page.
func tracePage(answer admin.TraceAnswer, nodeNames map[string]string) (list []*tracedMessage, next string) {
	if len(answer.Entries) == 0 {
		return nil, ""
	}
	start := answer.Entries[max(0, len(answer.Entries)-maxTraceEvents)].Time
	if answer.More || answer.Entries[0].Time.Before(start) {
		next = strconv.FormatInt(start.UnixNano(), 10)
	}
	for _, m := range groupTrace(answer.Story(), nodeNames) {
		if m.Events = slices.DeleteFunc(m.Events, func(e traceEvent) bool { return e.Time.Before(start) }); len(m.Events) > 0 {
			list = append(list, m)
		}
	}
	return list, next
}

// nodeNames returns the nodes' host names by ID, as far as they are known.
func (v *request) nodeNames() map[string]string {
	names := make(map[string]string)
	for _, n := range v.s.cfg.Control.Names(v.ctx) { // the MX records of every domain show them too
		names[n.Node.String()] = n.Name
	}
	return names
}

// groupTrace groups events, which are in time order, by message. The newest message comes first.
func groupTrace(entries []admin.Traced, nodeNames map[string]string) (list []*tracedMessage) {
	deliveries := make(map[string]string) // by transaction, whose events before DATA have no delivery ID
	forwarded := make(map[string]bool)    // by delivery ID
	for _, e := range entries {
		if e.Event == forwardedEvent {
			forwarded[e.Delivery] = true
		}
		if e.Transaction != "" && e.Delivery != "" {
			deliveries[e.Transaction] = e.Delivery
		}
	}
	byID := make(map[string]*tracedMessage)
	for _, e := range entries {
		id := cmp.Or(e.Delivery, deliveries[e.Transaction], e.Transaction)
		m := byID[id]
		if m == nil || id == "" {
			m = &tracedMessage{ID: id}
			byID[id], list = m, append(list, m)
		}
		m.MessageID, m.From, m.Size = cmp.Or(m.MessageID, e.MessageID), cmp.Or(m.From, e.From), max(m.Size, e.Size)
		m.Subject = cmp.Or(m.Subject, e.Subject)
		m.Submitted = m.Submitted || e.User != ""
		if e.Event == "transaction" { // it has the envelope, but is logged after the forwards that it causes
			m.To = cmp.Or(recipientList(e), m.To)
		} else {
			m.To = cmp.Or(m.To, e.Via, recipientList(e))
		}
		event := describeEvent(e)
		if event.Label == deliveredLabel && forwarded[e.Delivery] {
			event.Label, event.Tone = "Accepted", ""
		}
		event.Time, event.Node = e.Time, cmp.Or(nodeNames[e.Node], e.Node)
		event.Reply, event.Retry = cmp.Or(e.Reason, e.Reply, e.Verdict), e.Until
		m.Events = append(m.Events, event)
	}
	slices.Reverse(list)
	return list
}

// recipientList names the first recipients, each with its reply code if it alone was not accepted.
func recipientList(e admin.Traced) string {
	const shown = 5
	var names []string
	for _, to := range e.To[:min(len(e.To), shown)] {
		if code, _ := strconv.Atoi(to.Outcome); code >= 400 && code != e.Code {
			to.Address += " (" + to.Outcome + ")"
		}
		names = append(names, to.Address)
	}
	more := max(e.Recipients, len(e.To)) - len(names)
	switch {
	case more == 0:
		return strings.Join(names, ", ")
	case len(names) == 0:
		return plural(more, "recipient")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), more)
}

// describeEvent sets the label, tone and text of an event.
func describeEvent(e admin.Traced) traceEvent {
	var details []string
	add := func(prefix, value string) {
		if value != "" {
			details = append(details, prefix+value)
		}
	}
	add("for ", recipientList(e))
	add("through ", e.Via)
	add("route: ", e.Route)
	if !strings.EqualFold(e.User, e.From) {
		add("sent by ", e.User)
	}
	switch {
	case e.Event == fixedtext.Report:
		add("about ", plural(e.About, "recipient")+" ("+e.Outcome+")")
	case e.Event == fixedtext.Outbound:
		add("at ", e.Remote)
		add("attempt ", strconv.Itoa(e.Try))
		add("TLS: ", e.TLS)
	default:
		add("from ", e.Remote)
		add("HELO: ", e.Helo)
		add("listener: ", e.Listener)
	}
	if e.Resent > 0 {
		add("", "duplicate of an earlier message")
	}
	label, tone := eventLabel(e)
	return traceEvent{Label: label, Tone: tone, Text: capitalize(strings.Join(details, ", "))}
}

func eventLabel(e admin.Traced) (label, tone string) {
	switch {
	case e.Event == fixedtext.Report:
		return "Sender notified", ""
	case e.Event == forwardedEvent:
		return "Queued for forwarding", ""
	case e.Outcome != "":
		return outcomeLabel(e.Outcome)
	case e.Code == 0:
		return capitalize(e.Event), ""
	case e.Code >= 500:
		return "Rejected", "error"
	case e.Code >= 300:
		return "Deferred", "warning"
	case e.Queued > 0 || slices.ContainsFunc(e.To, func(r admin.TracedRecipient) bool { return r.Outcome == "queued" }):
		return "Queued", ""
	}
	return deliveredLabel, "good"
}

// outcomeLabel translates the outcomes that the mail log stores.
func outcomeLabel(outcome string) (label, tone string) {
	switch outcome {
	case "sent":
		return "Sent", "good"
	case "put off":
		return "Deferred", "warning"
	case "refused":
		return "Rejected", "error"
	case "failed":
		return "Failed", "error"
	case "not begun":
		return "Not attempted", "warning"
	case "junk":
		return "Filed in Junk", "warning"
	case "mark":
		return "Marked as spam", "warning"
	case "pass":
		return "Not spam", ""
	}
	if action, ok := queueActionOf(admin.OutgoingChange(outcome)); ok {
		return action.label, ""
	}
	return capitalize(outcome), ""
}
