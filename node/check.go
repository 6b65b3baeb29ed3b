package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/internal/inspect"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/packing"
	"github.com/covey-mail/covey/node/internal/upkeep"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/storage/seglog"
)

// Check verifies all checksums and invariants in the data directory of a stopped node. It returns
// ErrLocked if a node is running there. An error means that the check could not run; any problems
// found are in the result.
//
// Entries that the databases have not applied yet do not count as missing: they are in the log,
// which is checked record by record.
func Check(ctx context.Context, cfg Config) (admin.CheckResult, error) {
	if err := cfg.validate(); err != nil {
		return admin.CheckResult{}, err
	}
	f, err := openStoppedFolder(cfg.Node.Data)
	if err != nil {
		return admin.CheckResult{}, err
	}
	defer f.Close()
	c := checker{ctx: ctx}
	logConfig := seglog.Config{Dir: f.Path("log"), Keep: -1}
	c.problems("log", seglog.Check(logConfig))
	log, err := seglog.Open(logConfig)
	if err != nil {
		if len(c.res.Problems) == 0 { // otherwise seglog.Check has already reported the cause
			c.problem("log", err)
		}
		return c.res, ctx.Err()
	}
	defer log.Close()
	c.databases(f, log)
	return c.res, ctx.Err()
}

func (c *checker) databases(f *folder.Folder, log *seglog.Log) {
	if c.present("directory", f.Path("directory.db"), log.Group(covey.DirectoryShard)) {
		if st, err := directory.OpenState(directory.Config{Path: f.Path("directory.db")}); err != nil {
			c.problem("directory", err)
		} else {
			c.checkLogContinuity("directory", st, log.Group(covey.DirectoryShard))
			c.problem("directory", directory.Inspector{State: st}.Verify(c.ctx))
			c.database("directory", covey.DirectoryShard, st.Check)
			c.problem("directory", st.Close())
		}
	}
	for id, last := covey.ShardID(1), f.HighestShard(log.Groups()); id <= last; id++ {
		name := fmt.Sprintf("shard %d", id)
		if !c.present(name, f.ShardPath(id), log.Group(id)) {
			continue
		}
		st, err := storage.Open(storage.Config{Shard: id, Path: f.ShardPath(id)})
		if err != nil {
			c.problem(name, err)
			continue
		}
		c.checkLogContinuity(name, st, log.Group(id))
		c.problem(name, verifyShard(c.ctx, st))
		c.shard(id, st, log)
		c.problem(name, st.Close())
	}
}

// verifyShard reads every page and pack, including the pages that no query reads.
func verifyShard(ctx context.Context, st storage.State) error {
	db, err := storage.Inspect(st)
	if err != nil {
		return err
	}
	return db.(inspect.Verifiable).Verify(ctx)
}

// present reports whether a database file exists. A missing file is recorded as a problem unless
// the log still holds the group's entire history, as it does after an interrupted first start.
func (c *checker) present(name, path string, log *seglog.Group) bool {
	_, err := os.Stat(path)
	if !errors.Is(err, os.ErrNotExist) {
		return true // other errors are reported when it is opened
	}
	if err := replica.Connected(log, 0, nil); err != nil {
		c.problem(name, fmt.Errorf("%s is missing: %w", path, err))
	}
	return false
}

// checkLogContinuity checks that the log continues without a gap from the last entry that the database
// applied. A node with such a gap refuses to start.
func (c *checker) checkLogContinuity(name string, st interface{ Applied() uint64 }, log *seglog.Group) {
	var installed []byte
	if s, ok := st.(interface{ Installed() []byte }); ok {
		installed = s.Installed()
	}
	c.problem(name, replica.Connected(log, st.Applied(), installed))
}

// check is Check for a running node. It verifies only the parts of the log that message bodies and
// groups still refer to; older records need an offline check.
func (n *Node) check(ctx context.Context) admin.CheckResult {
	c := checker{ctx: ctx, repair: n.engine.scrubber.Suspect, checkCopy: n.engine.upkeep.Check, upkeep: n.engine.upkeep, log: n.log}
	c.database("directory", covey.DirectoryShard, n.engine.state.Check)
	for id := covey.ShardID(1); id <= n.engine.directory.Shards(); id++ {
		if st, ok := n.engine.replicas.Get(id); ok {
			c.shard(id, st, n.engine.log)
		}
	}
	if ctx.Err() != nil { // as when the node stops; the caller must not take this for a clean result
		c.incomplete("the check was interrupted: run it again")
	}
	return c.res
}

type checker struct {
	ctx     context.Context
	res     admin.CheckResult
	damaged string                            // the last database that was reported as damaged
	repair  func(covey.ShardID, covey.BodyID) // schedules the repair of a message body; nil when offline

	checkCopy func(context.Context, covey.ShardID) ([]error, error) // nil when offline, like the fields below
	upkeep    *upkeep.Service
	log       *slog.Logger
}

// database checks a database. On a running node it checks a copy if that fits, because inPlace
// blocks the shard.
func (c *checker) database(name string, id covey.ShardID, inPlace func(context.Context) []error) {
	if c.damaged == name {
		return // unreadable rows would look like violated invariants
	}
	if c.checkCopy == nil {
		c.problems(name, inPlace(c.ctx))
		return
	}
	found, err := c.checkCopy(c.ctx, id)
	if errors.Is(err, covey.DiskFull) {
		c.log.Warn("no disk space for a copy: the shard pauses while it is checked", "shard", uint32(id), "err", err)
		c.res.Warnings = append(c.res.Warnings, name+": not enough disk space for a copy of the database, so it was paused while it was checked")
		found, err = c.upkeep.CheckInPlace(c.ctx, id, inPlace)
	}
	if errors.Is(err, covey.InUse) {
		c.incomplete(name + ": the database was not checked, because heavy writes, snapshots or erasure kept interrupting its copy: retry when it is quieter")
		return
	}
	c.problems(name, append(found, err))
}

func (c *checker) shard(id covey.ShardID, st storage.State, log *seglog.Log) {
	name := fmt.Sprintf("shard %d", id)
	c.res.Shards++
	c.database(name, id, st.Check)
	bad := storage.CheckBodies(c.ctx, st, log)
	c.problems(name, bad)
	for _, err := range bad {
		if body := (*storage.BodyError)(nil); errors.As(err, &body) && c.repair != nil {
			c.repair(id, body.Body)
		}
	}
	live, err := st.LiveTotal()
	c.problem(name, err)
	c.res.LiveBytes += live.Bytes
}

// incomplete records that something was not checked. It is listed with the problems, because scripts
// and older versions take an empty list for a clean result.
func (c *checker) incomplete(text string) {
	c.res.Problems = append(c.res.Problems, text)
	c.res.Incomplete++
}

func (c *checker) problems(where string, errs []error) {
	for _, err := range errs {
		c.problem(where, err)
	}
}

// problem records err, unless it is nil, a cancellation or already reported.
func (c *checker) problem(where string, err error) {
	if err == nil || errors.Is(err, context.Canceled) {
		return
	}
	text := where + ": " + packing.WithRepair(err).Error()
	if damage.Is(err) && where != "log" {
		if c.damaged == where {
			return
		}
		c.damaged = where
		if where != "directory" {
			text += "; the SHARD column of `covey user list` on a running node shows which accounts may be affected"
		}
	}
	c.res.Problems = append(c.res.Problems, text)
}
