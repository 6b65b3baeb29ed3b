// Package search evaluates message searches for every front end, and limits the CPU time that they
// use on a node.
//
// Each protocol parses its own syntax into a [Query]. A [Matcher] evaluates a query in one mailbox,
// and a [Search] runs it across several, newest message first. Evaluation uses the cheapest source
// that decides the result: message metadata and the text index, then the stored summary, and only
// then the message content. The index affects speed, never results.
//
// All searches on a node share one [Limiter].
package search

import (
	"slices"
	"time"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/storage"
)

// A Query is an immutable tree of conditions on a message. Build one with the functions below.
type Query struct {
	op       operator
	cost     cost     // the most expensive source that the query may need
	children []*Query // for opAnd, opOr and opNot, cheapest first

	since    time.Time // set by ArrivedSince
	uids     []storage.UIDRange
	mailbox  func(*storage.Mailbox) bool
	metadata func(*storage.Message) bool
	summary  func(*message.Summary) bool
	content  func(*message.Summary, message.Source) (bool, error)

	text  *message.Needle
	scope textindex.Scope
	field string // header field name, if scope is textindex.Header
}

type operator uint8

const (
	opAnd operator = iota
	opOr
	opNot
	opUIDs
	opMailbox
	opMetadata
	opSummary
	opContent
	opText
)

// A cost ranks how expensive a source of information about a message is to read.
type cost uint8

const (
	costMetadata cost = iota // includes the text index
	costSummary
	costContent
)

// And matches messages that match all of the queries. With no arguments it matches every message.
func And(queries ...*Query) *Query { return combine(opAnd, queries) }

// Or matches messages that match any of the queries. With no arguments it matches nothing.
func Or(queries ...*Query) *Query { return combine(opOr, queries) }

// Not matches messages that do not match q.
func Not(q *Query) *Query { return combine(opNot, []*Query{q}) }

func combine(op operator, children []*Query) *Query {
	q := &Query{op: op, children: slices.Clone(children)}
	slices.SortStableFunc(q.children, func(a, b *Query) int { return int(a.cost) - int(b.cost) })
	for _, child := range children {
		q.cost = max(q.cost, child.cost)
	}
	return q
}

// UIDs matches the messages in set, which must be ascending and disjoint.
func UIDs(set []storage.UIDRange) *Query { return &Query{op: opUIDs, uids: set} }

// InMailbox matches every message in the mailboxes that satisfy the predicate.
func InMailbox(test func(*storage.Mailbox) bool) *Query { return &Query{op: opMailbox, mailbox: test} }

// Metadata matches messages that satisfy the predicate. It is for flags, size, arrival date and
// IDs: the message passed to the predicate may lack its summary.
func Metadata(test func(*storage.Message) bool) *Query { return &Query{op: opMetadata, metadata: test} }

// ArrivedSince matches messages that arrived at or after t.
func ArrivedSince(t time.Time) *Query {
	q := Metadata(func(m *storage.Message) bool { return !m.Date.Before(t) })
	q.since = t
	return q
}

// Earliest returns a time before which no match has arrived, judging by the ArrivedSince conditions. It
// returns zero if they set no such limit.
func (q *Query) Earliest() time.Time {
	if q.op == opNot || len(q.children) == 0 {
		return q.since
	}
	var times []time.Time
	for _, child := range q.children {
		times = append(times, child.Earliest())
	}
	if q.op == opAnd {
		return slices.MaxFunc(times, time.Time.Compare)
	}
	return slices.MinFunc(times, time.Time.Compare)
}

// Summary matches messages whose envelope and MIME structure satisfy the predicate.
func Summary(test func(*message.Summary) bool) *Query {
	return &Query{op: opSummary, cost: costSummary, summary: test}
}

// Header matches messages that contain text in the named header field.
func Header(field string, text *message.Needle) *Query {
	return &Query{op: opText, cost: costSummary, text: text, scope: textindex.Header, field: field}
}

// Body matches messages that contain text in their decoded body.
func Body(text *message.Needle) *Query {
	return &Query{op: opText, cost: costContent, text: text, scope: textindex.Body}
}

// Text matches messages that contain text in their header or decoded body.
func Text(text *message.Needle) *Query {
	return &Query{op: opText, cost: costContent, text: text, scope: textindex.All}
}

// Visible matches messages that have text in what a reader sees: the subject, names, addresses, file names
// and displayed text. The needle must ignore accents.
func Visible(text *message.Needle) *Query {
	return &Query{op: opText, cost: costContent, text: text, scope: textindex.Visible}
}

// VisibleText is like Visible, for the displayed text only.
func VisibleText(text *message.Needle) *Query {
	return &Query{op: opText, cost: costContent, text: text, scope: textindex.VisibleText}
}

// Content matches messages that satisfy a predicate which may read them.
func Content(test func(*message.Summary, message.Source) (bool, error)) *Query {
	return &Query{op: opContent, cost: costContent, content: test}
}

// NeedsSummary reports whether evaluating q may require message summaries.
func (q *Query) NeedsSummary() bool { return q.cost > costMetadata }

// MayMatchIn reports whether the InMailbox conditions of q allow a match in box.
func (q *Query) MayMatchIn(box *storage.Mailbox) bool {
	verdict, _ := compile(q, box).eval(func(*node) (Verdict, error) { return Maybe, nil })
	return verdict != No
}
