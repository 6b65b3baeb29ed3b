package webmail

import (
	"context"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/clutter"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/internal/recent"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/webmail/display"
)

const (
	maxCachedPreviews = 16384           // about 300 bytes each
	previewTimeout    = 3 * time.Second // for reading all previews of a request; the rest keep their stored ones
)

// A previewKey identifies the content of a message. The zero value stands for a message whose stored
// preview can be shown as it is.
type previewKey struct {
	account covey.AccountID // set only in the cache
	body    covey.BodyID
	size    int64
	arrived int64
	fact    fact
}

// A fact is what the cache holds about a message.
type fact uint8

const (
	previewFact     fact = iota
	declinedUIDFact      // see folderView.declinedUID
	listPostFact
	autoReplyFact
	bounceFact
	filesFact
)

func keyOf(m *storage.Message, f fact) previewKey {
	return previewKey{body: m.Body, size: m.Size, arrived: m.Date.Unix(), fact: f}
}

// previewKeyOf returns the key of a message whose stored preview may be poor.
func previewKeyOf(m *storage.Message, sum *message.Summary) previewKey {
	if sum.Root == nil || !mayHavePoorPreview(sum) {
		return previewKey{}
	}
	return keyOf(m, previewFact)
}

// mayHavePoorPreview reports whether the stored preview may have quoted text or clutter, or may not come from
// the part that is shown. It is taken from the first text part, and nothing in a summary says whether the
// HTML version has the same words.
func mayHavePoorPreview(sum *message.Summary) bool {
	return display.MayQuote(sum) || display.Choose(sum, display.Want{}).HTML || clutter.In(sum.Preview)
}

// A previewCache holds corrected previews. The zero value is ready to use, and it is safe
// for concurrent use.
type previewCache struct {
	mu       sync.Mutex // guards previews
	previews *recent.Map[previewKey, string]
}

func (c *previewCache) load(key previewKey) (string, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.previews == nil {
		return "", false
	}
	return c.previews.Load(key)
}

func (c *previewCache) store(key previewKey, text string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.previews == nil {
		c.previews = recent.New[previewKey, string](maxCachedPreviews)
	}
	c.previews.Store(key, text)
}

// withoutQuote returns a message's preview without quoted text and clutter. The stored preview is a single
// line in which a quote cannot be recognized reliably, so this reads the start of the part that is shown. If
// that fails, it returns the stored preview.
func (s *folderView) withoutQuote(at storage.Located, key previewKey, stored string) string {
	if key == (previewKey{}) {
		return stored
	}
	return s.cachedText(key, stored, func(ctx context.Context) (string, error) {
		o, err := openLocated(ctx, s.view, at)
		if err != nil {
			return "", err
		}
		text, err := display.Preview(display.Choose(o.sum, display.Want{}), o.src)
		return textclean.Line(text, message.MaxPreview), err
	})
}

// cachedText returns a short text that is derived from a message's content, or fallback if it cannot be read
// within previewTimeout.
func (s *folderView) cachedText(key previewKey, fallback string, read func(context.Context) (string, error)) string {
	key.account = s.v.account.ID
	if text, ok := s.v.s.previews.load(key); ok {
		return text
	}
	ctx, cancel := s.previewContext()
	defer cancel()
	text, err := read(ctx)
	if err != nil {
		s.v.s.log.Debug("cannot read a message for its preview", "account", s.v.account.Address.String(), "err", err)
		return fallback
	}
	text = strings.Clone(text)
	s.v.s.previews.store(key, text)
	return text
}

// cachedFact is like cachedText for a yes or no. It is for the few messages whose summary leaves a doubt.
func (s *folderView) cachedFact(b *brief, f fact, read func(*openMessage) (bool, error)) bool {
	text := s.cachedText(keyOf(&b.msg, f), "", func(ctx context.Context) (string, error) {
		o, err := openLocated(ctx, s.view, b.Located)
		if err != nil {
			return "", err
		}
		yes, err := read(o)
		return strconv.FormatBool(yes), err
	})
	return text == "true"
}

// previewContext returns a context that ends previewTimeout after its first use in the request.
func (s *folderView) previewContext() (context.Context, context.CancelFunc) {
	if s.v.previewDeadline.IsZero() {
		s.v.previewDeadline = time.Now().Add(previewTimeout)
	}
	return context.WithDeadline(s.v.r.Context(), s.v.previewDeadline)
}

// openLocated returns a message of any folder, whose content can be read until ctx ends.
func openLocated(ctx context.Context, view *mailbox.View, at storage.Located) (*openMessage, error) {
	var msg storage.Message
	err := view.Summaries(ctx, []storage.Located{at}, func(_ storage.Located, m *storage.Message) error {
		msg = *m
		return nil
	})
	if err != nil {
		return nil, err
	}
	sum, err := message.Decode(msg.Summary) // fails if the message has just been deleted
	if err != nil {
		return nil, err
	}
	return &openMessage{msg: msg, sum: sum, src: view.Source(ctx, &msg)}, nil
}
