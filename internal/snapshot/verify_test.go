package snapshot

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/covey-mail/covey/internal/testenv/durabletest"
)

func TestSlowVerificationDoesNotPreventSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var copies Copies
		defer copies.Close()
		snap, err := copies.Open(1, func(uint64) (Copy, error) {
			file, err := StartCopy(durabletest.NewDisk(), strings.NewReader("x"), 1, "/copy")
			return Copy{Header: Header{Database: 1}, File: file, Verify: func(ctx context.Context) error {
				<-ctx.Done()
				return ctx.Err()
			}}, err
		})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := snap.ReadChunk(0); err != nil {
			t.Error(err)
		}
	})
}
