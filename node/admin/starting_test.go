package admin

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/notice"
)

const startingStep = "the node is starting: opening the log"

// A slowNode is an http.RoundTripper that is starting until a given time. It needs no socket, so tests can
// simulate time.
type slowNode struct {
	ready   time.Time
	handler http.Handler
}

func (n slowNode) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if !time.Now().Before(n.ready) {
		n.handler.ServeHTTP(w, r)
		return w.Result(), nil
	}
	if r.Body != nil {
		_, _ = io.Copy(io.Discard, r.Body)
	}
	reply(w, http.StatusServiceUnavailable, Error{covey.Unavailable, startingStep})
	return w.Result(), nil
}

func clientOfSlowNode(start, timeout time.Duration, h http.Handler) *Client {
	c := NewClient("data")
	c.StartTimeout = timeout
	c.http.Transport = slowNode{time.Now().Add(start), h}
	return c
}

func TestCallWaitsForAStartingNode(t *testing.T) {
	mux := http.NewServeMux()
	Handle(mux, "echo", func(_ context.Context, p Page) (Page, error) { return p, nil })
	waiting := []string{"waiting up to 1m0s, because " + startingStep}
	for name, c := range map[string]struct {
		start, timeout, took time.Duration
		notices              []string
	}{
		"quick start": {time.Second, time.Minute, time.Second, nil},
		"slow start":  {time.Minute - time.Second, time.Minute, time.Minute - time.Second, waiting},
		"too slow":    {time.Hour, time.Minute, time.Minute, waiting},
		"no waiting":  {time.Second, 0, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var notices []string
				ctx := notice.With(t.Context(), func(text string) { notices = append(notices, text) })
				began := time.Now()
				got, err := Call[Page](ctx, clientOfSlowNode(c.start, c.timeout, mux), "echo", Page{Prefix: "ann"})
				if took := time.Since(began); took != c.took || !slices.Equal(notices, c.notices) {
					t.Errorf("took %v with notices %q, want %v with %q", took, notices, c.took, c.notices)
				}
				if c.start <= c.timeout {
					if err != nil || got.Prefix != "ann" {
						t.Errorf("got %+v, %v; want the request back", got, err)
					}
				} else if !errors.Is(err, covey.Unavailable) || err.Error() != startingStep {
					t.Errorf("got %v, want the step", err)
				}
			})
		})
	}
}

func TestEveryKindOfRequestWaitsOnlyForTheStart(t *testing.T) {
	for name, send := range map[string]func(context.Context, *Client) error{
		"operation": func(ctx context.Context, c *Client) error { return c.Do(ctx, "echo", Empty{}, new(Empty)) },
		"dump": func(ctx context.Context, c *Client) error {
			return c.DumpDirectory(ctx, func(*directory.Dump) error { return nil })
		},
		"transfer": func(ctx context.Context, c *Client) error {
			_, err := c.Transfer(ctx, 1, []byte("request"))
			return err
		},
	} {
		for failure, respond := range map[string]http.HandlerFunc{
			"no leader": func(w http.ResponseWriter, _ *http.Request) {
				reply(w, http.StatusUnprocessableEntity, Error{covey.Unavailable, "no leader"})
			},
			"503": func(w http.ResponseWriter, _ *http.Request) {
				http.Error(w, "stopping", http.StatusServiceUnavailable)
			},
		} {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				err := send(t.Context(), clientOfSlowNode(time.Second, time.Minute, respond))
				if took := time.Since(began); err == nil || !strings.Contains(err.Error(), failure) || took != time.Second {
					t.Errorf("%s: got %v after %v, want %q right after the start", name, err, took, failure)
				}
			})
		}
	}
}

func TestWaitEndsWithTheContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := clientOfSlowNode(time.Hour, time.Minute, nil).Do(ctx, "echo", Empty{}, new(Empty))
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want the context's error", err)
		}
	})
}

// A staleSocket refuses connections until a given time, as after a crash.
type staleSocket struct{ slowNode }

func (s staleSocket) RoundTrip(r *http.Request) (*http.Response, error) {
	if time.Now().Before(s.ready) {
		return nil, syscall.ECONNREFUSED
	}
	return s.slowNode.RoundTrip(r)
}

func TestCallWaitsForTheSocketToBeReplaced(t *testing.T) {
	mux := http.NewServeMux()
	Handle(mux, "echo", func(_ context.Context, p Page) (Page, error) { return p, nil })
	for _, runs := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			c := clientOfSlowNode(0, time.Minute, mux)
			c.http.Transport = staleSocket{slowNode{time.Now().Add(time.Second), mux}}
			c.Runs = func() bool { return runs }
			got, err := Call[Page](t.Context(), c, "echo", Page{Prefix: "ann"})
			if (err == nil) != runs || runs && got.Prefix != "ann" {
				t.Errorf("the node runs: %t; got %+v, error %v", runs, got, err)
			}
		})
	}
}
