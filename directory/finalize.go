package directory

import (
	"fmt"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// finalizeUpgrade is SetLevel for LevelFinalize and above. Older versions apply a SetLevel to any level,
// and then ignore what they do not know. They cannot decode this command.
type finalizeUpgrade struct{ SetLevel }

// raiseTo returns the command that raises the cluster to a level.
func raiseTo(level uint32) Command {
	if feature.Finalization.On(level) {
		return finalizeUpgrade{SetLevel{Level: level}}
	}
	return SetLevel{Level: level}
}

func (finalizeUpgrade) format() commandFormat { return commandFormat{version21, typeSetLevel} }

func readFinalizeUpgrade(r *wire.Reader) finalizeUpgrade { return finalizeUpgrade{readSetLevel(r)} }

func (c finalizeUpgrade) apply(s *State) (any, error) {
	var version string
	for _, n := range s.cluster.members {
		if n.Level < c.Level {
			return errNodeTooOld(n.ID, n.Level, c.Level), nil
		}
		version = n.Version
	}
	// A node that has just been downgraded is still listed with the newer level. Its replica must stop
	// here, because a rejection would make it differ from the others.
	if err := feature.CheckSupport(Level, c.Level, version); err != nil {
		return nil, err
	}
	return c.SetLevel.apply(s)
}

// finalizedFormat is the format of a database from LevelFinalize on. Its tables are those of the format
// before. The number stops older versions, which check the format but not the level.
const finalizedFormat = 15

// raiseFormat gives the database the format of a level, as part of the open transaction.
func (db *database) raiseFormat(level uint32) error {
	if db.finalized || !feature.Finalization.On(level) {
		return nil
	}
	db.finalized = true // after a failed commit, the database is opened again
	return db.exec(fmt.Sprintf("PRAGMA user_version = %d", finalizedFormat))
}

// storedFormat returns the format of the database, which is 0 if it is empty.
func (db *database) storedFormat() (version int64, err error) {
	err = db.query("PRAGMA user_version", nil, func(s *sqlite.Stmt) error {
		version = s.ColumnInt64(0)
		return nil
	})
	return version, err
}
