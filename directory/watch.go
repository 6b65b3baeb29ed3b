package directory

import "github.com/covey-mail/covey"

// An Event is a set of flags that indicate which cluster data has changed.
type Event uint8

const (
	NodesChanged    Event = 1 << iota // affects Service.Nodes, Node and Pin
	MapChanged                        // affects Service.ShardMap and Voters
	SettingsChanged                   // affects Service.Settings and Level
	SharesChanged                     // affects Service.Shares, StillShared and OpenShared
	RoutesChanged                     // affects Service.Routes

	allEvents = NodesChanged | MapChanged | SettingsChanged | SharesChanged | RoutesChanged
)

// Watch registers f to be called after this node applies commands that change the node list, shard
// map, settings, shares or routes, and after the whole directory is replaced. The Event only indicates what
// to read again. The callback runs on the goroutine that applies commands, before their results are
// returned. It may read the directory but must not block. A watch cannot be canceled.
//
// For accounts, see WatchQuotas and WatchEndings. Aliases and domains cannot be watched.
func (s *Service) Watch(f func(Event)) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	s.state.watchers = append(s.state.watchers, f)
}

// WatchAddresses does nothing, and never calls the function passed to it.
//
// Deprecated: Address changes are no longer reported. Use Known or Resolve to read the current
// state.
func (s *Service) WatchAddresses(func(covey.Address)) {}

// WatchQuotas registers f to be called, as with Watch, for each account whose quota a command
// changes. It is not called for new accounts or when the whole directory is replaced.
func (s *Service) WatchQuotas(f func(Account)) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	s.state.quotaWatchers = append(s.state.quotaWatchers, f)
}

// An Ending is a revocation of an account's existing sessions, for example because the password was
// changed or the account was disabled or removed. Later changes to the account do not undo it.
type Ending struct {
	Account covey.AccountID // 0 means all accounts; used after installing a snapshot, which does not list changes
	Before  uint64          // sessions are revoked if their Account.AsOf is below this index
}

// WatchEndings registers f to be called, as with Watch, for each Ending. An Ending may be reported
// more than once. f must not read the directory.
func (s *Service) WatchEndings(f func(Ending)) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	s.state.endingWatchers = append(s.state.endingWatchers, f)
}

// endSessions records that the current command revokes an account's sessions. The caller must hold
// mu.
func (s *State) endSessions(id covey.AccountID) {
	s.endings = append(s.endings, Ending{Account: id, Before: s.Applied() + 1})
}

// notify reports the changes since the last call to the watchers. The caller must not hold mu.
func (s *State) notify() {
	s.mu.Lock()
	changed, watchers := s.changed, s.watchers
	quotaChanges, quotaWatchers := s.quotaChanges, s.quotaWatchers
	endings, endingWatchers := s.endings, s.endingWatchers
	s.changed, s.quotaChanges, s.endings = 0, nil, nil
	s.mu.Unlock()
	for _, e := range endings {
		for _, f := range endingWatchers {
			f(e)
		}
	}
	for _, a := range quotaChanges {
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
