package storage

// Unopened returns a State that stands for a database that cannot be opened, and fails with err. A
// Compactor needs it, because it takes the bodies of a shard that it is not given for garbage.
func Unopened(cfg Config, err error) State {
	s := newShard(cfg, newMachine(newMemory()))
	s.broken = err
	return s
}
