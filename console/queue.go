package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

const (
	maxQueueMessages = 10_000 // read for one filtered page or one action
	maxQueueOverview = 1000   // read for the page without filters
	maxQueueGroups   = 200    // shown
	maxQueueRows     = 200    // shown of one group
	maxQueuePauses   = 50     // shown
)

// A queueGroup is the outbound mail that waits for one domain, in the same state and for the same
// reason.
type queueGroup struct {
	Key                   string // see groupKey
	Domain, State, Reason string
	Messages              int
	Oldest                time.Time
	Next                  *time.Time // the earliest attempt

	last string // the delivery that was counted last
}

// variableToken matches what may be an address or an ID in a remote server's reply.
var variableToken = regexp.MustCompile(`[^\s<>()\[\]]+@[^\s<>()\[\]]+|[\w.:-]*\d[\w.:-]*`)

// generalReason removes from a reply what differs from message to message, so that equal problems
// form one group. Reply codes, IP addresses, host names and dates, such as the end of a pause, are kept.
func generalReason(reply string) string {
	const minID = 10 // bytes; longer than a code such as 550-5.7.1
	return variableToken.ReplaceAllStringFunc(reply, func(s string) string {
		bare := strings.TrimRight(s, ".:")
		_, notAddr := netip.ParseAddr(bare)
		_, notAddrPort := netip.ParseAddrPort(bare)
		_, notDate := time.Parse(time.DateOnly, bare)
		digits := len(bare) - len(strings.Map(dropDigit, bare))
		isName := strings.Contains(bare, ".") && digits < 8 && notAddr != nil
		if !strings.Contains(s, "@") && (len(bare) < minID || notAddr == nil || notAddrPort == nil || notDate == nil || isName) {
			return s
		}
		return "…"
	})
}

func dropDigit(r rune) rune {
	if '0' <= r && r <= '9' {
		return -1
	}
	return r
}

// groupKey identifies a recipient's group among those of its domain.
func groupKey(r admin.OutgoingRecipient) string {
	sum := sha256.Sum256([]byte(r.State + "\n" + generalReason(r.Reply)))
	return hex.EncodeToString(sum[:8])
}

// groupQueue groups messages, which are sorted oldest first. The largest group comes first.
func groupQueue(messages []admin.Outgoing) (list []*queueGroup) {
	groups := make(map[[2]string]*queueGroup)
	for _, m := range messages {
		for _, r := range m.Recipients {
			id := [2]string{r.Domain, groupKey(r)}
			g := groups[id]
			if g == nil {
				g = &queueGroup{Key: id[1], Domain: r.Domain, State: r.State, Reason: generalReason(r.Reply), Oldest: m.Since}
				groups[id], list = g, append(list, g)
			}
			if g.last != m.Delivery {
				g.last = m.Delivery
				g.Messages++
			}
			if r.Next != nil && (g.Next == nil || r.Next.Before(*g.Next)) {
				g.Next = r.Next
			}
		}
	}
	slices.SortStableFunc(list, func(a, b *queueGroup) int { return cmp.Compare(b.Messages, a.Messages) })
	return list
}

// A queueView is what the pages of the outbound queue share.
type queueView struct {
	Hold        *admin.OutboundHold
	Changeable  bool
	Until       string // when the page was rendered, so that its actions spare mail that is queued later
	Total       int
	More        bool // the queue has more than Total messages
	Unavailable []covey.ShardID
}

// readQueue returns the outbound messages that match the request's filters.
func (v *request) readQueue(to string) (view queueView, messages []admin.Outgoing, err error) {
	now := v.s.cfg.Now()
	filter := admin.OutgoingRequest{To: to, From: v.field("from"), Account: v.field("account"), Until: now}
	limit := maxQueueMessages
	if cmp.Or(filter.To, filter.From, filter.Account) == "" {
		limit = maxQueueOverview
	}
	list, err := v.outboundQueue().List(v.ctx, filter, limit)
	if err != nil {
		return view, nil, err
	}
	return queueView{
		Hold: v.s.cfg.Control.OutboundHold(), Changeable: v.may(admin.OutgoingMail) && v.caller.Role != admin.ReadOnly,
		Until: strconv.FormatInt(now.UnixNano(), 10), Total: len(list.Messages), More: list.More, Unavailable: list.Unavailable,
	}, list.Messages, nil
}

func (v *request) outboundQueue() control.OutboundQueue { return v.s.cfg.Control.OutboundQueue() }

func (v *request) showQueue() error {
	view, messages, err := v.readQueue(v.field("to"))
	if err != nil {
		return err
	}
	local, err := call(v, ops.QueueList, admin.QueueRequest{Limit: pageSize})
	if err != nil {
		return err
	}
	receivers, err := v.readReceivers()
	if err != nil {
		return err
	}
	groups := groupQueue(messages)
	shown := min(len(groups), maxQueueGroups)
	return v.show("queue", "Queue", struct {
		queueView
		Groups       []*queueGroup
		HiddenGroups int
		Local        admin.QueueAnswer
		Receivers    receiversView
	}{view, groups[:shown], len(groups) - shown, local, receivers})
}

// A receiversView holds the pauses and limits of outbound mail. It is empty for a domain admin.
type receiversView struct {
	Pauses       []admin.Pause
	HiddenPauses int
	Limits       []ops.ReceiverLimit
}

func (v *request) readReceivers() (receiversView, error) {
	pauses, err := callIfAllowed(v, ops.QueuePauses, admin.Empty{})
	if err != nil {
		return receiversView{}, err
	}
	limits, err := callIfAllowed(v, ops.QueueLimits, admin.Empty{})
	shown := min(len(pauses), maxQueuePauses)
	return receiversView{pauses[:shown], len(pauses) - shown, limits}, err
}

// A queueRow is one recipient of a queued message.
type queueRow struct {
	admin.Outgoing
	To admin.OutgoingRecipient
}

func (v *request) showQueueGroup() error {
	domain := v.field("domain")
	view, messages, err := v.readQueue(cmp.Or(v.field("to"), domain))
	if err != nil {
		return err
	}
	var rows []queueRow
	for _, m := range messages {
		for _, r := range m.Recipients {
			if r.Domain == domain && groupKey(r) == v.field("group") {
				rows = append(rows, queueRow{m, r})
			}
		}
	}
	shown := min(len(rows), maxQueueRows)
	return v.show("queue-messages", "Mail for "+domain, struct {
		queueView
		Rows   []queueRow
		Hidden int
	}{view, rows[:shown], len(rows) - shown})
}

// A queueAction describes an admin.OutgoingChange.
type queueAction struct {
	label  string // in a trace
	result string // completes "3 messages"
	button string // set if the action must be confirmed
	effect string
}

func queueActionOf(c admin.OutgoingChange) (queueAction, bool) {
	switch c {
	case admin.RetryOutgoing:
		return queueAction{label: "Retried", result: "scheduled for immediate delivery"}, true
	case admin.HoldOutgoing:
		return queueAction{label: "Held", result: "held"}, true
	case admin.ReleaseOutgoing:
		return queueAction{label: "Released", result: "released"}, true
	case admin.BounceOutgoing:
		return queueAction{"Bounced", "bounced", "Bounce", "The senders will get a bounce."}, true
	case admin.DropOutgoing:
		return queueAction{"Deleted", "deleted", "Delete", "The senders will not be notified."}, true
	}
	return queueAction{}, false
}

// selectQueued returns the requests that select the messages of the form: those of one group, or one
// recipient of one message, or else all that match the filters.
func (v *request) selectQueued() ([]admin.OutgoingRequest, error) {
	until, err := strconv.ParseInt(v.field("until"), 10, 64)
	if err != nil {
		return nil, errNoAction
	}
	domain, key := v.field("domain"), v.field("group")
	filter := admin.OutgoingRequest{To: cmp.Or(v.field("recipient"), v.field("to"), domain), From: v.field("from"), Account: v.field("account"), Until: time.Unix(0, until)}
	if id := v.field("delivery"); id != "" {
		filter.Deliveries, key = []string{id}, ""
	}
	if key == "" {
		return []admin.OutgoingRequest{filter}, nil
	}
	list, err := v.outboundQueue().List(v.ctx, filter, maxQueueMessages)
	return selectGroup(filter, list.Messages, domain, key), err
}

// selectGroup returns requests that select exactly the recipients in a group. A message whose other
// recipients are in a different group needs a request per recipient.
func selectGroup(filter admin.OutgoingRequest, messages []admin.Outgoing, domain, key string) (requests []admin.OutgoingRequest) {
	var whole []string
	for _, m := range messages {
		members := slices.DeleteFunc(slices.Clone(m.Recipients), func(r admin.OutgoingRecipient) bool { return r.Domain != domain || groupKey(r) != key })
		if len(members) == len(m.Recipients) {
			whole = append(whole, m.Delivery)
			continue
		}
		for _, r := range members {
			requests = append(requests, admin.OutgoingRequest{Deliveries: []string{m.Delivery}, To: r.Address})
		}
	}
	const maxDeliveries = 1000 // see admin.OutgoingRequest
	for filter.Deliveries = range slices.Chunk(whole, maxDeliveries) {
		requests = append(requests, filter)
	}
	return requests
}

func (v *request) changeQueue() error {
	change := admin.OutgoingChange(v.field("do"))
	action, ok := queueActionOf(change)
	if !ok {
		return errNoAction
	}
	requests, err := v.selectQueued()
	if err != nil {
		return err
	}
	back := link("/queue", "to", v.field("to"), "from", v.field("from"), "account", v.field("account"))
	if action.button != "" && !v.confirmed() {
		return v.confirmQueueChange(requests, action, back)
	}
	changed, skipped := 0, 0
	for _, req := range requests {
		req.Change = change
		res, changeErr := v.outboundQueue().Change(v.ctx, req)
		changed, err = changed+res.Messages, errors.Join(err, changeErr)
		skipped += res.Skipped
	}
	notice := plural(changed, "message") + " " + action.result + "."
	if err != nil {
		e := v.explain(err)
		return userError{e.Status, notice + " Others may not have been. " + e.Text}
	}
	if skipped > 0 {
		notice += " Skipped " + plural(skipped, "message") + " that an operator holds."
	}
	if v.s.cfg.Control.OutboundHold() != nil && (change == admin.ReleaseOutgoing || change == admin.RetryOutgoing) {
		notice += " Nothing is sent until the hold on all outbound mail ends."
	}
	return v.done(back, notice)
}

func (v *request) confirmQueueChange(requests []admin.OutgoingRequest, action queueAction, back string) error {
	const limit = 100_000 // stop counting here
	var total control.Tally
	for _, req := range requests {
		t, err := v.outboundQueue().Count(v.ctx, req, limit)
		if err != nil {
			return err
		}
		total.Messages, total.Recipients = total.Messages+t.Messages, total.Recipients+t.Recipients
	}
	if total.Messages == 0 {
		return v.done(back, "These messages are no longer queued, or their state has changed.")
	}
	atLeast := ""
	if total.Messages > limit {
		atLeast = "at least "
	}
	return v.confirm(confirmation{
		Title: action.button + " " + atLeast + plural(total.Messages, "message") + "?", Button: action.button, Cancel: back,
		Effects: []string{capitalize(atLeast) + plural(total.Recipients, "recipient") + " will never receive this mail. This cannot be undone.", action.effect},
	})
}

func (v *request) holdAllMail() error {
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Hold all outbound mail?", Button: "Hold all mail", Cancel: "/queue", Effects: []string{
			"No mail will be sent to other servers until you end the hold. That includes mail that users send from now on.",
			"Nothing is deleted, and incoming mail is not affected.",
		}})
	}
	if _, err := call(v, ops.QueueHold, admin.HoldRequest{Hold: true, Reason: "by " + v.caller.Name}); err != nil {
		return err
	}
	return v.done("/queue", "All outbound mail is held.")
}

func (v *request) releaseAllMail() error {
	if _, err := call(v, ops.QueueHold, admin.HoldRequest{}); err != nil {
		return err
	}
	return v.done("/queue", "The hold has ended. Messages that were held individually stay held.")
}
