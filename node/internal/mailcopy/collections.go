package mailcopy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/objectfile"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/transfer"
)

func (j *job) objectsOf(a directory.Account) transfer.Objects {
	return transfer.Objects{Client: j.cfg.Mail, Account: mailOf(a)}
}

// copyCollections succeeds only once a comparison finds that the colleague lacks no event or contact.
func (j *job) copyCollections(ctx context.Context) error {
	if err := objectfile.OpenAccount(j.cfg.Mail, mailOf(j.from.Account)).StoreUnconverted(ctx); err != nil {
		return err
	}
	for range maxAttempts {
		lacking, err := j.mergeCollections(ctx, directory.CopyComparing)
		if err != nil || lacking.Added+lacking.Replaced+lacking.Collections+lacking.Failed == 0 {
			return err
		}
		if j.hasQuota() {
			if err := j.checkFits(ctx, lacking.Bytes); err != nil {
				return err
			}
		}
		r, err := j.mergeCollections(ctx, directory.CopyCopying)
		if err != nil {
			return err
		}
		if r.Err != nil && !errors.Is(r.Err, covey.NotFound) { // the next attempt settles what has just changed
			return fmt.Errorf("%s could not be copied: %w", textclean.Plural(r.Failed, "calendar or contact item"), r.Err)
		}
	}
	return covey.Errorf(covey.Unavailable, "%w", covey.Bound("the calendars or address books keep changing"))
}

// mergeCollections compares the accounts. In the state CopyCopying, it also stores what is missing.
func (j *job) mergeCollections(ctx context.Context, state directory.CopyState) (collection.MergeReport, error) {
	j.State = state
	from := collection.Open(j.objectsOf(j.from.Account))
	to := collection.Open(j.objectsOf(j.to))
	o := collection.MergeOptions{
		Rename:  j.renameCollection,
		Replace: func(source, current *collection.Entry) bool { return !source.Modified().Before(current.Modified()) },
		Report:  func(collection.Merged) error { return j.advance(ctx, 0) },
	}
	if state == directory.CopyCopying {
		return to.Merge(ctx, from, o)
	}
	return to.Compare(ctx, from, o)
}

// renameCollection keeps a copy apart from the colleague's own collections, and from those of an earlier
// owner of the address. The name is hashed because it may already have the maximum length.
func (j *job) renameCollection(key collection.Key, p *collection.Properties) collection.Key {
	if p.Title == "" && key.Name == collection.DefaultName {
		p.Title = j.Folder
	} else {
		p.Title = j.Folder + ": " + cmp.Or(p.Title, key.Name)
	}
	key.Name = fmt.Sprintf("copy-%d-%.8x", uint64(j.From), sha256.Sum256([]byte(key.Name)))
	return key
}
