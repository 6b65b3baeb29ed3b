// Package textedit changes part of a configuration text in the directory without overwriting a
// concurrent change from any node. It uses a conditional write, and retries after a conflict.
//
// The condition is passed in the context, because several packages reach the directory through
// published interfaces that cannot gain a method. The directory ignores the condition until every node
// supports feature.DomainSettings.
package textedit

import (
	"context"
	"errors"

	"github.com/covey-mail/covey"
)

// A Store holds named texts. It is implemented by *directory.Service.
type Store interface {
	Text(name string) string

	// SetText returns ErrChanged if the text is not the Expected one. By then, Text returns a newer value.
	SetText(ctx context.Context, name, value string) error
}

// ErrChanged rejects a write that is based on an outdated text.
var ErrChanged = covey.Errorf(covey.Conflict, "the setting was changed concurrently")

type expectedKey struct{}

// Update replaces a text with the result of edit, and calls edit again after a concurrent change.
// If edit fails or returns its argument, nothing is written, and so nothing detects that the local
// replica is behind. A caller that depends on such a result must catch up first.
func Update(ctx context.Context, s Store, name string, edit func(old string) (string, error)) error {
	for {
		old := s.Text(name)
		text, err := edit(old)
		if err != nil || text == old {
			return err
		}
		err = s.SetText(context.WithValue(ctx, expectedKey{}, old), name, text)
		if !errors.Is(err, ErrChanged) {
			return err
		}
	}
}

// Expected returns the text that a write from Update may replace. For any other write, ok is false.
func Expected(ctx context.Context) (text string, ok bool) {
	text, ok = ctx.Value(expectedKey{}).(string)
	return text, ok
}
