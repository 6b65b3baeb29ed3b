package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"syscall"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/notice"
)

const (
	startPollInterval = 50 * time.Millisecond

	// startNoticeDelay keeps a normal start quiet.
	startNoticeDelay = 2 * time.Second
)

// send sends a request, and repeats it for up to StartTimeout while the node is starting. That is safe,
// because a starting node runs no operation. When the time is up, it returns the last response.
func (c *Client) send(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	began := time.Now()
	for {
		resp, err := c.http.Do(r)
		waited := time.Since(began)
		if waited >= c.StartTimeout {
			return resp, err
		}
		step := c.startingStep(resp, err)
		if step == nil {
			return resp, err
		}
		if waited >= startNoticeDelay {
			notice.Add(ctx, fmt.Sprintf("waiting up to %v, because %v", c.StartTimeout, step))
		}
		if !ctxtime.Sleep(ctx, startPollInterval) {
			return nil, fmt.Errorf("%v: %w", step, ctx.Err())
		}
		r, err = rewound(ctx, r)
		if err != nil {
			return nil, err
		}
	}
}

// startingStep returns what a starting node is doing, and consumes its response. It returns nil for any other
// outcome of a request. After a crash, the old socket exists before the new process listens.
func (c *Client) startingStep(resp *http.Response, err error) error {
	if errors.Is(err, syscall.ECONNREFUSED) && c.Runs != nil && c.Runs() {
		return errors.New("the node is starting")
	}
	if err != nil || !isStarting(resp) {
		return nil
	}
	defer resp.Body.Close()
	return decode(resp, nil)
}

// isStarting reports whether a response is from a node that does not accept operations yet. A node that is
// stopping sends the same status with plain text, and an operation that fails has another status.
func isStarting(resp *http.Response) bool {
	return resp.StatusCode == http.StatusServiceUnavailable && resp.Header.Get("Content-Type") == "application/json"
}

// rewound returns a copy of a request whose body has not been read.
func rewound(ctx context.Context, r *http.Request) (_ *http.Request, err error) {
	r = r.Clone(ctx)
	if r.GetBody != nil {
		r.Body, err = r.GetBody()
	}
	return r, err
}
