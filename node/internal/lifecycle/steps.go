package lifecycle

import (
	"context"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
)

// A Step runs before a change. If it fails, the later steps do not run and the change is not made.
type Step func(context.Context, directory.Account) error

// A RemovalStep is a Step that may return a function, which completes the report once the account
// has been removed.
type RemovalStep func(context.Context, directory.Account) (finish func(*admin.Removed), err error)

// A Cleanup runs after a change, and logs its own failures. It is not retried, and does not run if
// the node crashes first, so anything essential also needs a Step or a periodic check.
type Cleanup func(context.Context, directory.Account)

// A TimedCleanup is a Cleanup that needs the time at which the change was requested.
type TimedCleanup func(context.Context, directory.Account, time.Time)

// A PurgeStep deletes data permanently. All of them are retried, even after a crash, until all succeed.
type PurgeStep func(context.Context, directory.Drop) error

// Steps lists what accompanies each change to an account. Every step must be safe to repeat. A list
// runs in order, on the node that received the request, which may have no replica of the account's shard.
type Steps struct {
	Renamed []Cleanup // the account has its new address

	NewlyDisabled []TimedCleanup // before Disabled, and only if the account was enabled
	Disabled      []Cleanup      // not for an account that is created disabled, which has no data

	BeforeEnable []Step // only if the account is disabled
	Enabled      []Cleanup

	// HandOver runs before an account that was deleted from SQL or LDAP returns, possibly for another
	// person: because the source has the address again, or because an admin adds or imports it.
	HandOver []Step
	// HandOverOnLeader is the part that must read the account's shard. The shard's leader runs the
	// list of its own version.
	HandOverOnLeader []Step

	BeforeRemove []RemovalStep // the removal may still be rejected
	Removed      []Cleanup     // the account may still be recovered, so its data must be kept
	Recovered    []Cleanup
	Purge        []PurgeStep

	// Periodic runs on every node every few seconds. It catches up with failed cleanups, and with the
	// accounts that SQL or LDAP has disabled or enabled.
	Periodic []func(context.Context)
}

// RunHandOverOnLeader runs s.HandOverOnLeader.
func (s *Steps) RunHandOverOnLeader(ctx context.Context, a directory.Account) error {
	return runSteps(ctx, s.HandOverOnLeader, a)
}

// RunRemoved runs s.Removed.
func (s *Steps) RunRemoved(ctx context.Context, a directory.Account) { cleanUp(ctx, s.Removed, a) }

// RunRecovered runs s.Recovered.
func (s *Steps) RunRecovered(ctx context.Context, a directory.Account) { cleanUp(ctx, s.Recovered, a) }

// RunPurge runs s.Purge until a step fails.
func (s *Steps) RunPurge(ctx context.Context, d directory.Drop) error {
	for _, step := range s.Purge {
		if err := step(ctx, d); err != nil {
			return err
		}
	}
	return nil
}

func runSteps(ctx context.Context, steps []Step, a directory.Account) error {
	for _, step := range steps {
		if err := step(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

func cleanUp(ctx context.Context, steps []Cleanup, a directory.Account) {
	for _, step := range steps {
		step(ctx, a)
	}
}
