package mailcopy

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/storage"
)

// A round that overlooks late mail fails its verification, and the next one copies everything that is
// missing. Only a folder that the colleague has deleted meanwhile reveals that.
func TestLateRoundCopiesOnlyLateMail(t *testing.T) {
	f := newFixture(t)
	f.beforeRetain = func() {
		f.apply(f.bob, storage.DeleteMailbox{Account: f.bob.ID, Name: folder + "/Work/2025"})
		f.add(f.ann, "INBOX", "just before the removal")
	}
	f.request(true)
	f.run()
	f.expect(directory.CopyRemoved, "")
	want := slices.DeleteFunc(f.contents(f.ann, ""), func(s string) bool { return strings.HasPrefix(s, "Work/2025") })
	if got := f.contents(f.bob, folder+"/"); !slices.Equal(got, want) {
		t.Errorf("the colleague has %q, want %q", got, want)
	}
}
