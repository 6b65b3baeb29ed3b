package rebalance

import (
	"context"
	"encoding/json"
	"log/slog"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	nodejob "github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/node/admin"
)

// Names of the directory's texts, which are not part of a backup. Operators write only the first and
// the directory's leader only the second, so neither overwrites the other.
const (
	requestText  = "rebalance.request"  // a request, as JSON
	progressText = "rebalance.progress" // an admin.Rebalance, as JSON
)

// A request is what the operator has asked for.
type request struct {
	Started time.Time `json:"started"`
	Rate    int64     `json:"rate"`
	Stopped time.Time `json:"stopped,omitzero"`
}

// Directory stores the state of a rebalance. It is implemented by *directory.Service.
type Directory interface {
	Text(name string) string
	SetText(ctx context.Context, name, value string) error
	Watch(func(directory.Event))
}

// Config holds the dependencies of a Service. All fields are required.
type Config struct {
	Directory Directory
	Leads     func() bool // reports whether this node leads the directory

	// Survey measures every account, and pins those for which the function returns true.
	Survey func(context.Context, func(covey.AccountID) bool) (*Survey, error)
	// Move moves an account at no more than rate bytes per second, or without a limit if rate is 0. It
	// reports the number of bytes copied so far.
	Move func(ctx context.Context, m Move, rate int64, copied func(int64)) error

	Logger *slog.Logger
}

// A Service starts, stops and runs rebalances. It is safe for concurrent use.
type Service struct{ cfg Config }

// New returns a Service. It does no I/O.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Status returns the latest rebalance according to this node's copy of the directory.
func (s *Service) Status() admin.Rebalance { return s.statusOf(s.cfg.Directory.Text(requestText)) }

// statusOf returns the rebalance that belongs to a stored request.
func (s *Service) statusOf(text string) admin.Rebalance {
	var req request
	if json.Unmarshal([]byte(text), &req) != nil {
		return admin.Rebalance{State: admin.RebalanceIdle}
	}
	var r admin.Rebalance
	if json.Unmarshal([]byte(s.cfg.Directory.Text(progressText)), &r) != nil || !r.Started.Equal(req.Started) {
		r = admin.Rebalance{State: admin.RebalanceRunning, Started: req.Started}
	}
	if r.Rate = req.Rate; r.State == admin.RebalanceRunning && !req.Stopped.IsZero() {
		r.State, r.Finished, r.Waiting = admin.RebalanceStopped, req.Stopped, ""
	}
	return r
}

// Start starts a rebalance, or changes the rate of the running one.
func (s *Service) Start(ctx context.Context, r admin.RebalanceRequest) (admin.Rebalance, error) {
	if r.Rate != nil && *r.Rate < 0 {
		return admin.Rebalance{}, covey.Errorf(covey.Invalid, "the rate must not be negative; use 0 for no limit")
	}
	err := textedit.Update(ctx, s.cfg.Directory, requestText, func(old string) (string, error) {
		req := request{Started: time.Now().UTC()}
		if current := s.statusOf(old); current.State == admin.RebalanceRunning {
			req = request{Started: current.Started, Rate: current.Rate}
		}
		if r.Rate != nil {
			req.Rate = *r.Rate
		}
		return req.encode()
	})
	return s.Status(), err
}

// Stop stops the running rebalance, if there is one. The accounts that have moved stay in their new
// shards.
func (s *Service) Stop(ctx context.Context) (admin.Rebalance, error) {
	err := textedit.Update(ctx, s.cfg.Directory, requestText, func(old string) (string, error) {
		current := s.statusOf(old)
		if current.State != admin.RebalanceRunning {
			return old, nil
		}
		return request{Started: current.Started, Rate: current.Rate, Stopped: time.Now().UTC()}.encode()
	})
	return s.Status(), err
}

func (r request) encode() (string, error) {
	text, err := json.Marshal(r)
	return string(text), err
}

func storeProgress(ctx context.Context, d Directory, progress admin.Rebalance) error {
	text, err := json.Marshal(progress)
	if err != nil || string(text) == d.Text(progressText) {
		return err
	}
	return d.SetText(ctx, progressText, string(text))
}

// progressInterval is how often a running rebalance stores its progress, and how often the other nodes
// check whether they must take over.
const progressInterval = time.Second

// Run carries out rebalances whenever this node leads the directory, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	changed := make(chan struct{}, 1)
	s.cfg.Directory.Watch(func(directory.Event) {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	for ctx.Err() == nil {
		var again <-chan time.Time
		if status := s.Status(); status.State == admin.RebalanceRunning {
			if s.cfg.Leads() {
				nodejob.Do(ctx, func() { s.lead(ctx, status, changed) })
			}
			again = time.After(progressInterval)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-again:
		}
	}
}

// lead continues a rebalance until it is done, the request changes, or another node leads.
func (s *Service) lead(ctx context.Context, status admin.Rebalance, changed <-chan struct{}) {
	const storeTimeout = 5 * time.Second
	j := newJob(s.cfg, status)
	work, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	finished := make(chan struct{})
	running.Go(func() {
		defer close(finished)
		j.run(work)
	})
	save := func() error {
		ctx, cancel := context.WithTimeout(ctx, storeTimeout)
		defer cancel()
		return storeProgress(ctx, s.cfg.Directory, j.progress())
	}
	tick := time.NewTicker(progressInterval)
	defer tick.Stop()
	for ctx.Err() == nil && s.cfg.Leads() {
		if now := s.Status(); now.State != admin.RebalanceRunning || now.Rate != status.Rate || !now.Started.Equal(status.Started) {
			break
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-finished:
			finished = nil
			_ = save() // repeated at the next tick
		case <-tick.C:
			_ = save()
		}
	}
	cancel()
	running.Wait()
	if ctx.Err() == nil && s.cfg.Leads() {
		_ = save() // on failure, the counts miss the last moves
	}
}
