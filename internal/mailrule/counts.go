package mailrule

import (
	"sync"
	"time"
)

// Counts holds how many messages each rule has matched on one node. Replacing a rule resets its count.
// The zero value is ready for concurrent use.
type Counts struct {
	mu     sync.Mutex // guards byName
	byName map[string]count
}

type count struct {
	changed  time.Time // Rule.Changed
	messages int64
}

// Of returns the count of a rule.
func (c *Counts) Of(r *Rule) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.ofLocked(r)
}

func (c *Counts) ofLocked(r *Rule) int64 {
	if n := c.byName[r.Name]; n.changed.Equal(r.Changed) {
		return n.messages
	}
	return 0
}

func (c *Counts) add(r *Rule) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName == nil {
		c.byName = make(map[string]count)
	}
	if c.byName[r.Name].changed.After(r.Changed) {
		return // the transaction began before the rule was replaced
	}
	c.byName[r.Name] = count{r.Changed, c.ofLocked(r) + 1}
}

// Prune forgets the counts of rules that are no longer in the table.
func (c *Counts) Prune(t *Table) {
	kept := make(map[string]count)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range t.Rules() {
		kept[r.Name] = count{r.Changed, c.ofLocked(&r)}
	}
	c.byName = kept
}
