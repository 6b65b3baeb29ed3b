package contents

import (
	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// A Generation identifies a database until a snapshot or a new replica replaces it. It is comparable.
type Generation struct {
	State    any    // nil if the node has no replica
	Snapshot string // the metadata of the snapshot that was installed last
}

// Generation returns the current generation of a database.
func (l Local) Generation(id covey.ShardID) Generation {
	if id == covey.DirectoryShard {
		return Generation{l.Directory, string(l.Directory.Installed())}
	}
	st, ok := l.Replicas.Get(id)
	if !ok {
		return Generation{}
	}
	return Generation{st, string(st.Installed())}
}

// HasOldLayout reports whether package packing has yet to convert a database.
func (l Local) HasOldLayout(id covey.ShardID) bool {
	st, ok := l.Replicas.Get(id)
	if !ok {
		return false
	}
	percent, err := storage.ConversionProgress(st)
	return err == nil && percent < 100
}
