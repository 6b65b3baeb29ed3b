package mailcopy

import (
	"context"
	"sync"
	"testing"

	"github.com/covey-mail/covey/directory"
)

// startRestore holds Ann's lock, and stores a message when the returned function is called.
func (f *fixture) startRestore() (finish func()) {
	locked, done := make(chan struct{}), make(chan struct{})
	var restoring sync.WaitGroup
	restoring.Go(func() {
		err := f.mail.Exclusive(f.t.Context(), mailOf(f.ann), func(context.Context) error {
			close(locked)
			<-done
			return nil
		})
		if err != nil {
			f.t.Error(err)
			close(locked)
		}
	})
	<-locked
	return func() {
		f.add(f.ann, "INBOX", "restored")
		close(done)
		restoring.Wait()
	}
}

func TestRemovalWaitsForARestoreIntoTheSource(t *testing.T) {
	f := newFixture(t)
	finish := f.startRestore()
	f.request(true)
	f.run()
	finish()
	f.expect(directory.CopyWaiting, "Another restore")

	f.beforeRetain = func() { finish = f.startRestore() }
	f.run()
	finish()
	f.run()
	f.expect(directory.CopyRemoved, "")
	f.expectComplete()
}
