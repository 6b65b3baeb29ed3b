package dav

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"

	usercal "github.com/covey-mail/covey/internal/calendar/calendars"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/memory"
)

const (
	baseMemory    = 128 << 10 // for the response buffer and a collection's properties
	scratchMemory = 128 << 10 // enough for a typical object, so that a listing rarely waits halfway

	infinity = 8 // a depth that reaches everything
)

// A request is the state of one HTTP request.
type request struct {
	*http.Request
	handler *Handler
	user    *principal // who has logged in; a resource has its own owner
	view    *usercal.User
	target  location
	ifLists []ifList
	zone    *ical.TimeZone // for floating times, if a query names one
	out     *response
	memory  allowance
}

// An allowance is the memory of one request.
type allowance struct {
	reservation *memory.Reservation
	kept        int64
}

// keep reserves n more bytes until the request ends.
func (a *allowance) keep(ctx context.Context, n int64) error {
	a.kept += n
	return a.borrow(ctx, 0)
}

// borrow reserves n bytes until the next call of keep or borrow. Requests that wait do not block each
// other, and no new request passes them.
func (a *allowance) borrow(ctx context.Context, n int64) error {
	total := a.kept + max(n, scratchMemory)
	a.reservation.ShrinkTo(total)
	return a.reservation.GrowTo(ctx, total)
}

// abandoned reports whether the client has gone away.
func (q *request) abandoned() bool { return q.out.broken || q.Context().Err() != nil }

// readBody returns the body, or tooBig. It reserves memory as the data arrives, so a client cannot hold
// much by announcing a size.
func (q *request) readBody(limit int, tooBig error) ([]byte, error) {
	if encoding := q.Header.Get("Content-Encoding"); encoding != "" && !strings.EqualFold(encoding, "identity") {
		return nil, reject(http.StatusUnsupportedMediaType, "the request body must not be compressed")
	}
	defer q.out.startClock()
	var data []byte
	for len(data) <= limit && q.ContentLength <= int64(limit) {
		if len(data) == cap(data) {
			more := min(max(len(data), 2<<10), limit+1-len(data))
			if err := q.memory.keep(q.Context(), int64(more)); err != nil {
				return nil, err
			}
			data = append(make([]byte, 0, len(data)+more), data...)
		}
		n, err := q.Body.Read(data[len(data):cap(data)])
		data = data[:len(data)+n]
		if err == io.EOF && len(data) <= limit {
			return data, nil
		}
		if err != nil && err != io.EOF {
			return nil, reject(http.StatusRequestTimeout, "the request body is incomplete")
		}
	}
	// A client that is still sending would get a connection reset instead of the reason. An Expect header
	// does not mean that it waits, because a forwarding node adds one.
	const maxDrainBytes = 64 << 20
	if q.ContentLength <= maxDrainBytes {
		_, _ = io.CopyN(io.Discard, q.Body, maxDrainBytes)
	}
	return nil, tooBig
}

// readXML returns the root element of the body, or nil if the body is empty.
func (q *request) readXML() (*element, error) {
	data, err := q.readBody(maxXMLBytes, errXMLSize)
	if err != nil || len(bytes.TrimSpace(data)) == 0 {
		return nil, err
	}
	if err := q.memory.keep(q.Context(), xmlMemory(data)); err != nil {
		return nil, err
	}
	return parseXML(data)
}

func (q *request) depth(fallback int) (int, error) {
	switch strings.ToLower(q.Header.Get("Depth")) {
	case "":
		return fallback, nil
	case "0":
		return 0, nil
	case "1":
		return 1, nil
	case "infinity":
		return infinity, nil
	}
	return 0, badRequest("invalid Depth header")
}

// list returns all lines of a header that is a list.
func (q *request) list(header string) string { return strings.Join(q.Header.Values(header), ",") }

// honor reports whether the client has a preference (RFC 8144), and if so confirms it in the response.
func (q *request) honor(preference string) bool {
	for item := range strings.SplitSeq(q.list("Prefer"), ",") {
		item, _, _ = strings.Cut(item, ";")
		if strings.EqualFold(withoutPadding.Replace(item), preference) {
			q.out.applied = append(q.out.applied, preference)
			return true
		}
	}
	return false
}

var withoutPadding = strings.NewReplacer(" ", "", "\t", "", `"`, "")
