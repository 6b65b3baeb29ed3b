package imapd

import (
	"bytes"
	"slices"
	"strings"

	"github.com/covey-mail/covey/mailbox"
)

// Limits for NOTIFY.
const (
	maxNames   = 1000 // names in one event group
	maxWatched = 5000 // mailboxes per account, if the client watches any unselected mailbox
)

// events is a set of NOTIFY event types (RFC 5465 section 5).
type events uint8

const (
	messageNew events = 1 << iota
	messageExpunge
	flagChange
	mailboxName
	subscriptionChange
	unsupported

	newOrExpunged = messageNew | messageExpunge
	messageEvents = newOrExpunged | flagChange
)

// eventNames lists the events that do not depend on METADATA or ANNOTATE.
var eventNames = map[string]events{
	"MESSAGENEW": messageNew, "MESSAGEEXPUNGE": messageExpunge, "FLAGCHANGE": flagChange,
	"MAILBOXNAME": mailboxName, "SUBSCRIPTIONCHANGE": subscriptionChange,
}

const badEvent = "BADEVENT (MessageNew MessageExpunge FlagChange MailboxName SubscriptionChange)"

// An eventGroup specifies the events to report for a set of unselected mailboxes.
type eventGroup struct {
	filter string   // upper case
	names  []string // for SUBTREE and MAILBOXES, sorted
	events events
}

// A notifyState holds the settings of the client's last NOTIFY command.
type notifyState struct {
	groups   []eventGroup
	selected events      // events for the selected mailbox
	delayed  bool        // SELECTED-DELAYED: report expunges only when a command allows it
	items    *fetchQuery // items to send for new messages in the selected mailbox, or nil

	watch  *mailbox.Watch // nil if no events are requested
	states []mailboxState // sorted by name; empty if there are no groups
	own    ownChanges
}

// notify handles NOTIFY (RFC 5465 section 3.1).
func (s *session) notify(c *command) error {
	c.sp()
	n, status := new(notifyState), false
	set := c.keyword("SET", "NONE") == "SET"
	if set {
		status = c.eventGroups(n)
	}
	if err := c.end(); err != nil {
		return err
	}
	wanted := n.selected
	for _, g := range n.groups {
		wanted |= g.events
	}
	if wanted&unsupported != 0 {
		return no(badEvent, "Unsupported event")
	}
	if wanted != 0 {
		n.watch = s.account.Watch()
		if err := s.loadMailboxStates(n, status); err != nil {
			n.watch.Close()
			return err
		}
	}
	s.stopNotify()
	s.notifier = n
	if !set {
		return nil
	}
	return s.announceAlso(messageEvents, mailbox.PollOptions{Expunge: true, Sync: true}) // like NOOP
}

func (s *session) stopNotify() {
	if s.notifier != nil && s.notifier.watch != nil {
		s.notifier.watch.Close()
	}
	s.notifier = nil
}

// eventGroups parses the arguments of NOTIFY SET and reports whether they include STATUS.
func (c *command) eventGroups(n *notifyState) (status bool) {
	c.sp()
	if c.peek() != '(' {
		c.keyword("STATUS")
		c.sp()
		status = true
	}
	seen := false
	for i := 0; c.err == nil; i++ {
		if i == maxItems {
			c.fail(overLimit("Too many groups", maxItems))
		}
		g := c.eventGroup(n)
		if !strings.HasPrefix(g.filter, "SELECTED") {
			if g.events != 0 {
				n.groups = append(n.groups, g)
			}
		} else if seen {
			c.fail(bad("Only one SELECTED group is allowed"))
		} else {
			seen, n.selected, n.delayed = true, g.events, g.filter == "SELECTED-DELAYED"
		}
		if !c.more() {
			break
		}
	}
	return status
}

func (c *command) eventGroup(n *notifyState) (g eventGroup) {
	c.expect('(')
	c.more()
	g.filter = c.keyword("SELECTED", "SELECTED-DELAYED", "INBOXES", "PERSONAL", "SUBSCRIBED", "SUBTREE", "MAILBOXES")
	c.sp()
	if g.filter == "SUBTREE" || g.filter == "MAILBOXES" {
		g.names = c.watchedNames()
		c.sp()
	}
	if c.peek() != '(' {
		c.keyword("NONE")
	} else {
		c.list(maxItems, func() { g.events |= c.event(n, g.filter) })
		if g.events == 0 {
			c.want("an event")
		}
	}
	c.more()
	c.expect(')')
	if of := g.events & newOrExpunged; of != newOrExpunged && (of != 0 || g.events&flagChange != 0) {
		c.fail(bad("MessageNew and MessageExpunge require each other, and FlagChange requires both"))
	}
	return g
}

// watchedNames parses a list of mailbox names. Invalid names are ignored, like nonexistent ones.
func (c *command) watchedNames() (names []string) {
	given := 0
	add := func() {
		given++
		name, ok := c.decode(c.astring())
		if ok {
			name, ok = canonicalName(strings.TrimSuffix(name, string(delimiter)))
		}
		if ok {
			names = append(names, name)
		}
	}
	if c.peek() == '(' {
		c.list(maxNames, add)
	} else {
		add()
	}
	if given == 0 {
		c.want("a mailbox name")
	}
	slices.Sort(names)
	return names
}

// event parses an event name, and the FETCH items that may follow MessageNew.
func (c *command) event(n *notifyState, filter string) events {
	name := strings.ToUpper(c.atom())
	e, ok := eventNames[name]
	selected := strings.HasPrefix(filter, "SELECTED")
	switch {
	case name == "ANNOTATIONCHANGE":
		return unsupported | flagChange // validated like FlagChange
	case !ok && (!selected || !strings.HasSuffix(name, "METADATACHANGE")):
		return unsupported
	case selected && e&messageEvents == 0:
		c.fail(bad("Only message events are allowed for the selected mailbox"))
	case e == messageNew && bytes.HasPrefix(bytes.TrimLeft(c.s, " "), []byte("(")):
		if !selected {
			c.fail(bad("FETCH items are only allowed for the selected mailbox"))
		}
		n.items = c.newItems()
	}
	return e
}

// newItems parses the FETCH items to send for new messages. They never set \Seen.
func (c *command) newItems() *fetchQuery {
	p := fetchParser{command: c, q: &fetchQuery{unsolicited: true}}
	c.more()
	c.list(maxItems, p.item)
	for i := range p.q.parts {
		if b := p.q.parts[i].body; b != nil {
			b.Peek = true
		}
		if b := p.q.parts[i].binary; b != nil {
			b.Peek = true
		}
	}
	return p.q
}

// matches reports whether the group covers a mailbox. Mail can be delivered to any mailbox, so
// INBOXES covers all of them (RFC 5465 section 6.3).
func (g *eventGroup) matches(name string, subscribed bool) bool {
	switch g.filter {
	case "SUBSCRIBED":
		return subscribed
	case "MAILBOXES":
		return g.has(name)
	case "SUBTREE":
		for ; name != ""; name = parentName(name) {
			if g.has(name) {
				return true
			}
		}
		return false
	}
	return true
}

func (g *eventGroup) has(name string) bool {
	_, found := slices.BinarySearch(g.names, name)
	return found
}

// parentName returns the name of the parent mailbox, or "" for a top-level name.
func parentName(name string) string { return name[:max(0, strings.LastIndexByte(name, delimiter))] }

// wants returns the requested events for an unselected mailbox.
func (n *notifyState) wants(name string, subscribed bool) (e events) {
	for i := range n.groups {
		if n.groups[i].matches(name, subscribed) {
			e |= n.groups[i].events
		}
	}
	return e
}
