package paper

import (
	"context"

	"github.com/covey-mail/covey/internal/thirdparty"
)

// A system is one of the mail systems being compared.
type system struct {
	name  string // used on the command line and in results
	title string // display name

	minNodes int  // smallest meaningful cluster size
	database bool // accounts are stored in SQL
	accounts bool // the MTA requires system accounts

	fetch  func(ctx context.Context, cache string) error          // downloads prerequisites or explains how to get them; runs first, on the host's network
	start  func(ctx context.Context, n *nodeSpec) (string, error) // runs inside a node; starts its servers and returns their versions
	settle func(ctx context.Context, c *cluster) error            // optional; runs in the lab after all nodes have started
	queues []string                                               // the MTA's queue directories, relative to the node's directory
	owners func(ctx context.Context, c *cluster) ([]int, error)   // returns the node that holds each user's mailbox; if nil, nodeOf is used
	read   func(ctx context.Context, c *cluster, t *tally) error  // counts the messages in the mailboxes and deletes them
}

var systems = []system{
	{
		name: "earthlink", title: "EarthLink: sendmail, NFS", database: true,
		fetch: fetchAll(fetchSendmail, fetchDatabase), start: startEarthLink, queues: sendmailQueues, read: readMboxes,
	},
	{
		name: "version1-sendmail", title: "version 1, sendmail", database: true,
		fetch: fetchAll(fetchSendmail, fetchDatabase), start: startSendmailModule(1), queues: sendmailQueues, read: readMboxes,
	},
	{
		name: "version2-sendmail", title: "version 2, sendmail", database: true,
		fetch: fetchAll(fetchSendmail, fetchDatabase), start: startSendmailModule(2), queues: sendmailQueues, read: readMboxes,
	},
	{
		name: "version2-postfix", title: "version 2, Postfix, agent", database: true, accounts: true,
		fetch: fetchAll(thirdparty.FetchPostfix, fetchDatabase), start: startPostfixModule, queues: postfixQueues, read: readMboxes,
	},
	{
		name: "version2-query", title: "version 2, Postfix, location query", database: true,
		fetch: fetchAll(thirdparty.FetchPostfix, fetchDatabase), start: startPostfixQuery, queues: postfixQueues, read: readMboxes,
	},
	{
		name: "postfix-dovecot", title: "Postfix into Dovecot, users assigned manually",
		fetch: fetchAll(thirdparty.FetchPostfix, fetchDovecot), start: startPostfixDovecot, queues: postfixQueues, read: readMaildirs,
	},
	{name: "covey", title: "Covey", fetch: fetchAll(), start: startCovey(1), settle: settleCovey, owners: coveyOwners, read: readCovey},
	{name: "covey-3", title: "Covey, three replicas", minNodes: 3, fetch: fetchAll(), start: startCovey(3), settle: settleCovey, owners: coveyOwners, read: readCovey},
}

// Systems returns the names of all systems in the order in which they are measured.
func Systems() (names []string) {
	for _, s := range systems {
		names = append(names, s.name)
	}
	return names
}

func systemOf(name string) *system {
	for i := range systems {
		if systems[i].name == name {
			return &systems[i]
		}
	}
	return nil
}

// fetchAll returns a function that calls each fetch function in order and stops at the first error.
func fetchAll(fetch ...func(ctx context.Context, cache string) error) func(ctx context.Context, cache string) error {
	return func(ctx context.Context, cache string) error {
		for _, f := range fetch {
			if err := f(ctx, cache); err != nil {
				return err
			}
		}
		return nil
	}
}

func fetchDovecot(context.Context, string) error { return thirdparty.DovecotMissing() }

func fetchSendmail(ctx context.Context, cache string) error {
	_, err := thirdparty.FetchSendmail(ctx, cache)
	return err
}

func fetchDatabase(ctx context.Context, cache string) error {
	_, err := thirdparty.FetchMariaDB(ctx, cache)
	return err
}
