package outbound

import (
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/storage"
)

// routeFailures remembers the routes whose latest attempt on this node was deferred.
type routeFailures struct {
	mu     sync.Mutex // guards byName
	byName map[string]routeFailure
}

type routeFailure struct {
	key   routeKey
	reply string
	until time.Time // if there is no retry by then, the mail has left the queue or this node
}

// note records the result of an attempt, and the time of the next one.
func (f *routeFailures) note(key routeKey, r storage.AttemptResult, retry time.Time) {
	if key == "" || r.End == storage.NotBegun || r.Reply == overLimitReply || r.Reply == onHold.text {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.byName == nil {
		f.byName = make(map[string]routeFailure)
	}
	delete(f.byName, key.name())
	if r.End == storage.PutOff && !strings.HasPrefix(r.Reply, keptPrefix) {
		f.byName[key.name()] = routeFailure{key, r.Reply, retry.Add(time.Minute)}
	}
}

func (f *routeFailures) keys() (list []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, failed := range f.byName {
		list = append(list, string(failed.key))
	}
	return list
}

// FailingRoutes returns the reply for each route, by name, whose latest attempt on this node was deferred.
func (s *Service) FailingRoutes() map[string]string {
	f := &s.sender.routeFailures
	f.mu.Lock()
	defer f.mu.Unlock()
	replies := make(map[string]string)
	for name, failed := range f.byName {
		if _, current := failed.key.in(s.cfg.routes()); current && s.cfg.Now().Before(failed.until) {
			replies[name] = failed.reply
		} else {
			delete(f.byName, name)
		}
	}
	return replies
}
