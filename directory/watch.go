package directory

import "github.com/covey-mail/covey"

// An Event says what of a cluster has changed, as a set.
type Event uint8

const (
	NodesChanged    Event = 1 << iota // Nodes, Node, Pin
	MapChanged                        // ShardMap, Voters
	SettingsChanged                   // Settings, Level

	everything = NodesChanged | MapChanged | SettingsChanged
)

// Watch has f called after commands that changed something of what an Event names
// were applied here, and after the whole directory was replaced. An Event only says what to
// read again. f is called by the goroutine that applies commands, before their proposers
// have the results. It may read the directory, but must not wait for anything. A watch
// cannot be ended. Accounts have watches of their own, for quotas (WatchQuotas) and for what
// ends log-ins (WatchEndings); aliases and domains have none.
func (s *Service) Watch(f func(Event)) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	s.state.watchers = append(s.state.watchers, f)
}

// WatchAddresses does nothing: the function is never called.
//
// Deprecated: Address changes are no longer reported. Use Known or Resolve to read the current state.
func (s *Service) WatchAddresses(func(covey.Address)) {}

// WatchQuotas has f called with each account whose quota a command changed here,
// as Watch does; not for new accounts, nor after the whole directory was replaced.
func (s *Service) WatchQuotas(f func(Account)) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	s.state.quotaWatchers = append(s.state.quotaWatchers, f)
}

// An Ending says that log-ins do not count any more: the account was given another
// password, or it was disabled or removed, whatever became of it afterwards.
type Ending struct {
	Account covey.AccountID // 0: all, as the directory was replaced by a later one, which does not tell
	Before  uint64          // those with an Account.AsOf below this
}

// WatchEndings has f called with each Ending, as Watch does, sometimes again. f must
// not read the directory.
func (s *Service) WatchEndings(f func(Ending)) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	s.state.endingWatchers = append(s.state.endingWatchers, f)
}

// end takes down that the command being applied ends the log-ins to an account.
// mu is held.
func (s *State) end(id covey.AccountID) {
	s.endings = append(s.endings, Ending{Account: id, Before: s.Applied() + 1})
}

// notify calls the watchers with what has changed since the last call. mu is not held.
func (s *State) notify() {
	s.mu.Lock()
	changed, watchers := s.changed, s.watchers
	requoted, quotaWatchers := s.requoted, s.quotaWatchers
	endings, endingWatchers := s.endings, s.endingWatchers
	s.changed, s.requoted, s.endings = 0, nil, nil
	s.mu.Unlock()
	for _, e := range endings {
		for _, f := range endingWatchers {
			f(e)
		}
	}
	for _, a := range requoted {
		for _, f := range quotaWatchers {
			f(a)
		}
	}
	if changed == 0 {
		return
	}
	for _, f := range watchers {
		f(changed)
	}
}
