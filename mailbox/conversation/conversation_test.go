package conversation_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/mailbox/mailboxtest"
	"github.com/covey-mail/covey/storage"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// A front end can page through a folder and mark a conversation as read with this package alone.
func TestList(t *testing.T) {
	ctx, account := t.Context(), mailboxtest.New(t, 1).Service.Account(1, 1, 0)
	for id, m := range []struct {
		folder string
		root   int
	}{{"INBOX", 0}, {"INBOX", 1}, {"Sent", 0}, {"INBOX", 0}, {"Trash", 0}} {
		text := fmt.Sprintf("Subject: Topic %d\r\nMessage-ID: <%d@x>\r\nReferences: <root%[1]d@x>\r\n\r\n", m.root, id)
		must(account.Append(ctx, m.folder, mailbox.AppendMessage{}, strings.NewReader(text)))
	}
	view := must(account.Open(ctx, "INBOX"))
	defer view.Close()
	list := must(conversation.Open(ctx, view, conversation.Options{Account: account, Folders: must(account.List(ctx)), Cache: new(conversation.Cache)}))

	first := must(list.Page(ctx, 0, 0, 1))
	second := must(list.Page(ctx, list.UID(first.Oldest), 0, 10))
	if len(first.Heads) != 1 || first.Heads[0].UID != 3 || len(second.Heads) != 1 || second.Heads[0].UID != 2 {
		t.Fatalf("got pages %+v and %+v, want heads 3 and 2", first, second)
	}
	thread := must(list.Thread(&first.Heads[0]))
	want := []storage.UIDRange{{First: 1, Last: 1}, {First: 3, Last: 3}}
	if !slices.Equal(thread.UIDs, want) || len(thread.Members) != 3 || !thread.Unread {
		t.Errorf("got %+v, want UIDs %v and three members, excluding the Trash", thread, want)
	}
	if got := must(conversation.Expand(ctx, view, want[1:])); !slices.Equal(got, want) {
		t.Errorf("Expand: got %v, want %v", got, want)
	}
	if newer, older, err := list.Neighbors(ctx, thread); newer != 0 || older != covey.UID(2) || err != nil {
		t.Errorf("Neighbors: got %d, %d, %v; want 0, 2", newer, older, err)
	}
	must(list.MarkRead(ctx, thread.Members))
	for folder, want := range map[string]uint32{"INBOX": 1, "Sent": 0, "Trash": 1} {
		if got := must(account.Status(ctx, folder)).Unseen; got != want {
			t.Errorf("%s: got %d unread, want %d", folder, got, want)
		}
	}
}
