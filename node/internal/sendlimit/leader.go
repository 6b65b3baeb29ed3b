package sendlimit

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

const (
	recordKey = "account.tally" // the keys of drafts end in .sent, .gone, .by or a number

	// writeTimeout limits saving a count and starting a hold, so that both fit in reportTimeout.
	writeTimeout = 2 * time.Second
	// savePause is how long counts stay in memory only after saving has failed, as on a full disk.
	savePause = 10 * time.Second

	maxReason = 128 // bytes; even if each is escaped, the hold fits in the directory
)

// A counter is the leader's copy of an account's tally.
type counter struct {
	used time.Time // guarded by Service.mu

	mu      sync.Mutex // guards the fields below, and is held while the record is saved
	tally   tally
	version uint64    // of the record that tally is based on
	unsaved int       // recipients that the record lacks
	failed  time.Time // when saving last failed
}

// Serve responds to a request from Config.AskLeader.
func (s *Service) Serve(ctx context.Context, request []byte) ([]byte, error) {
	var r report
	if err := json.Unmarshal(request, &r); err != nil {
		return nil, covey.Errorf(covey.Invalid, "decode a report of outbound mail: %w", err)
	}
	a, err := s.cfg.Directory.ByID(ctx, r.Account)
	if err != nil {
		return nil, err
	}
	if !s.cfg.Leads(a.Shard) {
		return nil, covey.Errorf(covey.Unavailable, "this node does not lead shard %d", a.Shard)
	}
	ctx = context.WithoutCancel(ctx) // a client that disconnects must not prevent the hold
	res, over, err := s.count(ctx, a, &r)
	if err != nil {
		return nil, err
	}
	if over != (excess{}) {
		res.Held = s.startHold(ctx, a, over)
		res.Defer = !res.Held
	}
	return json.Marshal(res)
}

// count adds a report to an account's tally.
func (s *Service) count(ctx context.Context, a directory.Account, r *report) (res reply, over excess, err error) {
	mail, c := s.cfg.Mailboxes.Account(a.ID, a.Shard, 0), s.counterOf(a.ID)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.load(mail); err != nil {
		return res, over, err
	}
	now, hold, step := time.Now(), s.cfg.Directory.SendHold(a.ID), saveStep(r.Limits)
	c.tally.advance(hold.Released, now)
	switch res.Held = hold.Active(); {
	case r.Query:
		res.Used = c.tally.usage(now)
		return res, over, nil
	case res.Held && r.Recipients > 0:
		if res.Defer = !c.tally.hold(r.Recipients, r.Size); res.Defer {
			return res, over, nil
		}
		c.unsaved, step = c.unsaved+r.Recipients+int(r.Size*maxHeldRecipients/maxHeldBytes), maxHeldRecipients/100
	case res.Held:
	case r.Recipients > 0 && r.Background:
		res.Wait = c.tally.send(r.Recipients, backgroundLimits(r.Limits), now, r.Due) != excess{}
		if !res.Wait {
			c.unsaved += r.Recipients
		}
	case r.Recipients > 0:
		over = c.tally.send(r.Recipients, r.Limits, now, r.Due)
		c.unsaved += r.Recipients
	case r.Recipients < 0:
		c.tally.refund(-r.Recipients, r.Submitted, r.Due)
		c.unsaved -= r.Recipients
	default:
		over = c.tally.finish(r.Results, r.Limits.Bounces, r.MinBounces, now)
		c.unsaved += r.Results.Bounced
	}
	if c.unsaved >= step && now.Sub(c.failed) > savePause {
		if err := c.save(ctx, mail); err != nil {
			c.failed = now
			s.cfg.Logger.Warn("cannot save the count of outbound recipients; it is kept in memory", "account", a.Address.String(), "err", err)
		}
	}
	return res, over, nil
}

// saveStep returns by how many recipients a tally grows before it is saved.
func saveStep(l directory.SendLimits) int {
	step := 100
	for _, limit := range []int{l.Hourly, l.Daily} {
		if limit > 0 {
			step = min(step, limit/100)
		}
	}
	return max(step, 1)
}

func (s *Service) counterOf(id covey.AccountID) *counter {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.counters[id]
	if c == nil {
		c = new(counter)
		s.counters[id] = c
	}
	c.used = time.Now()
	return c
}

func (s *Service) dropIdleCounters(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.counters, func(_ covey.AccountID, c *counter) bool { return now.Sub(c.used) > day })
}

// load replaces the tally if another leader has saved one.
func (c *counter) load(mail *mailbox.Account) error {
	r, err := mail.RecordHere(storage.LetterRecord, recordKey)
	switch {
	case errors.Is(err, covey.NotFound): // it may have expired
		c.version = 0
	case err != nil:
		return err
	case r.Version != c.version:
		c.tally, c.version, c.unsaved = tally{}, r.Version, 0
		_ = json.Unmarshal(r.Value, &c.tally) // an unreadable record is replaced
	}
	return nil
}

// save stores the tally, unless another leader has stored one since load. The next load reads it back.
func (c *counter) save(ctx context.Context, mail *mailbox.Account) error {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	change := storage.RecordChange{Kind: storage.LetterRecord, Key: recordKey, Conditional: true, Version: c.version, Expires: c.tally.expiry(time.Now())}
	change.Value, _ = json.Marshal(c.tally) // cannot fail
	return mail.ChangeRecords(ctx, change)
}

// startHold puts an account on hold for exceeding a limit, and reports whether it is now held.
func (s *Service) startHold(ctx context.Context, a directory.Account, over excess) bool {
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	started, err := Hold(ctx, s.cfg.Directory, a.ID, over.reason, directory.HeldByLimit)
	if err != nil {
		s.cfg.Logger.Error("cannot put an account on hold; its mail is deferred while it is over a limit", "account", a.Address.String(), "reason", over.reason, "err", err)
		return false
	}
	if started {
		s.holds.WithLabelValues(over.limit).Inc()
		s.cfg.Logger.Warn("account put on hold; it may be compromised", "account", a.Address.String(), "reason", over.reason)
	}
	return true
}

// Hold puts an account on hold, and reports whether it was not held before. An operator takes over an
// existing hold, which is otherwise unchanged.
func Hold(ctx context.Context, d *directory.Service, id covey.AccountID, reason string, by directory.HoldOrigin) (started bool, err error) {
	if len(reason) > maxReason || !textclean.IsPrintable(reason) {
		return false, covey.Errorf(covey.Invalid, "%w", covey.Boundf("the reason must be at most %d bytes of printable text", maxReason))
	}
	if !feature.Plans.On(d.Level()) {
		by = ""
	}
	err = d.UpdateSendHold(ctx, id, func(h *directory.SendHold) {
		started = !h.Active()
		if started {
			*h = directory.SendHold{Since: time.Now().UTC(), Reason: reason, By: by, Released: h.Released}
		} else if by == directory.HeldByOperator {
			h.By = by
		}
	})
	return started, err
}
