// Package admin defines the protocol between the covey command and a running node: HTTP with JSON
// bodies over a Unix socket in the data directory. Only the node's user and root can open the
// socket. There is no other authentication.
//
// An operation is a POST to /v1/NAME with a request object. The response is the operation's
// response object, or an Error with a status other than 200. Request bodies are limited to
// MaxRequest bytes.
package admin

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/fixedtext"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/sockets"
)

// MaxRequest is the size limit of a request body, in bytes.
const MaxRequest = 8 << 20

// SocketName is the name of the socket in the data directory.
const SocketName = "admin.sock"

// An Error is the response body of a failed operation.
type Error struct {
	Kind    covey.Kind `json:"kind"`
	Message string     `json:"message"`
}

// Handle adds an operation to mux. Errors from fn are sent to the caller unfiltered, because only
// operators can open the socket.
func Handle[Req, Resp any](mux *http.ServeMux, name string, fn func(context.Context, Req) (Resp, error)) {
	mux.HandleFunc("POST /v1/"+name, func(w http.ResponseWriter, r *http.Request) {
		var req Req
		serveOperation(w, r, name, &req, func(ctx context.Context) (any, error) { return fn(ctx, req) })
	})
}

// serveOperation decodes a request into the value that req points to, and sends the result of run. It is
// not generic, because the compiler would copy it for each of over a hundred request types.
func serveOperation(w http.ResponseWriter, r *http.Request, name string, req any, run func(context.Context) (any, error)) {
	dec := json.NewDecoder(http.MaxBytesReader(w, r.Body, MaxRequest))
	dec.DisallowUnknownFields()
	if err := dec.Decode(req); err != nil {
		status, kind := http.StatusBadRequest, covey.Invalid
		if errors.As(err, new(*http.MaxBytesError)) {
			status, kind = http.StatusRequestEntityTooLarge, covey.TooBig
		}
		reply(w, status, Error{kind, fmt.Sprintf("decode %s request: %v", name, err)})
		return
	}
	// Clear the server's read deadline. It is meant for receiving the request, but would also
	// cancel the context of a long operation.
	_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	ctx := notice.With(r.Context(), func(text string) { w.Header().Add(notice.Header, text) })
	resp, err := run(ctx)
	if err != nil {
		reply(w, http.StatusUnprocessableEntity, Error{covey.KindOf(err), err.Error()})
		return
	}
	reply(w, http.StatusOK, resp)
}

func reply(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	// If the client has disconnected, there is nowhere to report the error.
	_ = json.NewEncoder(w).Encode(v)
}

// A Client sends operations to the node running on a data directory. It is safe for concurrent use.
type Client struct {
	// Start is the command suggested in errors when the node is not running. It may be changed
	// before the first call. The default is "covey serve" with the data directory.
	Start string
	// Runs reports whether a process has the data directory open, as a node does while it starts or
	// stops. It is optional, and must be set before the first call.
	Runs func() bool
	// Refusal returns why the stopped node would refuse to start, or nil. It is optional, like Runs.
	Refusal func() error
	// StartTimeout is how long each call waits for a node that has opened its socket and is still starting.
	// With the default of zero, the call fails with the node's current step. Set it before the first call.
	StartTimeout time.Duration

	data string
	http http.Client
}

// NewClient returns a client for the node in the data directory. It connects on the first call.
func NewClient(data string) *Client {
	c := &Client{data: data, Start: "covey serve --data " + data}
	c.http.Transport = &http.Transport{
		MaxIdleConnsPerHost: 16, // backups and imports make concurrent calls
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return sockets.Dial(ctx, net.Dialer{}, "unix", data+"/"+SocketName)
		},
	}
	return c
}

// Close closes idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Call runs an operation on the node. An error from the operation keeps its Kind. If the node is
// not running, the error explains how to start it.
func Call[Resp any](ctx context.Context, c *Client, name string, req any) (Resp, error) {
	var resp Resp
	err := c.Do(ctx, name, req, &resp)
	return resp, err
}

// Do is like Call, but decodes the response into the value that resp points to.
func (c *Client) Do(ctx context.Context, name string, req, resp any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return fmt.Errorf("encode %s request: %w", name, err)
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://covey/v1/"+name, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("create %s request: %w", name, err)
	}
	r.Header.Set("Content-Type", "application/json")
	httpResp, err := c.send(r)
	if err != nil {
		return c.explain(err)
	}
	defer httpResp.Body.Close()
	for _, text := range httpResp.Header.Values(notice.Header) {
		notice.Add(ctx, text)
	}
	return decode(httpResp, resp)
}

// maxResponse is the size limit of a response body, in bytes.
const maxResponse = 256 << 20

func decode(resp *http.Response, into any) error {
	dec := json.NewDecoder(io.LimitReader(resp.Body, maxResponse))
	if resp.StatusCode == http.StatusOK {
		if err := dec.Decode(into); err != nil {
			return fmt.Errorf("read the node's response: %w", err)
		}
		return nil
	}
	const older = "it is probably running an older version than this command; restart it with the new binary"
	var e Error
	switch err := dec.Decode(&e); {
	case resp.StatusCode == http.StatusNotFound:
		return covey.Errorf(covey.Internal, "the node does not support this command: "+older)
	case err != nil || e.Message == "":
		return covey.Errorf(covey.Internal, "the node responded with %s: it may be running a different version", resp.Status)
	case resp.StatusCode == http.StatusBadRequest && strings.Contains(e.Message, "unknown field"):
		return covey.Errorf(e.Kind, "the node does not support this option (%s): "+older, e.Message)
	}
	return covey.Errorf(e.Kind, "%s%s", e.Message, advice(e))
}

// advice returns what to do about an error from the replication layer, whose text has only the cause.
// Such an error may come from another node, which sends nothing but the kind and the text.
func advice(e Error) string {
	switch {
	case !strings.Contains(e.Message, "shard ") || strings.Contains(e.Message, "covey "):
		return ""
	case e.Kind == covey.Unknown:
		return "; the change may still take effect, so check before you repeat it (see `covey status`)"
	case e.Kind == covey.Unavailable && (strings.Contains(e.Message, fixedtext.NoQuorum) || strings.Contains(e.Message, fixedtext.NoLeader)):
		return "; most of its replicas must be running (see `covey status`)"
	}
	return ""
}

// Temporary reports whether an operation failed for a reason that may soon go away.
func Temporary(err error) bool {
	return errors.Is(err, covey.Unavailable) || errors.Is(err, covey.Unknown)
}

// NotFound reports whether an operation failed because its subject does not exist.
func NotFound(err error) bool { return errors.Is(err, covey.NotFound) }

// Invalid reports whether an operation failed because the request is invalid.
func Invalid(err error) bool { return errors.Is(err, covey.Invalid) }

// explain converts a connection error into advice for the operator.
func (c *Client) explain(err error) error {
	notListening := errors.Is(err, os.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED)
	switch {
	case notListening && c.Runs != nil && c.Runs():
		return covey.Errorf(covey.Unavailable, "the node in %s is starting or stopping: try again shortly; its log shows what it is waiting for", c.data)
	case notListening && c.Refusal != nil && c.Refusal() != nil:
		return covey.Errorf(covey.Unavailable, "no node is running in %s, because %v", c.data, c.Refusal())
	case errors.Is(err, os.ErrNotExist):
		return covey.Errorf(covey.Unavailable, "no node is running in %s: start it with: %s", c.data, c.Start)
	case errors.Is(err, syscall.ECONNREFUSED):
		return covey.Errorf(covey.Unavailable, "the node in %s is not running (its socket is stale): start it again with: %s", c.data, c.Start)
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return fmt.Errorf("the node in %s stopped before it responded: check whether the command took effect before you repeat it", c.data)
	case errors.Is(err, syscall.ENOTDIR):
		return covey.Errorf(covey.Invalid, "%s is a file, not a data directory", c.data)
	case errors.Is(err, os.ErrPermission):
		return covey.Errorf(covey.Denied, "permission denied on %s/%s: run this command as the node's user or as root", c.data, SocketName)
	}
	return fmt.Errorf("connect to the node in %s: %w", c.data, err)
}
