package upkeep

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/damage"
	"github.com/covey-mail/covey/node/internal/contents"
)

var errReplaced = covey.Errorf(covey.InUse, "the database was replaced during the check")

// Check verifies the pages and packs of a database, and the invariants in a copy of it. What it finds
// also starts a repair or becomes a warning. An error means that the check did not finish; see
// inspect.Check.
func (s *Service) Check(ctx context.Context, id covey.ShardID) ([]error, error) {
	return s.newCheck(id).run(ctx, s.cfg.Databases.Check)
}

// CheckThrottled is Check for background work.
func (s *Service) CheckThrottled(ctx context.Context, id covey.ShardID) ([]error, error) {
	return s.newCheck(id).run(ctx, s.cfg.Databases.CheckThrottled)
}

// CheckInPlace is like Check, but leaves the invariants to a function that needs no copy.
func (s *Service) CheckInPlace(ctx context.Context, id covey.ShardID, invariants func(context.Context) []error) ([]error, error) {
	return s.newCheck(id).run(ctx, func(ctx context.Context, _ covey.ShardID) ([]error, error) {
		found := invariants(ctx)
		for _, err := range found {
			if errors.Is(err, covey.DiskFull) || errors.Is(err, covey.Unavailable) { // not a violation
				return nil, err
			}
		}
		return found, nil
	})
}

// A check is one check of one database.
type check struct {
	*Service
	id         covey.ShardID
	generation contents.Generation
	began      time.Time
}

func (s *Service) newCheck(id covey.ShardID) check {
	return check{s, id, s.cfg.Databases.Generation(id), time.Now()}
}

func (c check) run(ctx context.Context, invariants func(context.Context, covey.ShardID) ([]error, error)) ([]error, error) {
	finding := c.cfg.Databases.Verify(ctx, c.id)
	if err := c.outdated(ctx); err != nil {
		return nil, err
	}
	if damage.Is(finding) {
		c.conclude(finding)
		more, _ := invariants(ctx, c.id) // shows the extent, unless the repair interrupts it
		return append([]error{finding}, more...), nil
	}
	if finding != nil {
		return nil, finding
	}

	found, err := invariants(ctx, c.id)
	if damage.Is(err) {
		found = append(found, err)
	} else if err != nil && len(found) == 0 {
		return nil, err
	}
	finding = c.judge(ctx, found)
	if err := c.outdated(ctx); err != nil {
		return nil, err
	}
	c.conclude(finding)
	return found, nil
}

// outdated returns an error if the results so far say nothing about the current database.
func (c check) outdated(ctx context.Context) error {
	if c.cfg.Databases.Generation(c.id) != c.generation {
		return errReplaced
	}
	return ctx.Err()
}

// judge sums up what was found. A violation is damage only if the other replicas do not have it: after a
// bug, all of them do, and a new copy would too.
func (c check) judge(ctx context.Context, found []error) error {
	if len(found) == 0 {
		return nil
	}
	if i := slices.IndexFunc(found, damage.Is); i >= 0 {
		return found[i]
	}
	if err := c.checkOthers(ctx); err != nil {
		return fmt.Errorf("the database fails its check (%.150v), and no repair was started (%v)", found[0], err)
	}
	return damage.Mark(fmt.Errorf("the database fails a check that the other replicas pass: %w", found[0]))
}

func (c check) checkOthers(ctx context.Context) error {
	g, err := c.group(c.id)
	if err != nil {
		return err
	}
	witnesses := c.witnesses(g)
	if len(witnesses) == 0 {
		return errors.New("there is no other replica")
	}
	for _, node := range witnesses {
		if _, err := c.send(ctx, node, actionCheck, c.id); err != nil {
			return err
		}
	}
	return nil
}

func (c check) conclude(finding error) {
	task := taskID{c.id, localCheck}
	switch {
	case finding == nil:
		c.cfg.Findings.Passed(c.id, c.began)
		c.schedule.finish(task)
	case damage.Is(finding):
		c.cfg.Findings.Report(c.id, finding)
		c.schedule.finish(task)
	default:
		c.warn(task, c.began, finding)
	}
}
