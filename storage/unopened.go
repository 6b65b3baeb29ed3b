package storage

import "github.com/covey-mail/covey"

// Unopened returns a State that stands for a database that cannot be opened, and fails with err. A
// Compactor needs it, because it takes the bodies of a shard that it is not given for garbage.
func Unopened(cfg Config, err error) State {
	s := newShard(cfg, newMachine(newMemory()))
	s.broken = err
	return s
}

// noDatabaseError explains why st has no open database file.
func noDatabaseError(st State) error {
	if s, ok := st.(*shard); ok {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.broken != nil {
			return s.broken
		}
	}
	return covey.Errorf(covey.Invalid, "the shard has no database file")
}
