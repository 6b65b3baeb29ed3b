package outbound

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/storage"
)

const (
	// shutdownGrace is how long transactions in flight may take to finish when the node stops.
	shutdownGrace = 5 * time.Second
	// cacheSize limits the entries in each of the caches idlePacers, brokenTLS and alerted.
	cacheSize = 10_000
	// maxSites limits the cache of sites. Each job may have a site of its own.
	maxSites = maxJobs
)

// A sender transmits the mail assigned to this node. Receivers are independent of each other: a slow or
// dead one uses only its own share of the capacity.
type sender struct {
	cfg      *Config
	recorder *recorder
	jitter   *jitter
	work     sync.WaitGroup

	stopping context.Context    // when done, no new work starts
	sending  context.Context    // when done, transactions are aborted
	abort    context.CancelFunc // cancels sending

	mu           sync.Mutex // guards the fields below, and all sites and pacers
	sites        *recent.Map[string, *site]
	slowedSites  map[string]*site                            // those that a slow-down rule has paused
	pacers       map[pacerID]*pacer                          // those with workers, mail or a pause
	idlePacers   *recent.Map[pacerID, *pacer]                // the others, for what they have learned
	deferrals    map[covey.ShardID][]*job                    // has an entry while deferAll runs for the shard
	substituted  map[string]time.Time                        // by limited receiver; see pinTTL
	pausedRoutes []string                                    // the latest key of each route that has been paused
	brokenTLS    *recent.Map[string, time.Time]              // hosts whose TLS handshake failed, and when to try TLS again
	alerted      *recent.Map[string, time.Time]              // when each alert was last logged
	inFlight     map[covey.ShardID]map[recipientID]time.Time // recipients in flight, and when their attempt began
	lastContact  map[covey.ShardID]time.Time                 // time of the last request from the shard's leader
	jobs         int                                         // number of recipients in s.inFlight and s.offered
	workers      int                                         // including lookups

	offered     map[clusterRecipientID]bool // queued here, and not claimed yet
	claimFailed map[covey.ShardID]time.Time // when a claim last failed
}

func newSender(cfg *Config, r *recorder) *sender {
	return &sender{
		cfg: cfg, recorder: r, jitter: newJitter(cfg.Source),
		sites: recent.New[string, *site](maxSites), slowedSites: make(map[string]*site),
		pacers: make(map[pacerID]*pacer), idlePacers: recent.New[pacerID, *pacer](cacheSize), deferrals: make(map[covey.ShardID][]*job),
		brokenTLS: recent.New[string, time.Time](cacheSize), alerted: recent.New[string, time.Time](cacheSize),
		inFlight: make(map[covey.ShardID]map[recipientID]time.Time), lastContact: make(map[covey.ShardID]time.Time),
		offered: make(map[clusterRecipientID]bool), claimFailed: make(map[covey.ShardID]time.Time), substituted: make(map[string]time.Time),
	}
}

func (s *sender) start(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopping = ctx
	s.sending, s.abort = context.WithCancel(context.WithoutCancel(ctx))
}

func (s *sender) kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.abort != nil {
		s.abort()
	}
}

// wait blocks until nothing is in flight. The context passed to start must already be done.
func (s *sender) wait() {
	s.mu.Lock() // wait for any caller that is still starting workers
	abort := s.abort
	for _, p := range s.pacers {
		s.releaseAllLocked(p)
	}
	s.mu.Unlock()
	t := time.AfterFunc(shutdownGrace, abort)
	defer t.Stop()
	s.work.Wait()
	abort()
}

// readyLocked returns an error if this node cannot accept jobs now.
func (s *sender) readyLocked() error {
	if s.stopping == nil || s.stopping.Err() != nil {
		return covey.Errorf(covey.Unavailable, "node %s is not accepting outbound mail now", s.cfg.Node)
	}
	return nil
}

// acceptJobs queues jobs that the leader has claimed for this node. See enqueue.
func (s *sender) acceptJobs(jobs []job) error {
	return s.enqueue(jobs, func(j *job) { j.Message.Recipients = s.markInFlightLocked(*j) })
}

// enqueue passes jobs to their pacers. It calls the admit function with s.mu held to register
// each job's recipients and drop duplicates. It does not block. On an error, nothing was queued.
func (s *sender) enqueue(jobs []job, admit func(*job)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.readyLocked(); err != nil {
		return err
	}
	now := s.cfg.Now()
	for _, j := range jobs {
		j.received = now
		s.lastContact[j.Shard] = now
		admit(&j)
		for recipients := range slices.Chunk(j.Message.Recipients, maxRecipients) {
			part := j
			part.Message.Recipients = recipients
			part.site = s.findSiteLocked(s.cfg.siteKey(cmp.Or(string(j.Route), recipients[0].Domain)))
			part.lane = laneOf(&j.Message, &recipients[0])
			part.author = authorDomain(&j.Message, &recipients[0])
			s.assignLocked(&part)
		}
	}
	return nil
}

// authorDomain returns the local domain in whose name a message is sent. It is empty for other people's
// mail that is forwarded, for bounces and for automatic replies.
func authorDomain(m *storage.OutgoingMessage, to *storage.OutgoingRecipient) string {
	if m.Sender == "" || staysLocal(*to) || to.Forwarded() && to.Forward.Sender != storage.SenderLoggedIn {
		return ""
	}
	return wireAddress(m.Sender).Domain
}

// requeue has the recipients of a claimed job that have no result wait for another turn.
func (s *sender) requeue(j job, results []storage.AttemptResult) {
	if len(results) == len(j.Message.Recipients) {
		return
	}
	j.Message.Recipients = slices.DeleteFunc(slices.Clone(j.Message.Recipients), func(to storage.OutgoingRecipient) bool {
		return slices.ContainsFunc(results, func(r storage.AttemptResult) bool { return r.Recipients[0] == to.Number })
	})
	j.requeues++
	s.mu.Lock()
	defer s.mu.Unlock()
	s.assignLocked(&j)
}

// markInFlightLocked marks a job's recipients as in flight and returns the newly marked ones. After
// a leader change, the old and the new leader may both assign the same message. The result of the
// attempt that is already running is then recorded for the new attempt.
func (s *sender) markInFlightLocked(j job) (rest []storage.OutgoingRecipient) {
	inFlight := s.inFlight[j.Shard]
	if inFlight == nil {
		inFlight = make(map[recipientID]time.Time)
		s.inFlight[j.Shard] = inFlight
	}
	for _, r := range j.Message.Recipients {
		p := recipientID{j.Message.Number, r.Number}
		if _, twice := inFlight[p]; !twice {
			rest = append(rest, r)
			s.jobs++
		}
		inFlight[p] = j.Begun
	}
	return rest
}

// lost returns those of the given attempts that this node is not working on. The call also counts
// as contact with the shard's leader.
func (s *sender) lost(id covey.ShardID, open []openAttempt) (lost []openAttempt) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.lastContact[id] = s.cfg.Now()
	for _, a := range open {
		if begun, ok := s.inFlight[id][a.recipientID]; !ok || begun.Unix() != a.Begun {
			lost = append(lost, a)
		}
	}
	return lost
}

// hasLeaderContact reports whether a shard's leader has contacted this node recently. If not, the
// leader may consider this node dead and assign its mail to another node.
func (s *sender) hasLeaderContact(id covey.ShardID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg.Now().Sub(s.lastContact[id]) < leaderContactTimeout
}

// finish passes a job's results to the recorder. The channel is closed when all are recorded.
func (s *sender) finish(j job, results []storage.AttemptResult) <-chan struct{} {
	recorded := make(chan struct{})
	left := len(results)
	if left == 0 {
		close(recorded)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range results {
		p := recipientID{r.Message, r.Recipients[0]}
		s.recorder.add(attemptID{j.Shard, s.inFlight[j.Shard][p].Unix()}, r, func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.inFlight[j.Shard], p)
			s.jobs--
			left--
			if left == 0 {
				close(recorded)
			}
		})
	}
	return recorded
}

// alert logs an error that needs operator action, at most once per hour for each text and server.
func (s *sender) alert(text, server, cause string) {
	s.mu.Lock()
	last, ok := s.alerted.Load(text + server)
	now := s.cfg.Now()
	again := !ok || now.Sub(last) >= time.Hour
	if again {
		s.alerted.Store(text+server, now)
	}
	s.mu.Unlock()
	if again {
		s.cfg.Logger.Error(text, "server", server, "err", cause)
	}
}

// mailboxFullReply is the reason recorded for a local recipient that is over quota. The sender sees it.
const mailboxFullReply = "4.2.2 mailbox is full: the account is over quota"

// deliver delivers a queued message to the mailboxes of local recipients.
func (s *sender) deliver(ctx context.Context, j job) (results []storage.AttemptResult) {
	for i, err := range s.cfg.Deliver(ctx, j.Shard, &j.Message) {
		end, reply := storage.AcceptedNoDSN, "" // we send the success report ourselves
		switch {
		case errors.Is(err, covey.NotFound):
			end, reply = storage.Refused, "5.1.1 no such user: the account no longer exists"
		case errors.Is(err, covey.OverQuota):
			end, reply = storage.PutOff, mailboxFullReply
		case err != nil: // if the domain is no longer ours, the retry goes to its MX
			end, reply = storage.PutOff, err.Error()
		}
		attempt := j
		// The message waits however long it takes to finish a migration or to name a postmaster.
		// After such a wait, one failure of a shard must not expire a copy for the old server either.
		to := &j.Message.Recipients[i]
		wasForOldServer := to.Forward.Member != 0 && to.Forward.Resolution != nil
		interrupted := wasForOldServer && !errors.Is(err, covey.OverQuota)
		if errors.Is(err, directory.ErrMigrating) || to.Awaits() != 0 || interrupted || reply == overLimitReply {
			attempt.Message.Expires = time.Time{}
		}
		results = append(results, s.result(attempt, j.Message.Recipients[i], end, reply))
	}
	return results
}

// retryDelay returns how long a recipient waits after a failed attempt. Local recipients are
// retried quickly, because an unavailable shard usually returns within seconds.
func (s *sender) retryDelay(m *storage.OutgoingMessage, to storage.OutgoingRecipient, now time.Time) time.Duration {
	switch {
	case to.Reply == overLimitReply:
		return min(time.Duration(to.Tries)*overLimitDelay, maxOverLimitDelay)
	case strings.HasPrefix(to.Reply, keptPrefix):
		return min(s.jitter.backoff(to.Tries), memberRetryDelay)
	case (to.Forward.Member != 0 || to.Awaits() != 0 || to.ForApplication() || to.Reply == mailboxFullReply) && to.Tries > quickMemberRetries:
		return memberRetryDelay
	case s.cfg.Local(to.Domain), staysLocal(to) && s.cfg.localRouteOf(m, &to) != "":
		return min(time.Duration(to.Tries)*5*time.Second, time.Minute)
	}
	return s.jitter.backoff(scheduledTries(m, to.Tries, now))
}
