package httpd

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"strconv"
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/storage"
)

// basicHeader carries the ID of the account that the forwarding node has authenticated. An older node
// finds no cookie in such a request, and declines it.
const basicHeader = "Covey-Basic"

// davHeaders is forwardedHeaders for Basic routes. It includes neither the password nor the cookie.
var davHeaders = []string{
	"Accept", "Accept-Encoding", "Accept-Language", "Brief", "Content-Encoding", "Content-Range", "Content-Type",
	"Depth", "Destination", "If", "If-Match", "If-Modified-Since", "If-None-Match", "If-Schedule-Tag-Match",
	"If-Unmodified-Since", "Overwrite", "Prefer", "Schedule-Reply", "User-Agent",
}

var (
	errIncompleteBody = covey.Errorf(covey.Invalid, "the request body is incomplete")

	// errInDoubt marks a write that must not be sent again. If it has taken effect, a second attempt
	// would report a conflict or a missing object.
	errInDoubt = covey.Errorf(covey.Unavailable, "the request may have taken effect")
)

// isRead reports whether r has a safe method (RFC 9110 section 9.2.1).
func isRead(r *http.Request) bool {
	switch r.Method {
	case http.MethodGet, http.MethodHead, http.MethodOptions, "PROPFIND", "REPORT":
		return true
	}
	return false
}

func canRetry(err error) bool {
	return covey.KindOf(err) == covey.Unavailable && !errors.Is(err, errInDoubt)
}

// tryBasic is tryLeader for a Basic route.
func (s *Server) tryBasic(w http.ResponseWriter, r *http.Request, c Client, a directory.Account) error {
	rewind, release, err := s.replayable(r)
	if err != nil {
		return errIncompleteBody
	}
	defer release()
	ctx, cancel := context.WithTimeout(r.Context(), forwardTimeout)
	defer cancel()
	for {
		node, err := s.cfg.Nodes.Leader(ctx, a.Shard)
		if err == nil && node == 0 {
			err = s.runBasic(w, r, a)
		} else if err == nil {
			err = s.forwardBasic(w, r, c, a.ID, node)
		}
		if err == nil || !canRetry(err) || !rewind() {
			return err
		}
		if !ctxtime.Sleep(ctx, retryDelay) {
			return err
		}
		a, err = s.cfg.Directory.ByID(ctx, a.ID) // the account may have moved
		if err != nil {
			return err
		}
	}
}

// runBasic calls the route's Basic function on this node.
func (s *Server) runBasic(w http.ResponseWriter, r *http.Request, a directory.Account) error {
	handle := s.routeOf(r).Basic
	if handle == nil { // the nodes run different versions
		return errNotLeader
	}
	mail := s.cfg.Mailboxes.Account(a.ID, a.Shard, a.Quota)
	if err := mail.CheckMoved(); err != nil {
		return err
	}
	err := handle(w, r, a, mail)
	if err == nil || isRead(r) || errors.Is(err, storage.ErrMoved) {
		return err
	}
	return fmt.Errorf("%w: %w", errInDoubt, err)
}

// forwardBasic is forward for a Basic route.
func (s *Server) forwardBasic(w http.ResponseWriter, r *http.Request, c Client, id covey.AccountID, to covey.NodeID) error {
	out := peerRequest(r, c, to, davHeaders)
	out.Header.Set(basicHeader, strconv.FormatUint(uint64(id), 10))
	if _, streamed := r.Body.(*watchedBody); !streamed {
		out.Header.Del("Expect") // a buffered body can be sent again, so save the round trip
	}
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}
	resp, err := s.peerTransport.RoundTrip(out.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	switch {
	case err != nil && connected.Load() && !isRead(r):
		return fmt.Errorf("%w: node %s: %w", errInDoubt, to, err)
	case err != nil:
		return covey.Errorf(covey.Unavailable, "node %s: %w", to, err)
	}
	defer resp.Body.Close()
	if resp.Header.Get(notHandledHeader) != "" {
		return errNotLeader
	}
	copyResponse(w, resp)
	return nil
}

// serveForwardedBasic handles a request from forwardBasic.
func (s *Server) serveForwardedBasic(w http.ResponseWriter, r *http.Request) {
	a, err := s.ledAccount(r)
	if err == nil {
		err = s.runBasic(w, r, a)
	}
	switch {
	case err == nil:
	case canRetry(err):
		s.decline(w, err)
	default:
		s.failBasic(w, r, a, err)
	}
}

// ledAccount returns the account of a forwarded request, or errNotLeader unless this node knows the
// account and leads its shard.
func (s *Server) ledAccount(r *http.Request) (directory.Account, error) {
	id, _ := strconv.ParseUint(r.Header.Get(basicHeader), 10, 64) // no account has the ID 0
	a, err := s.cfg.Directory.ByID(r.Context(), covey.AccountID(id))
	if err != nil {
		return a, errNotLeader
	}
	if node, err := s.cfg.Nodes.Leader(r.Context(), a.Shard); err != nil || node != 0 {
		return a, errNotLeader
	}
	return a, nil
}
