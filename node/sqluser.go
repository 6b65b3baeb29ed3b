package node

import (
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/sqluser"
)

// newAccounts creates the client for the SQL account database. The two depend on each other: the
// directory is created with this client, and openAccounts then gives the client the directory.
func (n *Node) newAccounts() *sqluser.Service {
	n.accounts = sqluser.New(sqluser.Config{
		Secrets: n.links.OwnSecrets, Logger: n.cfg.Logger, Online: n.online,
		Leads: func() bool {
			leader, _ := n.table.Known(covey.DirectoryShard)
			return leader == n.dataDir.ID
		},
	})
	n.metrics.MustRegister(n.accounts.Collectors()...)
	return n.accounts
}

// openAccounts enables database lookups. It must run before the listeners open, or valid users
// would be rejected as unknown.
func (n *Node) openAccounts() {
	n.accounts.Open(n.engine.directory)
	n.background.Go(func() {
		tick := time.NewTicker(time.Minute)
		defer tick.Stop()
		n.accounts.Run(n.work, tick.C)
	})
}

// online returns the accounts that have a session on this node.
func (n *Node) online() []covey.AccountID { return n.history.Online() }
