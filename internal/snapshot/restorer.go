package snapshot

import (
	"fmt"
	"sync"

	"github.com/covey-mail/covey"
)

// A Target is the part of a restore that is specific to a state machine. Its methods are called one
// at a time.
type Target interface {
	Sink

	// Finish is called when the whole stream has arrived intact. It runs the state machine's own
	// checks and writes the snapshot to stable storage.
	Finish() error

	// Drop removes the received data.
	Drop() error

	// Leave is called last, after Drop or after the snapshot is installed. Another restore may then
	// start.
	Leave()
}

// A BaseRestorer implements the part of Restorer that all state machines share: it ensures that
// each step runs once and in order. A restorer embeds a BaseRestorer and acts as its Target.
type BaseRestorer struct {
	name string // name of the state, for errors

	mu       sync.Mutex // needed because Abort may be called at any time; acquired before the state machine's locks
	target   Target
	in       *Receiver
	staged   bool
	finished bool // installed or aborted
}

// NewBaseRestorer returns a BaseRestorer for target. name is used in errors.
func NewBaseRestorer(name string, target Target) *BaseRestorer {
	return &BaseRestorer{name: name, target: target, in: NewReceiver(target)}
}

// ready returns an error if no more chunks may be written.
func (i *BaseRestorer) ready() error {
	switch {
	case i.finished:
		return covey.Errorf(covey.Unavailable, "the restore has ended")
	case i.staged:
		return covey.Errorf(covey.Invalid, "the snapshot is already staged")
	}
	return nil
}

// WriteChunk implements Restorer.
func (i *BaseRestorer) WriteChunk(b []byte) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	err := i.ready()
	if err == nil {
		err = i.in.WriteChunk(b)
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w", i.name, err)
	}
	return nil
}

// Stage implements Restorer.
func (i *BaseRestorer) Stage() (uint64, error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	err := i.ready()
	if err == nil {
		err = i.in.End()
	}
	if err == nil {
		err = i.target.Finish()
	}
	if err != nil {
		return 0, fmt.Errorf("stage snapshot of %s: %w", i.name, err)
	}
	i.staged = true
	return i.in.head.Index, nil
}

// Abort implements Restorer.
func (i *BaseRestorer) Abort() error {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.finished {
		return nil
	}
	err := i.target.Drop()
	i.end()
	if err != nil {
		return fmt.Errorf("abort restore of %s: %w", i.name, err)
	}
	return nil
}

// Install swaps in the staged snapshot by calling replace. It returns covey.Invalid if nothing is
// staged or the snapshot is older than the given last applied index of the state machine.
func (i *BaseRestorer) Install(applied uint64, replace func() error) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	var err error
	switch index := i.in.head.Index; {
	case i.finished || !i.staged:
		err = covey.Errorf(covey.Invalid, "no snapshot is staged")
	case index < applied:
		err = covey.Errorf(covey.Invalid, "snapshot index %d is behind the applied index", index)
	default:
		err = replace()
	}
	if err != nil {
		return fmt.Errorf("install snapshot of %s: %w", i.name, err)
	}
	i.end()
	return nil
}

func (i *BaseRestorer) end() {
	i.finished = true
	i.target.Leave()
}
