package node

import (
	"encoding/json"
	"errors"
	"io/fs"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/internal/compaction"
)

// compactionTarget returns what covey compact works on. The services must have started.
func (n *Node) compactionTarget() compaction.Local {
	e := &n.engine
	return compaction.Local{
		Directory: e.directory, Shards: e.replicas.Copy, CatchUp: e.host.ReadIndex,
		Pack: n.packing.PackNow, Compact: e.compactor.Compact, CheckSpace: n.checkEraseSpace, EraseFiles: n.eraseFiles,
		Installs: e.replicas.Installs, Unfinished: n.loadErasure(), AddChecksums: e.upkeep.Converter.ConvertNow,
		Save: func(e compaction.Erasure) error { return saveErasure(n.sys.FS, n.dataDir.Path(erasureName), e) },
	}
}

// checkEraseSpace returns an error if eraseFiles would fail for lack of space, before hours are
// spent on the log.
func (n *Node) checkEraseSpace() error {
	need, err := n.eraseSpace()
	if free, _ := n.compactionSpace(); err == nil && need > free {
		return covey.Errorf(covey.DiskFull, "too little disk space: erasing needs %s, and %s is free; `covey compact` without --erase may free enough",
			bytesize.Format(need), bytesize.Format(max(free, 0)))
	}
	return err
}

// erasureName is the file that describes an erasure while it is running.
const erasureName = "erase.json"

func (n *Node) loadErasure() (e compaction.Erasure) {
	if err := n.readStateFile(erasureName, &e); err != nil {
		n.log.Warn("cannot continue the interrupted erasure: run covey compact --erase again", "err", err)
		return compaction.Erasure{}
	}
	return e
}

func saveErasure(fsys durable.FS, path string, e compaction.Erasure) error {
	if e == (compaction.Erasure{}) {
		if err := fsys.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	b, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return durable.WriteFile(fsys, path, b, 0o600)
}
