package sqluser

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/internal/recent"
)

const (
	serveFor     = time.Minute            // an answer
	serveNoneFor = 15 * time.Second       // an answer that there is nothing, or nothing of use
	knownWait    = 250 * time.Millisecond // that the directory's own answer may be held up
	retryEvery   = 2 * time.Second        // that a database is tried which does not answer
	tellAgain    = 10 * time.Minute       // that a password in clear is compared anew
	maxOpen      = 256                    // questions at a time
	maxAnswers   = 65_536                 // that are remembered, and as many that there is nothing
)

// An asker asks one database, and remembers its answers. One is made for each setting.
type asker struct {
	db     *database
	dir    *directory.Service
	now    func() time.Time
	report func(error) // of a fault of the database or a query, and with nil of its end
	note   func(addr covey.Address, text string)
	count  func(outcome string)

	seed maphash.Seed
	work sync.WaitGroup
	ctx  context.Context // ends questions
	end  context.CancelFunc

	mu      sync.Mutex // guards what follows
	answers *recent.Map[covey.Address, remembered]
	nobody  *recent.Map[covey.Address, remembered] // apart, so that guesses push out no answer
	open    map[covey.Address]*question
	fault   error     // of the last question; nil: the database answers
	retry   time.Time // when it is asked again in spite of fault
	slow    bool      // somebody has waited in vain since the last answer
}

// A remembered answer.
type remembered struct {
	until time.Time
	err   error  // why the directory does not have it
	noted string // what people were told of it

	// Of a password in clear, what the directory was told, and when.
	told uint64
	at   time.Time
}

// A question that is under way.
type question struct {
	done chan struct{}
	err  error // once done
}

// close ends all questions and waits for them.
func (a *asker) close() {
	a.mu.Lock()
	a.end() // no question begins after that
	a.mu.Unlock()
	a.work.Wait()
	_ = a.db.pool.Close() // nothing was written
}

// ask has the directory know what the database has under an address. Who is in the directory
// already waits for a moment only.
func (a *asker) ask(ctx context.Context, addr covey.Address) error {
	known := a.known(ctx, addr)
	q, err := a.begin(addr, known)
	if q == nil {
		return err
	}
	wait := answerTime
	if known {
		if wait = knownWait; a.isSlow() {
			wait = 0
		}
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	select {
	case <-q.done:
		return q.err
	case <-timer.C:
		a.mu.Lock()
		defer a.mu.Unlock()
		a.slow = true
	case <-ctx.Done():
	}
	return covey.Errorf(covey.Unavailable, "the database of accounts has not answered yet")
}

// unavailable says that nothing is known of any address.
func unavailable(err error) error {
	if errors.Is(err, directory.ErrReplaced) {
		return covey.Errorf(covey.Unavailable, "accounts from SQL: %w", directory.ErrReplaced)
	}
	return covey.Errorf(covey.Unavailable, "accounts from SQL: %v; `covey cluster accounts` shows the setting", err)
}

// begin returns the question that is under way for an address, or begins one. nil: none is
// needed, or there cannot be one, which is the error. What is remembered to be there serves as long as
// it is known: `covey` may have removed it since, or another node withdrawn it, whose copy of the database
// is behind.
func (a *asker) begin(addr covey.Address, known bool) (*question, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := a.now()
	is, ok := a.answers.Load(addr)
	if !ok {
		is, _ = a.nobody.Load(addr)
	}
	if now.Before(is.until) && (!ok || is.err != nil || known) {
		return nil, is.err
	}
	if q := a.open[addr]; q != nil {
		return q, nil
	}
	switch {
	case a.ctx.Err() != nil:
		return nil, covey.Errorf(covey.Unavailable, "the database of accounts is another one now")
	case a.fault != nil && now.Before(a.retry):
		return nil, a.fault
	case len(a.open) >= maxOpen:
		a.count("refused")
		return nil, covey.Errorf(covey.Unavailable, "the database of accounts has %d questions to answer", maxOpen)
	}
	a.retry = now.Add(retryEvery) // one tries, if it does not answer
	q := &question{done: make(chan struct{})}
	a.open[addr] = q
	a.work.Go(func() { a.answer(addr, q, is) })
	return q, nil
}

// isSlow reports whether the database does not answer, or not soon.
func (a *asker) isSlow() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.slow
}

// known reports whether the directory has something under an address that takes mail.
func (a *asker) known(ctx context.Context, addr covey.Address) bool {
	if is, err := a.dir.Lookup(ctx, addr); err == nil {
		return is.Origin != directory.Withdrawn
	}
	_, err := a.dir.Alias(addr)
	return err == nil
}

// answer has a question answered.
func (a *asker) answer(addr covey.Address, q *question, last remembered) {
	ctx, cancel := context.WithTimeout(a.ctx, answerTime)
	defer cancel()
	f, err := a.db.find(ctx, addr)
	next, fault := remembered{told: last.told, at: last.at}, isFault(err)
	serve, outcome := serveNoneFor, "none"
	switch {
	case fault:
		outcome = "failed"
	case err != nil:
		outcome = "useless"
		f.notes = []string{err.Error()}
	default:
		if f.there {
			serve, outcome = serveFor, "found"
		}
		soon, cancel := context.WithTimeout(a.ctx, answerTime)
		defer cancel()
		policies := a.dir.Level() >= directory.LevelPolicies
		if err = a.tell(soon, &f, &next); err != nil {
			serve = retryEvery
		}
		if !policies && (f.Policy.Denied != 0 || f.Policy.TwoFactor) { // store it as soon as the upgrade is complete
			serve = retryEvery
		}
	}
	a.count(outcome)
	if next.noted = strings.Join(f.notes, "; "); next.noted != "" && next.noted != last.noted {
		a.note(addr, next.noted)
	}
	if err != nil { // its kind would speak of the address, of which nothing is known
		err = unavailable(err)
	}
	if a.ctx.Err() == nil && (fault || err == nil) {
		a.report(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.open, addr)
	a.fault, a.slow = nil, false
	if fault {
		a.fault, a.slow = err, true
	} else {
		next.until, next.err = a.now().Add(serve), err
		a.remember(addr, f.there, next)
	}
	q.err = err
	close(q.done)
}

// remember keeps an answer. mu is held.
func (a *asker) remember(addr covey.Address, there bool, is remembered) {
	in, not := a.answers, a.nobody
	if !there {
		in, not = not, in
	}
	not.Delete(addr)
	in.Store(addr, is)
}

// isFault reports whether an error is of the database or a query, and not of one address.
func isFault(err error) bool {
	var fault *queryError
	return errors.As(err, &fault)
}

// tell has the directory know what was found.
func (a *asker) tell(ctx context.Context, f *found, is *remembered) error {
	if f.Targets = a.local(f); !f.there {
		return a.withdraw(ctx, f)
	}
	told := uint64(0)
	if _, _, clear := password.Split(f.Secret); clear && f.Secret != "" {
		told = maphash.Comparable(a.seed, account{f.Secret, f.Quota, f.Disabled, fmt.Sprint(f.Policy, a.dir.Level())})
	}
	if told != 0 && told == is.told && a.now().Sub(is.at) < tellAgain {
		now, err := a.dir.Lookup(ctx, f.Address)
		if err == nil && now.Origin == directory.FromOutside {
			return nil
		}
	}
	_, err := a.dir.Sync(ctx, f.External)
	if errors.Is(err, covey.Exists) { // made by covey meanwhile, or there is mail
		f.notes = append(f.notes, err.Error())
		if is, wrong := a.dir.Lookup(ctx, f.Address); len(f.Targets) == 0 || wrong != nil || is.Origin == directory.FromCovey {
			err = nil
		} else { // its row is gone, and its mail waits until the alias can be made
			err = errors.Join(directory.ErrReplaced, a.dir.Withdraw(ctx, f.Address))
		}
	}
	if err == nil {
		is.told, is.at = told, a.now()
	}
	return err
}

// withdraw records that an address has no destination. A reserved address becomes an alias for
// itself, which resolves to nobody and keeps the catch-all from applying, also while the database
// is down. A withdrawn account has that effect already. The postmaster is never blocked, because
// every domain must accept its mail (RFC 5321 section 4.5.1).
func (a *asker) withdraw(ctx context.Context, f *found) error {
	if f.reserved && f.Address.Local != "" && f.Address.Local != "postmaster" {
		_, err := a.dir.Sync(ctx, directory.External{Address: f.Address, Targets: []covey.Address{f.Address}})
		if !errors.Is(err, covey.Exists) {
			return err
		}
	}
	return a.dir.Withdraw(ctx, f.Address)
}

// An account is what a password in clear comes with.
type account struct {
	secret   string
	quota    int64
	disabled bool
	policy   string // with the cluster's level, which decides whether it is stored
}

// local returns where an alias leads here. One that leads to other servers alone is not there.
func (a *asker) local(f *found) (list []covey.Address) {
	for _, t := range f.Targets {
		if a.dir.Local(t.Domain) {
			list = append(list, t)
		} else {
			f.notes = append(f.notes, away(t))
		}
	}
	f.there = f.there && (len(f.Targets) == 0 || len(list) > 0)
	return list
}

// away says why an alias does not lead where it should.
func away(to covey.Address) string {
	return "it does not lead to " + to.String() + ": aliases lead to domains of this cluster alone"
}
