package spam

import (
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/storage"
)

func TestSnoozedMailIsLearnedOnlyIfMarked(t *testing.T) {
	read, snoozed := covey.NewFlags(covey.Seen), covey.NewFlags(covey.Seen, mailbox.KeywordSnoozed)
	for _, name := range []string{storage.Inbox, mailbox.SnoozeFolder} {
		box := &storage.Mailbox{Name: name}
		if _, ok := storedLesson(box, &storage.Message{Flags: read}); !ok {
			t.Errorf("ordinary mail in %s is no lesson", name)
		}
		if l, ok := storedLesson(box, &storage.Message{Flags: snoozed}); ok {
			t.Errorf("snoozed mail in %s is the lesson %+v", name, l)
		}
	}
	for kind, want := range map[mailbox.ActKind]bool{mailbox.Kept: false, mailbox.MarkedSpam: true, mailbox.MarkedNotSpam: true} {
		if _, ok := lessonOf(kind, snoozed); ok != want {
			t.Errorf("act %d: learned %v, want %v", kind, ok, want)
		}
	}
}
