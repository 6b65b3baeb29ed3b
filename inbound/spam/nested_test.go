package spam

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

func TestCopiedJunkAndTrashAreNotGoodMail(t *testing.T) {
	for name, want := range map[string]bool{"Junk": false, "Trash": false, "Deleted Items": false, "INBOX/Spam": false, "Work": true} {
		box := &storage.Mailbox{Name: "ann@example.org/" + name}
		for _, flags := range []covey.Flags{{}, {System: covey.Seen | covey.Flagged}} {
			if l, ok := storedLesson(box, &storage.Message{Flags: flags}); ok != want {
				t.Errorf("%s with %v: lesson %+v, learned %v", box.Name, flags, l, ok)
			}
		}
	}
}
