package mailcopy

import (
	"bytes"
	"context"
	"encoding/gob"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection/objecttest"
	"github.com/covey-mail/covey/storage"
	"github.com/covey-mail/covey/transfer"
	"github.com/covey-mail/covey/transfer/transfertest"
)

func TestAccountStaysIfACalendarIsNotListedInFull(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	objecttest.Open(t, transfer.Objects{Client: f.mail, Account: mailOf(f.ann)}).Set("default/a=1", "default/b=1")
	server := transfertest.Server(f.shards)
	f.copying = transfer.NewClient(func(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
		response, err := server.Serve(ctx, shard, request)
		var listing transfer.Listing
		isListing := gob.NewDecoder(bytes.NewReader(response)).Decode(&listing) == nil && len(listing.Folders) > 0
		if !isListing || listing.Folders[0].Use != storage.Collection {
			return response, err
		}
		listing.Folders[0].Messages++ // an event that is never listed
		var changed bytes.Buffer
		err = gob.NewEncoder(&changed).Encode(listing)
		return changed.Bytes(), err
	})
	request := directory.MailCopy{From: f.ann.ID, To: f.bob.ID, Folder: folder, Remove: true, Collections: true}
	f.check(f.dir.StartMailCopy(t.Context(), request))
	f.run()
	f.expect(directory.CopyFailed, "has 3 items, but 2 were listed")

	f.copying = nil
	f.check(f.dir.StartMailCopy(t.Context(), request))
	f.run()
	f.expect(directory.CopyRemoved, "")
}
