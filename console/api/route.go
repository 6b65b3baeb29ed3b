package api

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/node/control"
)

// A route describes one method and path.
type route struct {
	pattern string // method and path below basePath
	id      string // the OpenAPI operationId, from which clients name their functions
	summary string

	// needs is an operation of node/admin. Callers who may not use it are rejected before the request
	// is parsed. control.Call makes the complete check, so needs may be empty.
	needs string

	status int  // on success; the default is 200, or 204 without a body
	long   bool // it copies mail, which can take hours
	large  bool // its body can have a message or a long list; only for routes that need an operator
}

// bodyLimit returns the size limit of a request's body, in bytes.
func (rt route) bodyLimit() int64 {
	if rt.large {
		return maxLargeBody
	}
	return maxBody
}

// Response types.
type (
	noContent struct{}

	response[T any] struct{ Body T }

	created[T any] struct {
		Location string `header:"Location" doc:"The path of the new resource."`
		Body     T
	}
)

// noInput is the input of a route that has no parameters and no body.
type noInput struct{}

func respond[T any](body T, err error) (*response[T], error) { return &response[T]{body}, err }

// location returns the path of a member of a collection.
func location(collection, name string) string {
	return basePath + collection + "/" + url.PathEscape(name)
}

// handle adds a route.
func handle[In, Out any](s *Server, rt route, handler func(context.Context, *In) (*Out, error)) {
	huma.Register(s.huma, rt.operation(s), func(ctx context.Context, in *In) (*Out, error) {
		out, err := handler(ctx, in)
		if err != nil {
			return nil, s.explain(ctx, rt, err)
		}
		return out, nil
	})
}

// operation describes the route to huma. It is separate from handle, which the compiler copies for each route.
func (rt route) operation(s *Server) huma.Operation {
	method, path, _ := strings.Cut(rt.pattern, " ")
	return huma.Operation{
		Method: method, Path: basePath + path, OperationID: rt.id, Summary: rt.summary, Tags: []string{strings.Split(path, "/")[1]},
		DefaultStatus: rt.status, BodyReadTimeout: -1, MaxBodyBytes: -1, // see readBody
		Middlewares: huma.Middlewares{func(ctx huma.Context, next func(huma.Context)) { s.admit(rt, ctx, next) }},
	}
}

// admit checks the caller's role and applies the limits.
func (s *Server) admit(rt route, hc huma.Context, next func(huma.Context)) {
	r, w := humago.Unwrap(hc)
	if c := control.CallerOf(r.Context()); rt.needs != "" && !s.cfg.Control.May(c, rt.needs) {
		s.log.Info("request denied", "token", c.Name, "role", c.Role, "remote", c.Remote, "route", rt.pattern)
		Reject(w, r, http.StatusForbidden, "Your role does not allow this.")
		return
	}
	if _, err := url.ParseQuery(r.URL.RawQuery); err != nil { // huma would ignore the parameter
		Reject(w, r, http.StatusBadRequest, "The query string is not percent-encoded correctly.")
		return
	}
	class := s.short
	if rt.long {
		class = s.long
	}
	if !class.acquire(r.Context()) {
		Reject(w, r, http.StatusServiceUnavailable, "The node is busy with other requests. Try again shortly.")
		return
	}
	defer class.release()
	if !readBody(w, r, rt.bodyLimit()) {
		return
	}
	setWriteDeadline(w, class.timeout)
	ctx, cancel := context.WithTimeout(r.Context(), class.timeout)
	defer cancel()
	ctx = notice.With(ctx, func(text string) { w.Header().Add(notice.Header, text) })
	next(huma.WithContext(hc, ctx))
}

// call runs an operation of node/admin on behalf of the request's token.
func call[Req, Resp any](ctx context.Context, s *Server, op ops.Op[Req, Resp], req Req) (Resp, error) {
	return control.Run(ctx, s.cfg.Control, op, req)
}

// do is like call, for a route that returns nothing.
func do[Req, Resp any](ctx context.Context, s *Server, op ops.Op[Req, Resp], req Req) (*noContent, error) {
	_, err := call(ctx, s, op, req)
	return nil, err
}

// fail returns an error whose text is shown to the client.
func fail(kind covey.Kind, text string) error { return covey.Errorf(kind, "%w", covey.Bound(text)) }

// convert applies f to each element. The result is never nil, so it is encoded as an array.
func convert[From, To any](list []From, f func(From) To) []To {
	result := make([]To, len(list))
	for i, v := range list {
		result[i] = f(v)
	}
	return result
}

// orEmpty replaces nil with an empty slice, so that it is encoded as an array.
func orEmpty[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// valueOf returns *p, or the zero value if p is nil.
func valueOf[T any](p *T) (v T) {
	if p != nil {
		v = *p
	}
	return v
}
