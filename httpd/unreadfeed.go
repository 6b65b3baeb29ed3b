package httpd

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// MaxCountedShares is how many of the mailboxes from SharedWith, counting from the first, have their
// unread counts in an event stream.
const MaxCountedShares = 20

// An unreadFeed adds "unread" events to the stream of a user with whom mailboxes are shared. The data
// of each is a JSON object with the Inbox's unread count for the address of each such mailbox and of
// the user's own, or null if the count is not known. A mailbox whose share has ended is left out.
type unreadFeed struct {
	s      *Server
	person covey.AccountID
	out    *stream

	ctx     context.Context
	cancel  context.CancelFunc
	started bool // used only by the goroutine that calls sessionValid
	running sync.WaitGroup
}

// newUnreadFeed returns nil unless the client has asked for the events. Call close when the stream ends.
func (s *Server) newUnreadFeed(r *http.Request, person covey.AccountID, out *stream) *unreadFeed {
	if !r.URL.Query().Has("unread") {
		return nil
	}
	f := &unreadFeed{s: s, person: person, out: out}
	f.ctx, f.cancel = context.WithCancel(r.Context())
	return f
}

// sessionValid is called for each event from the user's own account. Only such an event proves that
// the cookie is genuine, so nothing is sent before it. Users without shares cost no goroutine.
func (f *unreadFeed) sessionValid() {
	if f != nil && !f.started && len(f.s.cfg.Directory.SharedWith(f.person)) > 0 {
		f.started = true
		f.running.Go(f.run)
	}
}

func (f *unreadFeed) close() {
	if f != nil {
		f.cancel()
		f.running.Wait()
	}
}

func (f *unreadFeed) run() {
	changed := make(chan struct{}, 1)
	var followed []directory.Account
	defer func() { f.unfollow(followed, nil, changed) }()
	for sent := ""; ; {
		recheck := f.s.recheck.wait()
		list := f.mailboxes() // before every event, so that no count is sent after a share has ended
		f.unfollow(followed, list, changed)
		followed = list
		counts := make(map[string]*uint32, len(list))
		for _, a := range list {
			counts[a.Address.String()] = f.s.unread.follow(a.ID, changed)
		}
		if data, _ := json.Marshal(counts); string(data) != sent { // encoding cannot fail
			if sent = string(data); f.out.write("event: unread\ndata: "+sent+"\n\n") != nil {
				return
			}
		}
		select {
		case <-changed:
		case <-recheck:
		case <-time.After(heartbeatInterval): // a new share causes no recheck
		case <-f.ctx.Done():
			return
		}
	}
}

// mailboxes returns the accounts whose counts the user may see now.
func (f *unreadFeed) mailboxes() []directory.Account {
	var list []directory.Account
	person, err := f.s.cfg.Directory.ByID(f.ctx, f.person)
	if err == nil {
		list, err = SharedWith(f.ctx, f.s.cfg.Directory, person)
	}
	if err != nil {
		f.s.log.Debug("cannot list shared mailboxes", "account", f.person, "err", err)
	}
	if len(list) == 0 {
		return nil
	}
	return append(list[:min(len(list), MaxCountedShares)], person)
}

// unfollow stops following the accounts in old that are not in keep.
func (f *unreadFeed) unfollow(old, keep []directory.Account, changed chan<- struct{}) {
	for _, a := range old {
		if !slices.ContainsFunc(keep, func(k directory.Account) bool { return k.ID == a.ID }) {
			f.s.unread.unfollow(a.ID, changed)
		}
	}
}
