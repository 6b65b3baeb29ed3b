package importer

import (
	"context"

	"github.com/covey-mail/covey/internal/service/collection"
	"github.com/covey-mail/covey/internal/service/objectfile"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/transfer"
)

// Objects imports the calendars and contacts of a job. Like an import of mail, it ignores the quota. It
// needs no lock, because each write is conditional.
func Objects(ctx context.Context, client *admin.Client, job Job, o objectfile.Options) (objectfile.Report, error) {
	if job.Err != nil {
		return objectfile.Report{}, job.Err
	}
	user, err := findUser(ctx, client, job.Address)
	if err != nil {
		return objectfile.Report{}, err
	}
	backend := transfer.Objects{Client: transfer.NewClient(client.Transfer), Account: transfer.Account{ID: user.ID, Shard: user.Shard}}
	return objectfile.ImportPath(ctx, collection.Open(backend), job.From, o)
}
