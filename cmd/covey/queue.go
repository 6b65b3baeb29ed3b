package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/node/admin"
)

type queueCmd struct {
	List     queueListCmd     `cmd:"" help:"Show what waits: for other servers, and for shards that cannot take it."`
	Show     queueShowCmd     `cmd:"" help:"Show a message to other servers with all its recipients."`
	Retry    queueRetryCmd    `cmd:"" help:"Send mail to other servers now. This includes messages that a dead node was transmitting, which may then arrive twice."`
	Hold     queueHoldCmd     `cmd:"" help:"Keep mail to other servers until it is released."`
	Release  queueReleaseCmd  `cmd:"" help:"Let mail go that was held."`
	Withdraw queueWithdrawCmd `cmd:"" help:"Put mail to other servers that was not tried yet back into its senders' Drafts."`
	Replies  queueRepliesCmd  `cmd:"" help:"Show or change what refusals of other servers mean."`
	Remove   queueRemoveCmd   `cmd:"" help:"Give up mail to other servers; its senders are told."`
}

type queueListCmd struct {
	dataFlags
	outgoingFilter
	Limit int `help:"Show at most so many deliveries, those that wait longest." default:"1000"`
}

// A queueListing is what waits: in the queues of shards, and for other servers.
type queueListing struct {
	admin.QueueAnswer
	Outgoing     []admin.Outgoing `json:"outgoing"`
	OutgoingMore bool             `json:"outgoing_more"` // beyond the limit
}

// Run prints what waits. A filter is about mail to other servers: nothing else is shown.
func (c *queueListCmd) Run(ctx context.Context, io stdio) error {
	var a queueListing
	var err error
	if a.QueueAnswer, err = call[admin.QueueAnswer](ctx, c.dataFlags, admin.QueueList, admin.QueueRequest{Limit: c.Limit}); err != nil {
		return err
	}
	if c.narrow() {
		a.Deliveries, a.Total = a.Deliveries[:0], 0
	}
	if err := c.leaving(ctx, &a); err != nil {
		return err
	}
	if c.JSON {
		return io.json(a)
	}
	now := time.Now()
	if err := io.table("delivery age tries next from to reply", append(queueRows(a.Deliveries, now), outgoingRows(a.Outgoing, now)...)); err != nil {
		return err
	}
	if more := a.Total - len(a.Deliveries); more > 0 {
		fmt.Fprintf(io.out, "and %d more for shards that cannot take it\n", more)
	}
	if a.OutgoingMore {
		fmt.Fprintln(io.err, "more waits for other servers: see --limit, --to, --from, --since and --until")
	}
	if len(a.Silent) > 0 {
		fmt.Fprintf(io.err, "covey: nothing is known of the queues of shards %v: their leaders do not answer\n", a.Silent)
	}
	return nil
}

// leaving adds the mail to other servers.
func (c *queueListCmd) leaving(ctx context.Context, a *queueListing) error {
	w, err := walkOutgoing(ctx, c.dataFlags, c.request(""))
	if err != nil {
		return err
	}
	defer w.client.Close()
	a.Outgoing = []admin.Outgoing{}
	limit := cmp.Or(c.Limit, 1000)
	for {
		m, err := w.oldest(ctx)
		if err != nil {
			return err
		}
		if m == nil {
			break
		}
		if a.OutgoingMore = len(a.Outgoing) >= limit; a.OutgoingMore {
			break
		}
		a.Outgoing = append(a.Outgoing, *m)
	}
	for _, sh := range w.shards {
		if sh.err != nil {
			a.Silent = append(a.Silent, sh.req.Shard)
		}
	}
	slices.Sort(a.Silent)
	a.Silent = slices.Compact(a.Silent)
	return nil
}

// queueRows are the rows of what waits for shards, which are named behind the recipients.
func queueRows(list []admin.Queued, now time.Time) [][]string {
	const most = 3 // recipients shown
	rows := make([][]string, len(list))
	for i, q := range list {
		var to []string
		for _, r := range q.Recipients[:min(len(q.Recipients), most)] {
			to = append(to, fmt.Sprintf("%s (shard %d)", r.Address, r.Shard))
		}
		if q.Left > len(to) {
			to = append(to, fmt.Sprintf("and %d more", q.Left-len(to)))
		}
		next := "now"
		if q.Next != nil {
			next = inText(*q.Next, now)
		}
		rows[i] = []string{q.Delivery, ageText(now.Sub(q.Since)), strconv.Itoa(q.Tries), next, "<" + q.Sender + ">", strings.Join(to, ", "), orDash(q.Error)}
	}
	return rows
}

// outgoingRows are the rows of messages: one for each destination, and more where what was
// said of its recipients differs.
func outgoingRows(list []admin.Outgoing, now time.Time) (rows [][]string) {
	for _, m := range list {
		type place struct{ domain, state, node, reply string }
		var places []place
		groups := make(map[place][]admin.OutgoingRecipient)
		for _, r := range m.Recipients {
			at := place{r.Domain, r.State, r.Node, r.Reply}
			if len(groups[at]) == 0 {
				places = append(places, at)
			}
			groups[at] = append(groups[at], r)
		}
		for _, at := range places {
			group := groups[at]
			rows = append(rows, []string{
				m.Delivery, ageText(now.Sub(m.Since)), fmt.Sprint(group[0].Tries), nextText(&group[0], now), "<" + m.Sender + ">", addressees(group), orDash(at.reply),
			})
		}
		if more := m.Left - len(m.Recipients); more > 0 {
			rows = append(rows, []string{m.Delivery, ageText(now.Sub(m.Since)), "-", "-", "<" + m.Sender + ">", fmt.Sprintf("and %d more", more), "see covey queue show"})
		}
	}
	return rows
}

// addressees names the first of them.
func addressees(list []admin.OutgoingRecipient) string {
	const most = 3
	var names []string
	for _, r := range list[:min(len(list), most)] {
		names = append(names, r.Address)
	}
	if more := len(list) - most; more > 0 {
		names = append(names, fmt.Sprintf("and %d more", more))
	}
	return strings.Join(names, ", ")
}

// nextText says when it is tried again, or why that is not known.
func nextText(r *admin.OutgoingRecipient, now time.Time) string {
	if r.Next == nil {
		return recipientText(r)
	}
	return inText(*r.Next, now)
}

// recipientText says how far a recipient is, and which node sends.
func recipientText(r *admin.OutgoingRecipient) string {
	if r.Node == "" {
		return r.State
	}
	return r.State + " (node " + r.Node + ")"
}

// inText says how long it is until a time.
func inText(next, now time.Time) string {
	if !next.After(now) {
		return "now"
	}
	return "in " + ageText(next.Sub(now))
}

// ageText is a duration for people: 42s, 5m, 3h12m.
func ageText(d time.Duration) string {
	if d = max(d, 0).Round(time.Second); d < time.Minute {
		return d.String()
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}

type queueShowCmd struct {
	dataFlags
	ID string `arg:"" help:"The delivery, as the log and covey trace name it."`
}

// Run prints a message with all its recipients.
func (c *queueShowCmd) Run(ctx context.Context, io stdio) error {
	w, err := walkOutgoing(ctx, c.dataFlags, admin.OutgoingRequest{Deliveries: []string{c.ID}, All: true})
	if err != nil {
		return err
	}
	defer w.client.Close()
	m, err := w.oldest(ctx)
	if err != nil {
		return err
	}
	if m == nil {
		return cmp.Or(w.incomplete("looked at"), fmt.Errorf("no mail of delivery %s waits for other servers: covey trace %s says what became of it", c.ID, c.ID))
	}
	if c.JSON {
		return io.json(m)
	}
	now := time.Now()
	fmt.Fprintf(io.out, "delivery %s from <%s>, in shard %d\nhere since %s, given up %s\n\n",
		m.Delivery, m.Sender, m.Shard, m.Since.Local().Format(time.DateTime), m.Expires.Local().Format(time.DateTime))
	rows := make([][]string, len(m.Recipients))
	for i, r := range m.Recipients {
		next := "-"
		if r.Next != nil {
			next = nextText(&r, now)
		}
		rows[i] = []string{r.Address, recipientText(&r), fmt.Sprint(r.Tries), next, orDash(r.Reply)}
	}
	return io.table("to state tries next reply", rows)
}
