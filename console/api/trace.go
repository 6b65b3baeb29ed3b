package api

import (
	"cmp"
	"context"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// traceWindow is the number of entries that are fetched for a page. It is larger than any page,
// because node/control finds the later events of a message only if its arrival is in the window.
const traceWindow = 2 * maxLimit

func (s *Server) addTrace() {
	handle(s, route{pattern: "GET /trace", id: "list_trace", summary: "Search the mail logs of all nodes, newest first", needs: admin.Trace}, s.listTrace)
}

type traceEvent struct {
	Time          time.Time        `json:"time"`
	Event         string           `json:"event"`
	Node          string           `json:"node,omitempty"`
	TransactionID string           `json:"transaction_id,omitempty"`
	DeliveryID    string           `json:"delivery_id,omitempty"`
	MessageID     string           `json:"message_id,omitempty"`
	Subject       string           `json:"subject,omitempty" doc:"Only while the setting trace_subjects is on."`
	Listener      string           `json:"listener,omitempty"`
	Remote        string           `json:"remote,omitempty"`
	From          string           `json:"from"`
	User          string           `json:"user,omitempty" doc:"The account that logged in to submit the message."`
	To            []traceRecipient `json:"to"`
	Via           string           `json:"via,omitempty" doc:"The alias or account that forwards the message."`
	Route         string           `json:"route,omitempty" doc:"The route of the client, or of an outbound attempt. Only operators see it."`
	Bytes         int64            `json:"bytes,omitempty"`
	Code          int              `json:"code,omitempty" doc:"The SMTP reply code."`
	Outcome       string           `json:"outcome,omitempty" doc:"Such as sent, deferred, rejected or failed."`
	Reason        string           `json:"reason,omitempty" doc:"Why the message was not accepted."`
	SpamVerdict   string           `json:"spam_verdict,omitempty"`
	Attempt       int              `json:"attempt,omitempty"`
	NextAttemptAt time.Time        `json:"next_attempt_at,omitzero"`
	Reply         string           `json:"reply,omitempty" doc:"The remote server's reply, or why it could not be reached."`
	TLS           string           `json:"tls,omitempty" doc:"dane, verified, unverified or none."`
}

type traceRecipient struct {
	Address string `json:"address"`
	Outcome string `json:"outcome,omitempty" doc:"An SMTP reply code or queued. Absent if the event's code applies."`
}

// outcomes translates the terms of the mail log to those of SMTP.
var outcomes = map[string]string{"put off": "deferred", "refused": "rejected"}

func eventOf(e admin.Traced) traceEvent {
	return traceEvent{
		Time: e.Time, Event: e.Event, Node: e.Node, TransactionID: e.Transaction, DeliveryID: e.Delivery, MessageID: e.MessageID, Subject: e.Subject,
		Listener: e.Listener, Remote: e.Remote, From: e.From, User: e.User, Via: e.Via, Bytes: e.Size, Code: e.Code, Outcome: cmp.Or(outcomes[e.Outcome], e.Outcome),
		Route:  e.Route,
		Reason: e.Reason, SpamVerdict: e.Verdict, Attempt: e.Try, NextAttemptAt: valueOf(e.Until), Reply: e.Reply, TLS: e.TLS,
		To: convert(e.To, func(r admin.TracedRecipient) traceRecipient {
			return traceRecipient{Address: r.Address, Outcome: r.Outcome}
		}),
	}
}

type listTraceInput struct {
	Query string    `query:"query" maxLength:"1000" doc:"An address, a domain, a Message-ID, a transaction ID or a delivery ID. The default is all mail."`
	Event string    `query:"event" maxLength:"100" doc:"Only events of this kind. For the reasons of spam verdicts, use: spam decision."`
	Since time.Time `query:"since" doc:"At or after this time."`
	Until time.Time `query:"until" doc:"Before this time."`
	Paging
}

func (s *Server) listTrace(ctx context.Context, in *listTraceInput) (*response[page[traceEvent]], error) {
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	req := admin.TraceRequest{Name: in.Query, Event: in.Event, Since: in.Since, Until: in.Until, Limit: traceWindow}
	if !pos.Time.IsZero() {
		req.Until = pos.Time.Add(time.Nanosecond) // other events can have the same time
	}
	all, err := call(ctx, s, ops.Trace, req)
	if err != nil {
		return nil, err
	}
	items, next, more := cut(convert(all.Entries, eventOf), pos, in.Limit, func(e traceEvent) string { return newestFirst(e.Time) + e.Node + e.DeliveryID + e.Event })
	result := page[traceEvent]{Items: items, Incomplete: len(all.Silent) > 0 || all.More && len(items) == 0}
	if len(items) > 0 && (more || all.More) {
		next.Time = items[len(items)-1].Time
		result.NextCursor = next.cursor()
	}
	return respond(result, nil)
}
