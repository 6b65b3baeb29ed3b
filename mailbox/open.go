package mailbox

import (
	"context"
	"errors"
	"io"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// Opened is a single message together with an open view of its folder.
type Opened struct {
	View    *View
	Message storage.Message
	Summary *message.Summary
	Source  message.Source
}

// OpenMessage opens a message, or returns covey.NotFound. On success the caller must close the view.
// ctx also applies to later reads from Source.
func (a *Account) OpenMessage(ctx context.Context, folder string, uid covey.UID) (*Opened, error) {
	view, err := a.Open(ctx, folder)
	if err != nil {
		return nil, err
	}
	o := &Opened{View: view}
	err = view.Messages(ctx, storage.Query{UIDs: []storage.UIDRange{{First: uid, Last: uid}}, Summary: true}, func(m *storage.Message) error {
		o.Message = *m
		return nil
	})
	if err == nil && (uid == 0 || o.Message.UID != uid) {
		err = covey.Errorf(covey.NotFound, "message %d in %q", uid, folder)
	}
	if err == nil {
		o.Summary, err = message.Decode(o.Message.Summary)
	}
	if err != nil {
		view.Close()
		return nil, err
	}
	o.Source = view.Source(ctx, &o.Message)
	return o, nil
}

// maxOpenedHeader limits how much of a header Header reads. Webmail drafts always have less.
const maxOpenedHeader = 1 << 20

// Header returns the stored header, including the fields added at delivery, truncated to 1 MiB.
func (o *Opened) Header() ([]byte, error) {
	r, err := o.Source.Open()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(int64(o.Source.Prefix)+o.Summary.HeaderSize(), maxOpenedHeader, o.Message.Size))
	n, err := r.ReadAt(b, 0)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return b[:n], err
}

// SpecialFolder returns the name of the account's folder for a special use, or the default name if
// there is no such folder.
func (a *Account) SpecialFolder(ctx context.Context, use storage.SpecialUse) (string, error) {
	all, err := a.List(ctx)
	if err != nil {
		return "", err
	}
	return NameFor(all, use), nil
}

// OpenSpecialFolder opens the folder for a special use, creating it if a mail client has deleted
// it. On success the caller must close the view.
func (a *Account) OpenSpecialFolder(ctx context.Context, use storage.SpecialUse) (name string, view *View, err error) {
	if name, err = a.SpecialFolder(ctx, use); err != nil {
		return "", nil, err
	}
	if view, err = a.Open(ctx, name); errors.Is(err, covey.NotFound) {
		if err = a.Create(ctx, name, use); err == nil || errors.Is(err, covey.Exists) {
			view, err = a.Open(ctx, name)
		}
	}
	return name, view, err
}
