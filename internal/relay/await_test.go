package relay

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey"
)

func TestAwaitLastsAsLongAsItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		ctx, cancel := context.WithTimeout(t.Context(), 5*responseTimeout)
		time.AfterFunc(2*responseTimeout, func() { Accept(far) })
		if err := Await(ctx, near); err != nil {
			t.Errorf("slow leader: %v", err)
		}
		time.AfterFunc(time.Second, cancel)
		if err := Await(ctx, near); !errors.Is(err, context.Canceled) || !errors.Is(err, covey.Unavailable) {
			t.Errorf("canceled login: %v", err)
		}
	})
}
