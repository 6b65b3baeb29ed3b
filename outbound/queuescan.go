package outbound

import "github.com/covey-mail/covey/storage"

// countBatch is the approximate number of recipients that a poll reads for the metrics, in all shards.
const countBatch = 500

// maxSkippedPolls keeps the counts from going stale after a message with very many recipients.
const maxSkippedPolls = 10

// queueCounts divides queued recipients by what they wait for. Scheduled mail is in neither count.
type queueCounts struct {
	held    int // wait for the operator
	pending int // wait for a successful attempt
	journal journalCounts
}

// A queueScan counts a shard's queued recipients. The shard stores no such totals, so the scan reads
// one batch per poll, which costs the same however long the queue is.
type queueScan struct {
	after             uint64 // the last message counted in current
	skip              int    // polls to skip, because messages are read whole and the last batch was too large
	current, previous queueCounts
	failing, failed   routeFailures             // of the current and the previous scan
	overdue           []storage.OutgoingMessage // in the last batch; see overdueMail
	resumed           []storage.Selection       // in the last batch; see resumedMail
}

// advance reads the next batch and returns the best counts known.
func (s *queueScan) advance(cfg *Config, shard storage.OutgoingReader, limit int) queueCounts {
	s.overdue, s.resumed = nil, nil
	if s.skip > 0 {
		s.skip--
		return s.counts()
	}
	list, err := shard.OutgoingAfter(s.after, limit)
	if err != nil { // the sending pass logs errors of the shard
		return s.previous
	}
	if s.failing == nil {
		s.failing = make(routeFailures)
	}
	for i := range list {
		s.failing.add(cfg, &list[i])
		s.current.add(cfg, &list[i])
		s.after = list[i].Number
	}
	s.skip = min(countRecipients(list)/limit-1, maxSkippedPolls)
	if countRecipients(list) < limit {
		*s = queueScan{previous: s.current, failed: s.failing}
	}
	s.overdue = overdueMail(list, cfg.Now())
	s.resumed = cfg.resumedMail(list)
	return s.counts()
}

func (s *queueScan) counts() queueCounts {
	// An unfinished scan counts too, because the queue may grow faster than it is read.
	return queueCounts{
		held:    max(s.previous.held, s.current.held),
		pending: max(s.previous.pending, s.current.pending),
		journal: journalCounts{
			entries: max(s.previous.journal.entries, s.current.journal.entries),
			oldest:  max(s.previous.journal.oldest, s.current.journal.oldest),
		},
	}
}

func (c *queueCounts) add(cfg *Config, m *storage.OutgoingMessage) {
	scheduled := m.NotBefore.After(cfg.Now())
	for _, r := range m.Recipients {
		switch {
		case r.State != storage.Waiting && r.State != storage.Trying:
		case r.IsJournal():
			c.journal.add(m, r.Forward.Journal, cfg.Now())
		case r.Held:
			c.held++
		case !scheduled && !cfg.holds(r.Domain):
			c.pending++
		}
	}
}
