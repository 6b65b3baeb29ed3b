package webmail

import (
	"context"
	"net/http"

	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/memory"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/webmail/display"
)

// Estimates of the memory that a request needs: fixed sizes in bytes, and factors per byte of
// input.
const (
	pageMemory     = 1 << 20   // template output and a gzip writer
	downloadMemory = 512 << 10 // one chunk of a message and copy buffers
	contactsMemory = 8 << 20   // a page, and contacts that are still in records; see openBooks

	formFactor      = 8  // a form field is read, decoded, and encoded again
	markupFactor    = 24 // HTML from the editor is sanitized and converted to text
	summaryFactor   = 24 // a summary is decoded into a tree of parts
	textFactor      = 6  // a text part is read, converted to UTF-8 and tokenized
	signatureFactor = 6  // the records of a signature are joined, verified and searched for images

	// largeRequest is the memory estimate above which an account's GET requests run one at a time.
	// A slow download holds its memory until it ends, and one user must not exhaust the node's
	// budget.
	largeRequest = 8 << 20

	retryAfter = "5" // seconds
)

// A routeCost is the estimated memory use of one request for a route.
type routeCost struct {
	base       int64
	readsTexts bool // the route decodes the text parts of the messages that it opens
}

// costOf returns the memory estimate for an entry in routes.
func costOf(route string) routeCost {
	switch route {
	case "GET /alive", "POST /logout":
		return routeCost{base: 32 << 10}
	case "GET /file", "GET /files", "GET /source", "GET /text", "GET /picture":
		return routeCost{base: downloadMemory}
	case "GET " + exportPath:
		return routeCost{base: downloadMemory + 2*pageMemory} // a compressor and a page of the message list
	case "POST /settings/calendars/import", "POST /settings/calendars/deleted":
		return routeCost{base: 8 * pageMemory} // the index of a large collection, and the report
	case "GET /frame":
		return routeCost{base: downloadMemory + pageMemory, readsTexts: true} // with a compressor
	case "GET /write", "POST /save", "POST /send", "POST /later", "POST /schedule", "POST /keep", "POST /settle", "POST /attach",
		"POST /undo", "POST /invitation":
		return routeCost{base: 2 * pageMemory, readsTexts: true}
	case "GET /settings/mail", "POST /settings/mail", "GET /settings/signature", "POST /settings/signature":
		return routeCost{base: 8 * pageMemory} // every signature, with its logo
	case "GET /contacts", "POST /contacts", "POST /contacts/import":
		return routeCost{base: contactsMemory}
	case "GET /settings/spam", "POST /settings/spam", "GET /people", "GET /contacts/export", "GET /search":
		return routeCost{base: 2 * pageMemory}
	}
	return routeCost{base: pageMemory}
}

// An allowance is the share of the node's memory budget that one request holds. The zero value is
// used on a node without a budget.
type allowance struct {
	routeCost
	reservation  *memory.Reservation
	event        *memory.Reservation // from the budget for meetings; see reserveEvent
	beforeEvent  context.Context     // the request's context without that reservation
	body         int64               // bytes reserved for the request body; included in held
	held         int64               // total bytes reserved
	releaseLarge func()              // releases the account's slot in largeLimiter; nil if not held
}

// allowanceKey is the context key of a request's *allowance.
type allowanceKey struct{}

// admit reserves memory for a request before its body is read. The caller releases v.memory.
func (v *request) admit(route string) error {
	body := v.r.ContentLength
	if body < 0 || body > maxForm { // attachments are streamed
		body = maxForm
	}
	m := allowance{routeCost: costOf(route), body: formFactor * body}
	m.held = m.base + m.body
	var err error
	if m.reservation, err = v.s.cfg.Memory.Reserve(v.r.Context(), m.held); err != nil {
		return err
	}
	v.memory = m
	v.r = v.r.WithContext(context.WithValue(v.r.Context(), allowanceKey{}, &v.memory))
	return nil
}

// reserve ensures that the request holds n bytes in addition to what admit reserved. Calls are not
// cumulative, because each step frees its memory before the next one starts.
func (v *request) reserve(n int64) error {
	m := &v.memory
	want := m.base + m.body + n
	if m.reservation == nil || want <= m.held {
		return nil
	}
	if n > largeRequest && m.releaseLarge == nil && v.r.Method != http.MethodPost {
		release, ok := v.s.largeLimiter.Acquire(v.r.Context(), v.account.ID)
		if !ok {
			return memory.ErrExhausted
		}
		m.releaseLarge = release
	}
	if m.event != nil { // others wait for that budget while they hold this one, so waiting could deadlock
		if !m.reservation.TryGrowTo(want) {
			return memory.ErrExhausted
		}
	} else if err := m.reservation.Grow(v.r.Context(), want-m.held); err != nil {
		return err
	}
	m.held = want
	return nil
}

// reserveFields replaces the memory estimate for a multipart body with one based on the actual size
// of its text fields, so that a slow upload of attachments does not tie up a large reservation.
func (v *request) reserveFields(text, html int64) error {
	m := &v.memory
	m.body = formFactor*text + markupFactor*html
	m.shrinkTo(m.base + m.body)
	return v.reserve(0)
}

// reserveMessage reserves the memory to process a message, given its summary's encoded size.
func (v *request) reserveMessage(sum *message.Summary, encoded int) error {
	n := structureMemory(sum, encoded)
	if v.memory.readsTexts {
		n += textFactor * display.TextSize(sum.Root)
	}
	return v.reserve(n)
}

// reserveSignatures reserves the memory to decode signatures, given their stored size.
func (v composeHandler) reserveSignatures(size int64) error { return v.reserve(signatureFactor * size) }

// reserveEvent reserves the memory to show or change an event of a size. A change reserves once, for the
// meeting service too, and gives the request a new context.
func (v eventHandler) reserveEvent(size int64) error {
	if v.r.Method != http.MethodPost {
		return v.reserve(3 * ical.ParseMemory(int(size)))
	}
	ctx, held, err := v.s.cfg.Calendars.Meetings().Reserve(v.r.Context(), size)
	if held != nil {
		v.memory.event = held
		v.memory.beforeEvent = v.r.Context()
		v.r = v.r.WithContext(ctx)
	}
	return err
}

// releaseEvent undoes reserveEvent, so that the request can wait for memory again.
func (v seriesParts) releaseEvent() {
	if m := &v.memory; m.event != nil {
		m.event.Release()
		m.event = nil
		v.r = v.r.WithContext(m.beforeEvent)
	}
}

// structureMemory estimates the memory for the MIME tree of a message whose summary has the given
// encoded size. Converting header text to UTF-8 can triple its size.
func structureMemory(sum *message.Summary, encoded int) int64 {
	return summaryFactor*int64(encoded) + 3*restoredSize(sum)
}

// restoredSize returns how many header bytes must be reread to complete a truncated summary.
func restoredSize(sum *message.Summary) int64 {
	if sum.Flags&message.Truncated == 0 {
		return 0
	}
	return min(headerSizes(sum.Root), 8<<20) // the limit in package message
}

func headerSizes(p *message.Part) int64 {
	n := p.HeaderSize
	if p.Message != nil {
		n += headerSizes(p.Message.Root)
	}
	for _, child := range p.Parts {
		n += headerSizes(child)
	}
	return n
}

// shrinkTo releases all but n bytes of the allowance.
func (m *allowance) shrinkTo(n int64) {
	m.held = min(m.held, n)
	m.reservation.ShrinkTo(n)
	m.event.Release()
	if m.releaseLarge != nil && n <= largeRequest {
		m.releaseLarge()
		m.releaseLarge = nil
	}
}

func (m *allowance) release() { m.shrinkTo(0) }

// shrinkReservation reduces a request's reservation to n bytes, the size of its finished response.
// A slow client may take a long time to read that response.
func shrinkReservation(r *http.Request, n int) {
	if m, ok := r.Context().Value(allowanceKey{}).(*allowance); ok {
		m.shrinkTo(int64(n))
	}
}
