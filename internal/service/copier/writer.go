package copier

import (
	"cmp"
	"context"
	"io"

	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
)

// A Writer stores messages in one folder, and lets the outcome of each decide whether to continue. Its
// caller holds the account's lock; see transfer.Client.Exclusive.
type Writer struct {
	appender *transfer.Appender
	stopped  error // the first error from a done function
}

// NewWriter returns a Writer for an existing folder. It does no I/O.
func NewWriter(mail *transfer.Client, to transfer.Account, box storage.Mailbox) *Writer {
	return &Writer{appender: mail.NewAppender(to, box)}
}

// Add queues a message. This or a later call passes the outcome to done, and returns its error. If the
// body cannot be read, that happens before another message can take this one's UID.
func (w *Writer) Add(ctx context.Context, m transfer.NewMessage, body io.Reader, done func(transfer.Stored) error) error {
	r := &watchedReader{Reader: body}
	m.Done = func(s transfer.Stored) {
		s.Err = cmp.Or(r.err, s.Err)
		w.stopped = cmp.Or(w.stopped, done(s))
	}
	err := w.appender.Add(ctx, m, r)
	r.Reader = nil // Done must not keep its buffers
	if err == nil && r.err != nil {
		return w.Flush(ctx)
	}
	return cmp.Or(err, w.stopped)
}

// Flush returns once every message has its outcome.
func (w *Writer) Flush(ctx context.Context) error {
	err := w.appender.Flush(ctx)
	return cmp.Or(err, w.stopped)
}

// A sourceError is an error from reading a message, as opposed to parsing or storing it.
type sourceError struct{ error }

func (e sourceError) Unwrap() error { return e.error }

// A watchedReader remembers the error that ended reading.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil && err != io.EOF {
		r.err = sourceError{err}
	}
	return n, err
}
