package webmail

import (
	"net/url"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/submission"
	"github.com/covey-mail/covey/webmail/unwrap"
)

const (
	maxSubject = submission.MaxSubject
	maxHeader  = 1 << 20 // maximum bytes returned by openMessage.header
)

// An openMessage is a stored message together with an open view of its folder.
type openMessage struct {
	view *mailbox.View
	msg  storage.Message
	sum  *message.Summary
	src  message.Source
}

// open opens a message and unwraps an opaque S/MIME signature. On success, the caller must close
// the view.
func (v *request) open(folder string, uid covey.UID) (*openMessage, error) {
	o, err := v.openRaw(folder, uid)
	if err != nil {
		return nil, err
	}
	return v.unwrap(o, unwrap.Signed)
}

// An unwrapper is a function such as unwrap.Signed or unwrap.ForDisplay.
type unwrapper func(*message.Summary, message.Source) (*message.Summary, message.Source, error)

// unwrap unpacks a message's S/MIME or TNEF containers and reserves the memory to process the
// result. It closes the view on error.
func (v *request) unwrap(o *openMessage, open unwrapper) (*openMessage, error) {
	err := v.reserveMessage(o.sum, len(o.msg.Summary))
	if err == nil {
		o.sum, o.src, err = open(o.sum, o.src)
	}
	if err == nil { // unwrapping may have exposed more text
		err = v.reserveMessage(o.sum, len(o.msg.Summary))
	}
	if err != nil {
		o.view.Close()
		return nil, err
	}
	return o, nil
}

// openRaw is like request.open but does not unwrap the message.
func (v *request) openRaw(folder string, uid covey.UID) (*openMessage, error) {
	o, err := v.mail.OpenMessage(v.r.Context(), folder, uid)
	if err != nil {
		return nil, err
	}
	return &openMessage{o.View, o.Message, o.Summary, o.Source}, nil
}

// openRequested opens the message identified by the request's "folder" and "uid" parameters.
func (v *request) openRequested() (*openMessage, error) {
	uid, err := v.uidParam("uid")
	if err != nil {
		return nil, err
	}
	return v.open(v.r.FormValue("folder"), uid)
}

// openRequestedRaw is like openRequested but does not unwrap the message.
func (v *request) openRequestedRaw() (*openMessage, error) {
	uid, err := v.uidParam("uid")
	if err != nil {
		return nil, err
	}
	return v.openRaw(v.r.FormValue("folder"), uid)
}

// openUnwrapped is like openRequested but unpacks all containers, as the message page does.
func (v *request) openUnwrapped() (*openMessage, error) {
	o, err := v.openRequestedRaw()
	if err != nil {
		return nil, err
	}
	return v.unwrap(o, unwrap.ForDisplay)
}

// messageLink returns the given path with the request's message parameters. The change arguments
// are pairs of a parameter name and its new value; an empty value removes the parameter.
func (v *request) messageLink(path string, change ...string) string {
	q := make(url.Values)
	for _, name := range []string{"folder", "uid", "top", "only", "sort", "q", "after", "row", "at", "in", "as", "images", "skip", "files"} {
		if value := v.r.FormValue(name); value != "" {
			q.Set(name, value)
		}
	}
	for i := 0; i < len(change); i += 2 {
		if q.Del(change[i]); change[i+1] != "" {
			q.Set(change[i], change[i+1])
		}
	}
	return path + "?" + q.Encode()
}

// header returns the stored header of the message.
func (o *openMessage) header() ([]byte, error) {
	return (&mailbox.Opened{Message: o.msg, Summary: o.sum, Source: o.src}).Header()
}
