package dav

import (
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

const (
	bufferBytes  = 32 << 10
	writeTimeout = time.Minute // for one buffer; a client that does not read holds memory

	maxWorkTime       = time.Minute // per request, without the time spent waiting for the client
	maxGeneratedBytes = 256 << 20   // per response, in addition to the stored objects in it
)

// A response streams a body. It holds back the status until its buffer is full, so an early error can
// still replace it. Write errors are reported by check and finish.
type response struct {
	w       http.ResponseWriter
	status  int
	applied []string // preferences
	root    string   // the XML element that finish closes
	buffer  []byte

	started bool // the status has been sent
	broken  bool // a write has failed

	remaining int64     // bytes that may still be sent
	deadline  time.Time // for the work
}

var errDisconnected = errors.New("the client stopped reading")

func newResponse(w http.ResponseWriter) *response {
	return &response{w: w, status: http.StatusOK, remaining: maxGeneratedBytes}
}

// Header returns the response's header.
func (r *response) Header() http.Header { return r.w.Header() }

func (r *response) startClock() { r.deadline = time.Now().Add(maxWorkTime) }

// check returns an error if the work on the response should stop.
func (r *response) check() error {
	if r.broken {
		return errDisconnected
	}
	if r.remaining < 0 || time.Now().After(r.deadline) {
		return errTooMuch
	}
	return nil
}

// Write implements io.Writer, for stored data.
func (r *response) Write(data []byte) (int, error) {
	r.remaining += int64(len(data))
	for chunk := range slices.Chunk(data, bufferBytes) {
		r.print(string(chunk))
	}
	return len(data), r.check()
}

func (r *response) print(texts ...string) {
	for _, text := range texts {
		r.buffer = append(r.buffer, text...)
	}
	if len(r.buffer) >= bufferBytes {
		r.flush()
	}
}

// printEscaped writes text of any size as XML character data.
func (r *response) printEscaped(text []byte) {
	for len(text) > 0 {
		n := min(len(text), bufferBytes/8)
		for extra := 1; extra < utf8.UTFMax && n < len(text) && !utf8.RuneStart(text[n]); extra++ {
			n++
		}
		r.buffer = appendEscaped(r.buffer, text[:n])
		r.print()
		text = text[n:]
	}
}

func (r *response) flush() {
	if !r.started {
		if len(r.applied) > 0 {
			r.Header().Set("Preference-Applied", strings.Join(r.applied, ", "))
		}
		r.w.WriteHeader(r.status)
		r.started = true
	}
	if len(r.buffer) > 0 && !r.broken {
		start := time.Now()
		control := http.NewResponseController(r.w)
		_ = control.SetWriteDeadline(start.Add(writeTimeout)) // the listener has its own timeouts
		_, err := r.w.Write(r.buffer)
		_ = control.SetWriteDeadline(time.Time{}) // HTTP/2 enforces it even between writes
		r.broken = err != nil
		r.deadline = r.deadline.Add(time.Since(start))
	}
	r.remaining -= int64(len(r.buffer))
	r.buffer = r.buffer[:0]
}

func (r *response) finish() error {
	if r.root != "" {
		r.print("</", r.root, ">\n")
	}
	if !r.started && len(r.buffer) > 0 {
		r.Header().Set("Content-Length", strconv.Itoa(len(r.buffer)))
	}
	r.flush()
	if r.broken {
		return errDisconnected
	}
	return nil
}

func (r *response) beginXML(status int, root string) {
	r.status, r.root = status, root
	r.Header().Set("Content-Type", xmlType)
	r.print(openDocument(root))
}

func (r *response) beginMultistatus() { r.beginXML(http.StatusMultiStatus, "D:multistatus") }

// printFailure writes a DAV:response without properties.
func (r *response) printFailure(path string, status int, condition string) {
	r.print("<D:response>", href(path))
	r.printStatus(status, condition)
	r.print("</D:response>\n")
}

// printPropstat writes a DAV:propstat, unless there are no properties.
func (r *response) printPropstat(properties []string, status int, condition string) {
	if len(properties) == 0 {
		return
	}
	r.print("<D:propstat><D:prop>")
	for _, name := range properties {
		r.print(tag(name, ""))
	}
	r.print("</D:prop>")
	r.printStatus(status, condition)
	r.print("</D:propstat>")
}

func (r *response) printStatus(status int, condition string) {
	r.print("<D:status>HTTP/1.1 ", strconv.Itoa(status), " ", http.StatusText(status), "</D:status>")
	if condition != "" {
		r.print(tag("D:error", condition))
	}
}
