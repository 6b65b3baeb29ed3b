package contents

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/inspect"
)

// CheckThrottled is Check for background work; see inspect.Request.
func (l Local) CheckThrottled(ctx context.Context, id covey.ShardID) ([]error, error) {
	db, err := l.database(id)
	if err != nil {
		return nil, err
	}
	found, err := inspect.Check(ctx, throttled{db}, l.Fits)
	l.recoverIfFull(ctx, id, err)
	return found, err
}

type throttled struct{ inspect.Database }

func (t throttled) Reserve(ctx context.Context, req inspect.Request) (*inspect.Copy, error) {
	req.Throttle = true
	return t.Database.Reserve(ctx, req)
}
