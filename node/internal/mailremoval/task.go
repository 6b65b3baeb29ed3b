package mailremoval

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/pagesize"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/storage"
)

const (
	pageTime      = 5 * time.Second  // after this, a leader starts no more messages or accounts of a page
	taskTimeout   = 20 * time.Second // for a task, including its retries
	retryTimeout  = 5 * time.Second  // for a leader that has failed to be replaced
	retryInterval = 50 * time.Millisecond
)

const taskMethod = peers.Method[task, reply](cluster.MethodMailRemoval)

type step string

const (
	searchStep step = "search"
	removeStep step = "remove"
	undoStep   step = "undo"
)

// A task is the part of a request that concerns one shard.
type task struct {
	Step     step
	Shard    covey.ShardID
	Accounts []target
	Query    string
	Limit    int // of matches
	Removal  storage.Removal
	Sums     map[uint32]bool // of the messages that are being removed, to find them in the queues
	Repeated bool            // an earlier attempt may have taken effect

	FindFolders bool `json:",omitempty"` // instead of searching, look for the folders that the query excludes
}

// A target is an account of a task.
type target struct {
	ID   covey.AccountID
	From position `json:",omitzero"`
	Refs []ref    `json:",omitempty"`
}

// A reply is the outcome of a task. It lacks the accounts that the leader has not started.
type reply struct {
	Results     map[covey.AccountID]result
	Queued      int  // copies in the shard's queues
	QueuesKnown bool // the queues were read to their end

	MatchesWords bool // false in the releases that matched each term of a query anywhere

	err error
}

// A result is the outcome of a task in one account.
type result struct {
	Matches     []admin.MailMatch `json:",omitempty"`
	Rest        *position         `json:",omitempty"` // where to continue, unless the account is finished
	Changed     int               `json:",omitempty"` // messages removed or restored
	HasMeetings bool              `json:",omitempty"`

	LacksFolders []string `json:",omitempty"` // see task.FindFolders

	Problem    string `json:",omitempty"` // for any admin
	Cause      string `json:",omitempty"` // for operators
	Failed     bool   `json:",omitempty"` // the problem ended the work on the account
	WholeShard bool   `json:"-"`

	notStarted bool
}

type replies map[covey.ShardID]*reply

func (rs replies) of(a account) result {
	if a.skipped {
		return result{}
	}
	reply := rs[a.Shard]
	if errors.Is(reply.err, covey.Invalid) { // this node has accepted the query
		text := fmt.Sprintf("the leader of shard %d does not understand the query; finish the upgrade first", a.Shard)
		return result{Problem: text, Cause: reply.err.Error(), Failed: true, WholeShard: true}
	}
	if reply.err != nil {
		text := fmt.Sprintf("the mailboxes in shard %d are unavailable; repeat the command when they are back", a.Shard)
		return result{Problem: text, Cause: reply.err.Error(), Failed: true, WholeShard: true}
	}
	r, started := reply.Results[a.ID]
	r.notStarted = !started
	return r
}

// noteEarlierLeaders warns if a query had another meaning in some shard.
func (rs replies) noteEarlierLeaders(ctx context.Context) {
	for _, r := range rs {
		if r.err == nil && !r.MatchesWords {
			notice.Add(ctx, "some accounts were searched by a node of an earlier release, which matches inside words and domains, and does not check -in: or spare its subfolders; check the matches, or finish the upgrade first")
		}
	}
}

// sumsOf returns the checksums of the accounts' references.
func sumsOf(accounts []account) map[uint32]bool {
	sums := make(map[uint32]bool)
	for _, a := range accounts {
		for _, r := range a.refs {
			sums[r.Sum] = true
		}
	}
	return sums
}

func (rs replies) queueNotes() (notes []string) {
	queued, known := 0, true
	for _, r := range rs {
		queued += r.Queued
		known = known && r.QueuesKnown
	}
	if queued > 0 {
		notes = append(notes, fmt.Sprintf("queued copies were not removed, and may still be delivered: %d; see `covey queue list`", queued))
	}
	if !known {
		notes = append(notes, "not all queues could be checked for copies that may still be delivered; see `covey queue list`")
	}
	return notes
}

// dispatch runs a task concurrently in the shards of the accounts. A task with Sums goes to all shards,
// because any of them may have queued a copy.
func (s *Service) dispatch(ctx context.Context, t task, accounts []account) replies {
	targets := make(map[covey.ShardID][]target)
	if t.Sums != nil {
		for shard := range s.cfg.Directory.Shards() {
			targets[shard+1] = nil
		}
	}
	for _, a := range accounts {
		if !a.skipped {
			targets[a.Shard] = append(targets[a.Shard], target{ID: a.ID, From: a.from, Refs: a.refs})
		}
	}
	all := make(replies)
	var wg sync.WaitGroup
	for shard, list := range targets {
		part := t
		part.Shard = shard
		part.Accounts = list
		part.Limit = max(1, pagesize.Of(admin.MaxMailRefs)/len(targets))
		r := new(reply)
		all[shard] = r
		wg.Go(func() {
			var err error
			*r, err = s.send(ctx, part)
			r.err = err
		})
	}
	wg.Wait()
	return all
}

// send runs a task on its shard's leader. It waits through an election, but not for a shard that has had no
// leader for longer.
func (s *Service) send(ctx context.Context, t task) (r reply, err error) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	var firstFailure time.Time
	for {
		leader, err := s.cfg.Table.Leader(ctx, t.Shard)
		switch {
		case err != nil:
			return reply{}, err
		case leader == s.cfg.Self:
			r, err = s.serve(ctx, t)
		default:
			r, err = taskMethod.Call(ctx, s.cfg.Peers, leader, t)
		}
		if !isTemporary(err) {
			return r, err
		}
		if firstFailure.IsZero() {
			firstFailure = time.Now()
		}
		if time.Since(firstFailure) > retryTimeout || !ctxtime.Sleep(ctx, retryInterval) {
			return reply{}, err
		}
		t.Repeated = t.Repeated || errors.Is(err, covey.Unknown)
	}
}

// isTemporary reports whether an error concerns a whole shard, and may end with an election.
func isTemporary(err error) bool {
	return (errors.Is(err, covey.Unavailable) || errors.Is(err, covey.Unknown)) && !errors.Is(err, storage.ErrMoved)
}
