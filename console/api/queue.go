package api

import (
	"context"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

const (
	// shardTimeout limits how long a list of the queue waits for one shard.
	shardTimeout = 10 * time.Second
	// scanTimeout is the time after which a list returns a short page instead of searching further.
	scanTimeout = 15 * time.Second
	// maxLocalQueue is the most local deliveries that node/control returns.
	maxLocalQueue = 10_000
)

func (s *Server) addQueue() {
	// Read-only admins may list with admin.OutgoingMail, although they may not use the rest of it.
	handle(s, route{pattern: "GET /queue", id: "list_queue", summary: "List outbound messages by shard, oldest first"}, s.listQueue)
	handle(s, route{pattern: "GET /queue/{id}", id: "get_queued_message", summary: "Show an outbound message with all its recipients"}, s.getQueued)
	handle(s, route{pattern: "DELETE /queue/{id}", id: "delete_queued_message", summary: "Delete an outbound message without a bounce", needs: admin.OutgoingMail}, s.deleteQueued)
	for _, a := range []struct {
		name, summary string
		change        admin.OutgoingChange
	}{
		{"hold", "Hold", admin.HoldOutgoing}, {"release", "Release", admin.ReleaseOutgoing},
		{"retry", "Retry", admin.RetryOutgoing}, {"bounce", "Bounce", admin.BounceOutgoing},
	} {
		handle(s, route{pattern: "POST /queue/{id}/" + a.name, id: a.name + "_queued_message", summary: a.summary + " an outbound message", needs: admin.OutgoingMail},
			func(ctx context.Context, in *queuePath) (*response[queueTally], error) {
				return respond(s.changeQueued(ctx, in.ID, a.change))
			})
		handle(s, route{pattern: "POST /queue/" + a.name, id: a.name + "_queue", summary: a.summary + " all matching outbound messages", needs: admin.OutgoingMail}, s.changeQueue(a.change))
	}
	handle(s, route{pattern: "POST /queue/delete", id: "delete_queue", summary: "Delete all matching outbound messages without a bounce", needs: admin.OutgoingMail}, s.changeQueue(admin.DropOutgoing))
	handle(s, route{pattern: "GET /local-queue", id: "list_local_queue", summary: "List deliveries that wait for a local mailbox, oldest first", needs: admin.QueueList}, s.listLocalQueue)
}

type queuedMessage struct {
	ID             string            `json:"id" doc:"The delivery ID."`
	From           string            `json:"from" doc:"Empty for the null sender."`
	QueuedAt       time.Time         `json:"queued_at"`
	ExpiresAt      time.Time         `json:"expires_at" doc:"When it will bounce."`
	RecipientCount int               `json:"recipient_count"`
	Recipients     []queuedRecipient `json:"recipients" doc:"Truncated in lists."`
}

type queuedRecipient struct {
	Address       string    `json:"address"`
	State         string    `json:"state" enum:"waiting,held,sending,sent,failed"`
	Attempts      int       `json:"attempts"`
	NextAttemptAt time.Time `json:"next_attempt_at,omitzero"`
	LastReply     string    `json:"last_reply,omitempty" doc:"The remote server's reply, or why it could not be reached."`
}

func queuedOf(m admin.Outgoing) queuedMessage {
	recipients := convert(m.Recipients, func(r admin.OutgoingRecipient) queuedRecipient {
		return queuedRecipient{Address: r.Address, State: r.State, Attempts: r.Tries, NextAttemptAt: valueOf(r.Next), LastReply: r.Reply}
	})
	return queuedMessage{ID: m.Delivery, From: m.Sender, QueuedAt: m.Since, ExpiresAt: m.Expires, RecipientCount: m.Left, Recipients: recipients}
}

type listQueueInput struct {
	To      string    `query:"to" maxLength:"400" doc:"A recipient's address or domain."`
	From    string    `query:"from" maxLength:"400" doc:"The sender's address or domain, or <>."`
	Account string    `query:"account" maxLength:"400" doc:"The account that sent the message, from any address: its address or id:N."`
	Since   time.Time `query:"since" doc:"Queued at or after this time."`
	Until   time.Time `query:"until" doc:"Queued before this time."`
	Paging
}

// listQueue reads one shard after another, so that the cursor needs only one position.
func (s *Server) listQueue(ctx context.Context, in *listQueueInput) (*response[page[queuedMessage]], error) {
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	queue, start := s.cfg.Control.OutboundQueue(), time.Now()
	result := page[queuedMessage]{Items: []queuedMessage{}}
	for pos.Shard = max(pos.Shard, 1); int(pos.Shard) <= queue.Shards; {
		if len(result.Items) >= in.Limit || time.Since(start) > scanTimeout {
			result.NextCursor = pos.cursor()
			break
		}
		shardCtx, cancel := context.WithTimeout(ctx, shardTimeout)
		part, err := queue.Page(shardCtx, admin.OutgoingRequest{
			Shard: pos.Shard, After: pos.ID, Limit: in.Limit - len(result.Items), To: in.To, From: in.From, Account: in.Account, Since: in.Since, Until: in.Until,
		})
		cancel()
		if kind := covey.KindOf(err); err != nil && (kind == covey.Denied || kind == covey.Invalid || ctx.Err() != nil) {
			return nil, err
		} else if err != nil {
			result.Incomplete, part = true, admin.OutgoingPage{}
		}
		result.Items = append(result.Items, convert(part.Messages, queuedOf)...)
		if pos.ID = part.Next; pos.ID == 0 {
			pos.Shard++
		}
	}
	return respond(result, nil)
}

type queuePath struct {
	ID string `path:"id" maxLength:"100" doc:"The delivery ID."`
}

func (s *Server) getQueued(ctx context.Context, in *queuePath) (*response[queuedMessage], error) {
	m, err := s.cfg.Control.OutboundQueue().Message(ctx, in.ID)
	return respond(queuedOf(m), err)
}

// A queueTally counts what a request changed.
type queueTally struct {
	Messages   int `json:"messages" doc:"The number of messages that were changed."`
	Recipients int `json:"recipients"`
	Skipped    int `json:"skipped,omitempty" doc:"The number of messages that an operator holds, which the admin of a domain with a plan cannot change."`
}

func (s *Server) changeQueued(ctx context.Context, id string, change admin.OutgoingChange) (queueTally, error) {
	queue := s.cfg.Control.OutboundQueue()
	res, err := queue.Change(ctx, admin.OutgoingRequest{Deliveries: []string{id}, Change: change})
	if err == nil && res.Messages == 0 { // either it is already in that state, or it does not exist
		_, err = queue.Message(ctx, id)
	}
	return queueTally{Messages: res.Messages, Recipients: res.Recipients}, err
}

func (s *Server) deleteQueued(ctx context.Context, in *queuePath) (*noContent, error) {
	t, err := s.changeQueued(ctx, in.ID, admin.DropOutgoing)
	if err == nil && t.Messages == 0 {
		err = fail(covey.Conflict, "the message is being sent or has been sent")
	}
	return nil, err
}

type queueSelection struct {
	IDs     []string  `json:"ids,omitempty" minItems:"1" maxItems:"1000"`
	To      string    `json:"to,omitempty" minLength:"1" maxLength:"400" doc:"Only the recipients with this address or domain."`
	From    string    `json:"from,omitempty" minLength:"1" maxLength:"400" doc:"The sender's address or domain, or <>."`
	Account string    `json:"account,omitempty" minLength:"1" maxLength:"400" doc:"The account that sent the message, from any address: its address or id:N."`
	Since   time.Time `json:"since,omitzero"`
	Until   time.Time `json:"until,omitzero"`
	All     bool      `json:"all,omitempty" doc:"Required to select the whole queue."`
}

type changeQueueInput struct{ Body queueSelection }

func (s *Server) changeQueue(change admin.OutgoingChange) func(context.Context, *changeQueueInput) (*response[queueTally], error) {
	return func(ctx context.Context, in *changeQueueInput) (*response[queueTally], error) {
		b := in.Body
		if filtered := len(b.IDs) > 0 || b.To != "" || b.From != "" || b.Account != "" || !b.Since.IsZero() || !b.Until.IsZero(); filtered == b.All {
			return nil, fail(covey.Invalid, "specify either a filter (ids, to, from, account, since, until) or all")
		}
		res, err := s.cfg.Control.OutboundQueue().Change(ctx, admin.OutgoingRequest{Deliveries: b.IDs, To: b.To, From: b.From, Account: b.Account, Since: b.Since, Until: b.Until, Change: change})
		return respond(queueTally{Messages: res.Messages, Recipients: res.Recipients, Skipped: res.Skipped}, err)
	}
}

type localDelivery struct {
	ID             string    `json:"id" doc:"The delivery ID."`
	From           string    `json:"from"`
	QueuedAt       time.Time `json:"queued_at"`
	RecipientCount int       `json:"recipient_count"`
	Recipients     []string  `json:"recipients" doc:"Truncated if there are many."`
	Attempts       int       `json:"attempts"`
	NextAttemptAt  time.Time `json:"next_attempt_at,omitzero"`
}

func localDeliveryOf(q admin.Queued) localDelivery {
	return localDelivery{
		ID: q.Delivery, From: q.Sender, QueuedAt: q.Since, RecipientCount: q.Left, Attempts: q.Tries, NextAttemptAt: valueOf(q.Next),
		Recipients: convert(q.Recipients, func(r admin.QueuedRecipient) string { return r.Address }),
	}
}

func (s *Server) listLocalQueue(ctx context.Context, in *Paging) (*response[page[localDelivery]], error) {
	all, err := call(ctx, s, ops.QueueList, admin.QueueRequest{Limit: maxLocalQueue})
	if err != nil {
		return nil, err
	}
	result, err := pageOf(convert(all.Deliveries, localDeliveryOf), *in, func(d localDelivery) string { return numberKey(uint64(d.QueuedAt.UnixNano())) + d.ID })
	if err == nil {
		result.Body.Incomplete = all.Incomplete || len(all.Silent) > 0 || all.Total > len(all.Deliveries)
	}
	return result, err
}
