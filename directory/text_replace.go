package directory

import (
	"context"
	"crypto/sha256"

	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textedit"
	"github.com/covey-mail/covey/internal/wire"
)

// replaceText is a SetText that fails with textedit.ErrChanged unless the current value has the
// checksum Was. The value itself would double the size of the command.
type replaceText struct {
	Set SetText
	Was [sha256.Size]byte
}

// withCondition returns a replaceText if the write comes from textedit.Update and all nodes can apply it.
func (c SetText) withCondition(ctx context.Context, level uint32) Command {
	was, ok := textedit.Expected(ctx)
	if !ok || !feature.DomainSettings.On(level) {
		return c
	}
	return replaceText{Set: c, Was: sha256.Sum256([]byte(was))}
}

func (replaceText) format() commandFormat { return commandFormat{version20, typeReplaceText} }

func (c replaceText) changes() dumpChange { return c.Set.changes() }

func (c replaceText) encode(b []byte) []byte { return append(c.Set.encode(b), c.Was[:]...) }

func readReplaceText(r *wire.Reader) replaceText {
	c := replaceText{Set: readSetText(r)}
	copy(c.Was[:], r.Raw(sha256.Size))
	return c
}

func (c replaceText) apply(s *State) (any, error) {
	if sha256.Sum256([]byte(s.texts[c.Set.Name])) != c.Was {
		return textedit.ErrChanged, nil
	}
	return c.Set.apply(s)
}
