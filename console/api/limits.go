package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey/logon/history"
)

const (
	maxBody      = 256 << 10 // bytes
	maxLargeBody = 8 << 20   // bytes; as on the admin socket

	// Pending requests include those that wait for authentication or for their turn. The listener's
	// connection limit does not bound them, because HTTP/2 allows many per connection.
	maxPending          = 2048
	maxPendingPerClient = 256

	maxRunning     = 32
	maxRunningLong = 4 // requests that copy mail

	authTimeout    = 30 * time.Second // includes the delay after a wrong token
	waitTimeout    = 30 * time.Second // for a request's turn
	bodyTimeout    = 10 * time.Second
	requestTimeout = time.Minute
	longTimeout    = 6 * time.Hour
	writeTimeout   = 30 * time.Second
)

// pendingRequests counts the requests in progress. The zero value is ready for use.
type pendingRequests struct {
	mu       sync.Mutex // guards the fields below
	total    int
	byClient map[netip.Prefix]int
}

// add counts a request, unless there are too many.
func (p *pendingRequests) add(remote netip.Addr) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	client := history.Place(remote)
	if p.total >= maxPending || p.byClient[client] >= maxPendingPerClient {
		return false
	}
	if p.byClient == nil {
		p.byClient = make(map[netip.Prefix]int)
	}
	p.total++
	p.byClient[client]++
	return true
}

func (p *pendingRequests) remove(remote netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	client := history.Place(remote)
	p.total--
	if p.byClient[client]--; p.byClient[client] == 0 {
		delete(p.byClient, client)
	}
}

// A requestClass limits the number and the duration of running requests.
type requestClass struct {
	slots   chan struct{}
	timeout time.Duration
}

// acquire waits for a slot, and reports whether it got one.
func (c requestClass) acquire(ctx context.Context) bool {
	select {
	case c.slots <- struct{}{}:
		return true
	case <-ctx.Done():
	case <-time.After(waitTimeout):
	}
	return false
}

func (c requestClass) release() { <-c.slots }

// setWriteDeadline gives the client writeTimeout to read a response that is due within d.
func setWriteDeadline(w http.ResponseWriter, d time.Duration) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(d + writeTimeout)) // the connection may be closed
}

// readBody replaces the request's body with a copy in memory, or responds with an error.
func readBody(w http.ResponseWriter, r *http.Request, limit int64) bool {
	conn := http.NewResponseController(w)
	_ = conn.SetReadDeadline(time.Now().Add(bodyTimeout)) // if this fails, so does the read
	var b []byte
	var err error
	if r.ContentLength <= limit {
		b, err = io.ReadAll(io.LimitReader(r.Body, limit+1))
	}
	switch {
	case r.ContentLength > limit || int64(len(b)) > limit:
		Reject(w, r, http.StatusRequestEntityTooLarge, fmt.Sprintf("The request body is larger than %d bytes.", limit))
	case errors.Is(err, os.ErrDeadlineExceeded):
		Reject(w, r, http.StatusRequestTimeout, "The request body did not arrive in time.")
	case err != nil:
		Reject(w, r, http.StatusBadRequest, "The request body is incomplete.")
	case len(b) > 0 && !isJSON(r.Header.Get("Content-Type")):
		Reject(w, r, http.StatusUnsupportedMediaType, "Send the request body with Content-Type: application/json.")
	default:
		_ = conn.SetReadDeadline(time.Time{}) // it would cancel a long operation
		r.Body = io.NopCloser(bytes.NewReader(b))
		r.Header.Set("Content-Type", "application/json") // huma's parser is stricter than the standard one
		return true
	}
	return false
}

func isJSON(contentType string) bool {
	media, _, _ := mime.ParseMediaType(contentType)
	return contentType == "" || media == "application/json" || strings.HasSuffix(media, "+json")
}
