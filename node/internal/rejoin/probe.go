package rejoin

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// A verdict is the result of comparing a log entry. Nodes exchange the values.
type verdict int

const (
	unknown verdict = iota // the log has been truncated, or there is no replica
	same
	different
)

// compareLogs finds a fork that is at end or before by bisection, as far as both sides still have the
// entries.
func (m *merge) compareLogs(ctx context.Context, id covey.ShardID, end uint64) (bounds, error) {
	proved := bounds{0, end}
	if !m.cluster.Extended {
		return proved, nil
	}
	log := m.old.Log.Group(id)
	from, _ := log.FirstIndex() // neither fails
	to, _ := log.LastIndex()
	for to = min(to, end); from <= to; {
		middle := from + (to-from)/2
		entry := lastCommand(log, middle)
		v, err := m.cluster.compare(ctx, id, entry)
		if err != nil {
			return proved, err
		}
		if v == different {
			to = entry.Index - 1
			proved.High = to
			continue
		}
		if v == same {
			proved.Low = middle
		}
		from = middle + 1
	}
	return proved, nil
}

// lastCommand returns the last command up to an index, or the zero value. Other entries store nothing,
// and can be equal in different histories.
func lastCommand(log *seglog.Group, index uint64) directory.LogEnd {
	for ; index > 0; index-- {
		entries, err := log.Entries(index, index+1, unbounded)
		if err != nil || len(entries) == 0 { // an entry that cannot be read may be a command
			break
		}
		term := entries[0].GetTerm()
		if sum := replica.EntrySum(log, index, term); sum != 0 {
			return directory.LogEnd{Index: index, Term: term, Sum: sum}
		}
	}
	return directory.LogEnd{}
}

// compare says whether the cluster has committed a command.
func (s *Server) compare(ctx context.Context, id covey.ShardID, e directory.LogEnd) (verdict, error) {
	committed, _ := s.Host.LastCommitted(id)
	if committed == 0 {
		return unknown, nil
	}
	if e.Index > committed { // this replica may only be behind
		ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
		defer cancel()
		if err := s.Host.ReadIndex(ctx, id); err != nil {
			return unknown, err
		}
	}
	log := s.Log.Group(id)
	if last, _ := log.LastIndex(); e.Index > last {
		return different, nil
	}
	if replica.EntrySum(log, e.Index, e.Term) == e.Sum {
		return same, nil
	}
	if _, err := log.Entries(e.Index, e.Index+1, unbounded); err != nil {
		return unknown, nil
	}
	return different, nil
}
