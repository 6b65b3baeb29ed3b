package search

import (
	"io"
	"slices"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/visible"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/textindex"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

// A Verdict is the three-valued result of evaluating a query with incomplete information.
type Verdict uint8

// The values are ordered so that subtracting a verdict from Yes negates it.
const (
	No Verdict = iota
	Maybe
	Yes
)

func verdictOf(matches bool) Verdict {
	if matches {
		return Yes
	}
	return No
}

// A Matcher evaluates a query in one mailbox. It is not safe for concurrent use.
type Matcher struct {
	view  *mailbox.View
	root  *node
	calls uint64 // number of calls to Match, for node.cachedAt
}

// A node is a Query with its evaluation state for one mailbox.
type node struct {
	query    *Query
	op       operator
	children []*node

	// Results of an index lookup. Messages in the "certain" set contain the text, those in the
	// "uncertain" set must be read, and all others do not contain it.
	indexed            bool
	certain, uncertain []storage.UIDRange

	cached   Verdict // of this leaf, for the current message
	cachedAt uint64  // the value of Matcher.calls for which cached is valid
}

// NewMatcher returns a Matcher for q in the view's mailbox. It does no I/O.
func NewMatcher(q *Query, view *mailbox.View) *Matcher {
	box := view.Mailbox()
	return &Matcher{view: view, root: compile(q, &box)}
}

// NewUnindexedMatcher returns a Matcher for q in a mailbox that is not open, and need not exist any more.
// It supports only Check and MatchSource.
func NewUnindexedMatcher(q *Query, box *storage.Mailbox) *Matcher {
	return &Matcher{root: compile(q, box)}
}

// compile builds the evaluation tree, replacing InMailbox conditions with constants.
func compile(q *Query, box *storage.Mailbox) *node {
	n := &node{query: q, op: q.op}
	if q.op == opMailbox {
		if n.op = opOr; q.mailbox(box) {
			n.op = opAnd
		}
	}
	for _, child := range q.children {
		n.children = append(n.children, compile(child, box))
	}
	return n
}

// Narrow returns the subset of uids that may match, judging only by UID conditions and earlier
// index lookups. The second result is true if all of them are known to match. It does no I/O.
func (m *Matcher) Narrow(uids []storage.UIDRange) (candidates []storage.UIDRange, exact bool) {
	candidates = m.root.narrow(uids)
	return candidates, len(candidates) == 0 || m.root.exact()
}

func (n *node) narrow(uids []storage.UIDRange) []storage.UIDRange {
	switch {
	case n.op == opUIDs:
		return uidset.Intersect(uids, n.query.uids)
	case n.indexed:
		return uidset.Intersect(uids, uidset.Union(n.certain, n.uncertain))
	case n.op == opAnd:
		for _, child := range n.children {
			uids = child.narrow(uids)
		}
	case n.op == opOr:
		var union []storage.UIDRange
		for _, child := range n.children {
			union = uidset.Union(union, child.narrow(uids))
		}
		return union
	}
	return uids
}

// exact reports whether node.narrow returns only matching messages.
func (n *node) exact() bool {
	if n.op == opAnd || n.op == opOr {
		return !slices.ContainsFunc(n.children, func(child *node) bool { return !child.exact() })
	}
	return n.op == opUIDs || n.indexed && len(n.uncertain) == 0
}

// UseIndex looks up the query's text conditions in the account's text index. Afterward the Matcher
// may only be used for messages in uids. A long search can call UseIndex again, in case the index
// has been built in the meantime.
func (m *Matcher) UseIndex(slot *Slot, uids []storage.UIDRange) error {
	return m.lookUp(slot, m.root, uids)
}

func (m *Matcher) lookUp(slot *Slot, n *node, uids []storage.UIDRange) error {
	for _, child := range n.children {
		if err := m.lookUp(slot, child, uids); err != nil {
			return err
		}
		if n.op == opAnd && child.indexed { // later conditions matter only where this one may be true
			uids = child.narrow(uids)
		}
	}
	q := n.query
	if n.op != opText || q.scope == textindex.Header && message.IsOpaqueField(q.field) {
		return nil
	}
	if err := slot.Yield(); err != nil {
		return err
	}
	found, err := m.view.FindText(slot.ctx, uids, q.text, q.scope)
	if err != nil {
		return err
	}
	n.indexed, n.certain, n.uncertain = true, found.Sure, uidset.Union(found.Check, found.Rest)
	if q.scope == textindex.Header { // the index does not record which field has the text
		n.certain, n.uncertain = nil, uidset.Union(n.certain, n.uncertain)
	}
	return nil
}

// Check evaluates the query using only the metadata of msg and earlier index lookups. If the result
// is Maybe, call Match.
func (m *Matcher) Check(msg *storage.Message) Verdict {
	verdict, _ := m.root.eval(func(leaf *node) (Verdict, error) { return leaf.check(msg), nil })
	return verdict
}

func (n *node) check(msg *storage.Message) Verdict {
	switch {
	case n.op == opUIDs:
		return verdictOf(uidset.Contains(n.query.uids, msg.UID))
	case n.op == opMetadata:
		return verdictOf(n.query.metadata(msg))
	case n.indexed && !uidset.Contains(n.uncertain, msg.UID):
		return verdictOf(uidset.Contains(n.certain, msg.UID))
	}
	return Maybe
}

// Match reports whether msg matches the query, given its decoded summary. It reads the body only if
// the header and structure do not decide the result, and calls slot.Yield between reads. The error
// is covey.NotFound if the message was expunged in the meantime.
func (m *Matcher) Match(slot *Slot, msg *storage.Message, summary *message.Summary) (bool, error) {
	return m.MatchSource(slot, msg, summary, m.view.Source(slot.ctx, msg))
}

// MatchSource is like Match, but reads the message from src.
func (m *Matcher) MatchSource(slot *Slot, msg *storage.Message, summary *message.Summary, src message.Source) (bool, error) {
	open := src.Open
	src.Open = func() (io.ReaderAt, error) {
		r, err := open()
		return yieldingReader{slot, r}, err
	}
	m.calls++
	for limit := costSummary; ; limit++ {
		verdict, err := m.root.eval(func(leaf *node) (Verdict, error) {
			if leaf.cachedAt == m.calls {
				return leaf.cached, nil
			}
			if verdict := leaf.check(msg); verdict != Maybe || leaf.query.cost > limit {
				return verdict, nil
			}
			ok, err := leaf.query.matchContent(summary, src)
			leaf.cached, leaf.cachedAt = verdictOf(ok), m.calls
			return leaf.cached, err
		})
		if err != nil || verdict != Maybe {
			return err == nil && verdict == Yes, err
		}
	}
}

// matchContent evaluates an opSummary, opContent or opText leaf.
func (q *Query) matchContent(summary *message.Summary, src message.Source) (bool, error) {
	switch {
	case q.op == opSummary:
		return q.summary(summary), nil
	case q.op == opContent:
		return q.content(summary, src)
	case q.scope == textindex.Visible:
		return visible.Match(summary, src, q.text)
	case q.scope == textindex.VisibleText:
		return visible.MatchText(summary, src, q.text)
	case q.scope == textindex.Header:
		return summary.MatchHeader(src, q.field, q.text)
	case q.scope == textindex.Body:
		return summary.MatchBody(src, q.text)
	}
	return summary.MatchText(src, q.text)
}

// eval combines the verdicts of the leaves under n, with short-circuit evaluation.
func (n *node) eval(leaf func(*node) (Verdict, error)) (Verdict, error) {
	result, decisive := Yes, No
	switch n.op {
	case opAnd:
	case opOr:
		result, decisive = No, Yes
	case opNot:
		verdict, err := n.children[0].eval(leaf)
		return Yes - verdict, err
	default:
		return leaf(n)
	}
	for _, child := range n.children {
		verdict, err := child.eval(leaf)
		if err != nil || verdict == decisive {
			return verdict, err
		}
		if verdict == Maybe {
			result = Maybe
		}
	}
	return result, nil
}

// A yieldingReader yields before each read, so that a large message cannot monopolize a slot or
// overrun the time limit.
type yieldingReader struct {
	slot *Slot
	r    io.ReaderAt
}

func (y yieldingReader) ReadAt(p []byte, off int64) (int, error) {
	if err := y.slot.Yield(); err != nil {
		return 0, err
	}
	return y.r.ReadAt(p, off)
}
