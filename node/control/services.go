package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/cluster"
	"github.com/covey-mail/covey/node/internal/accountdata"
	"github.com/covey-mail/covey/node/internal/accountstate"
	"github.com/covey-mail/covey/node/internal/aliases"
	"github.com/covey-mail/covey/node/internal/backupadmin"
	"github.com/covey-mail/covey/node/internal/compaction"
	"github.com/covey-mail/covey/node/internal/contents"
	"github.com/covey-mail/covey/node/internal/dnscheck"
	"github.com/covey-mail/covey/node/internal/domains"
	"github.com/covey-mail/covey/node/internal/holds"
	"github.com/covey-mail/covey/node/internal/hostmail"
	"github.com/covey-mail/covey/node/internal/importjob"
	"github.com/covey-mail/covey/node/internal/invite"
	"github.com/covey-mail/covey/node/internal/leavers"
	"github.com/covey-mail/covey/node/internal/lifecycle"
	"github.com/covey-mail/covey/node/internal/logins"
	"github.com/covey-mail/covey/node/internal/mailcopy"
	"github.com/covey-mail/covey/node/internal/mailremoval"
	"github.com/covey-mail/covey/node/internal/mailrules"
	"github.com/covey-mail/covey/node/internal/moves"
	"github.com/covey-mail/covey/node/internal/peers"
	"github.com/covey-mail/covey/node/internal/pickup"
	"github.com/covey-mail/covey/node/internal/queues"
	"github.com/covey-mail/covey/node/internal/receivers"
	"github.com/covey-mail/covey/node/internal/routes"
	"github.com/covey-mail/covey/node/internal/scheduled"
	"github.com/covey-mail/covey/node/internal/secrets"
	"github.com/covey-mail/covey/node/internal/secure"
	"github.com/covey-mail/covey/node/internal/shardview"
	"github.com/covey-mail/covey/node/internal/spamadmin"
	"github.com/covey-mail/covey/node/internal/status"
	"github.com/covey-mail/covey/node/internal/topology"
	"github.com/covey-mail/covey/node/internal/tracing"
	"github.com/covey-mail/covey/node/internal/transfers"
	"github.com/covey-mail/covey/node/internal/undelete"
	"github.com/covey-mail/covey/node/internal/users"
	"github.com/covey-mail/covey/transfer"
)

// services has the service of each subject, in the order in which New creates them. A service can
// use only those before it, except through the lifecycle steps.
type services struct {
	peers       *peers.Client
	contents    *contents.Service
	view        *shardview.Service
	transfers   *transfers.Service
	dns         *dnscheck.Checker
	scheduled   scheduled.Guard
	accountData *accountdata.Service
	logins      *logins.Service
	states      *accountstate.Service
	undelete    *undelete.Service
	lifecycle   *lifecycle.Service

	domains    *domains.Service
	aliases    *aliases.Service
	secure     *secure.Service
	users      *users.Service
	imports    *importjob.Runner
	invite     *invite.Service
	mailCopies *mailcopy.Service
	leavers    *leavers.Service
	hostMail   *hostmail.Service

	spam    *spamadmin.Service
	queues  *queues.Service
	holds   *holds.Service
	tracing *tracing.Service
	routes  *routes.Service
	rules   *mailrules.Service
	backups *backupadmin.Service

	receivers   *receivers.Service
	mailRemoval *mailremoval.Service

	secrets    *secrets.Service
	compaction *compaction.Service
	moves      *moves.Service
	topology   *topology.Service
	status     *status.Service
}

// addSharedServices creates the services that the others build on.
func (s *Server) addSharedServices(cfg Config) {
	s.peers = peers.New(peers.Config{
		Self:      cfg.Folder.ID,
		Hostname:  cfg.Hostname,
		Links:     cfg.Links,
		Directory: cfg.Directory,
	})
	s.contents = contents.New(contents.Config{ // must precede the view
		Self:      cfg.Folder.ID,
		Local:     cfg.Databases,
		Logger:    s.log,
		Directory: cfg.Directory,
		Shards:    cfg.Shards,
		Peers:     s.peers,
		Members:   func(ctx context.Context, id covey.ShardID) []covey.NodeID { return s.view.NodesOf(ctx, id) },
	})
	if cfg.Upkeep != nil {
		cfg.Upkeep.Connect(s.peers, s.contents)
	}
	s.view = shardview.New(shardview.Config{
		Repairs:   cfg.Repairs,
		Self:      cfg.Folder.ID,
		Links:     cfg.Links,
		Member:    cfg.Member,
		Host:      cfg.Host,
		Replicas:  cfg.Replicas,
		Directory: cfg.Directory,
		Table:     cfg.Table,
		Peers:     s.peers,
	})
	s.transfers = transfers.New(transfers.Config{
		Host:      cfg.Host,
		Self:      cfg.Folder.ID,
		Links:     cfg.Links,
		Directory: cfg.Directory,
		Table:     cfg.Table,
		Shards:    cfg.Shards,
		Mailboxes: cfg.Mailboxes,
	})
	s.dns = dnscheck.New(dnscheck.Config{
		Self:      cfg.Folder.ID,
		Links:     cfg.Links,
		Peers:     s.peers,
		Directory: cfg.Directory,
		Keys:      cfg.Keys,
		Listening: cfg.Listening,
		Endpoint:  cfg.Endpoint,
		Sources:   cfg.Sources,
		Resolver:  cfg.Resolver,
		Smarthost: cfg.Smarthost,
	})
	s.scheduled = scheduled.Guard{Directory: cfg.Directory, Shards: cfg.Shards, Mailboxes: cfg.Mailboxes, Logger: s.log}
	s.accountData = accountdata.New(accountdata.Config{
		Self:             cfg.Folder.ID,
		Links:            cfg.Links,
		Replicas:         cfg.Replicas,
		Directory:        cfg.Directory,
		Table:            cfg.Table,
		Shards:           cfg.Shards,
		Mailboxes:        cfg.Mailboxes,
		Scheduled:        s.scheduled,
		HandOverOnLeader: s.steps.RunHandOverOnLeader,
		Logger:           s.log,
	})
	s.logins = logins.New(logins.Config{
		Self:        cfg.Folder.ID,
		Links:       cfg.Links,
		Directory:   cfg.Directory,
		Mailboxes:   cfg.Mailboxes,
		Logon:       cfg.Logon,
		History:     cfg.History,
		Accounts:    cfg.Accounts,
		SSO:         cfg.SSO,
		Peers:       s.peers,
		Interactive: usesConsole,
		Logger:      s.log,
	})
	s.states = accountstate.New(accountstate.Config{
		Directory:     cfg.Directory,
		SendsHostMail: func(a directory.Account) bool { return pickup.SendsAs(cfg.Directory, a) },
	})
	s.undelete = undelete.New(undelete.Config{
		Memory:     cfg.Meetings,
		Directory:  cfg.Directory,
		Transfer:   s.transfers.Transfer,
		Removed:    s.steps.RunRemoved,
		Recovered:  s.steps.RunRecovered,
		DropMail:   s.steps.RunPurge,
		IsExternal: s.logins.IsExternalAccount,
		Logger:     s.log,

		IsDomainAdmin: func(ctx context.Context) bool { return callerRole(ctx) == admin.DomainAdmin },
		InheritHold:   func(ctx context.Context, a covey.Address) error { return s.holds.Inherit(ctx, a) },
	})
	s.lifecycle = lifecycle.New(lifecycle.Config{
		Directory:      cfg.Directory,
		Steps:          &s.steps,
		Undelete:       s.undelete,
		LeadsDirectory: s.view.LeadsDirectory,
		Logger:         s.log,
	})
}

func (s *Server) addAccountServices(cfg Config) {
	s.aliases = aliases.New(aliases.Config{
		Directory:      cfg.Directory,
		LookupExternal: s.logins.LookupExternal,
		HiddenFrom:     s.hiddenFrom,
		OwnDomains:     callerDomains,
	})
	s.secure = secure.New(secure.Config{
		Self:            cfg.Folder.ID,
		Directory:       cfg.Directory,
		Logon:           cfg.Logon,
		Source:          cfg.Accounts,
		Mailboxes:       cfg.Mailboxes,
		Table:           cfg.Table,
		Peers:           s.peers,
		Sessions:        s.logins.Sessions,
		Tokens:          s.Tokens,
		ReviewScheduled: s.accountData.ReviewShard,
		RecheckSessions: cfg.RecheckSessions,
		HoldOrigin:      holdOrigin,
		Explain:         explain,
		Logger:          s.log,
	})
	s.users = users.New(users.Config{
		States:      s.states,
		Transfer:    s.transfers.Transfer,
		Self:        cfg.Folder.ID,
		Links:       cfg.Links,
		Replicas:    cfg.Replicas,
		Directory:   cfg.Directory,
		Table:       cfg.Table,
		Logon:       cfg.Logon,
		Peers:       s.peers,
		Undelete:    s.undelete,
		Secure:      s.secure,
		AccountData: s.accountData,
		Lifecycle:   s.lifecycle,
		Logins:      s.logins,
		NearlyFull:  cfg.NearlyFull,
		Aliases:     s.aliases,
		CatchUp:     s.catchUp,

		Memory:         cfg.Meetings,
		LeadsDirectory: s.view.LeadsDirectory,
		Logger:         s.log,
	})
	s.domains = domains.New(domains.Config{
		Directory:     cfg.Directory,
		Keys:          cfg.Keys,
		DNS:           s.dns,
		Measure:       users.Meter{Users: s.users, ReadIndex: cluster.Patient(cfg.Host, cfg.Table).ReadIndex}.Measure,
		SeesInternals: seesInternals,
	})
	s.imports = importjob.New(cfg.Folder.ID, s.peers)
	s.hostMail = hostmail.New(hostmail.Config{Directory: cfg.Directory, Pickup: cfg.Pickup, Users: s.users, Peers: s.peers})
	s.invite = invite.New(invite.Config{
		Directory: cfg.Directory,
		Mailboxes: cfg.Mailboxes,
		Delivery:  cfg.Delivery,
		Logger:    s.log,
		Own:       func() autoconfig.Settings { return cfg.Endpoint().Settings },
		All: func(ctx context.Context) (list []autoconfig.Settings) {
			for _, e := range s.dns.Endpoints(ctx) {
				list = append(list, e.Settings)
			}
			return list
		},
	})
	s.mailCopies = mailcopy.New(mailcopy.Config{
		Directory:       cfg.Directory,
		Mail:            transfer.NewClient(s.transfers.Transfer),
		Retain:          s.retainLeaver,
		Explain:         Message,
		Authorize:       s.authorizeCopy,
		ReviewScheduled: s.accountData.RequestReview,
		Leads:           s.view.LeadsDirectory,
		Logger:          s.log,
	})
	s.leavers = leavers.New(leavers.Config{
		Directory:   cfg.Directory,
		Mailboxes:   cfg.Mailboxes,
		Memory:      cfg.Meetings,
		Transfer:    s.transfers.Transfer,
		MailCopies:  s.mailCopies,
		Undelete:    s.undelete,
		Secure:      s.secure,
		AccountData: s.accountData,
		Lifecycle:   s.lifecycle,
		Aliases:     s.aliases,
		Users:       s.users,
		CatchUp:     s.catchUp,
		RoleOf:      callerRole,
		RevokeToken: s.RevokeToken,
	})
}

func (s *Server) addMailServices(cfg Config) {
	s.routes = routes.New(routes.Config{Directory: cfg.Directory, States: s.states, Keys: cfg.Keys, Peers: s.peers, Host: cfg.RouteHost})
	s.rules = mailrules.New(mailrules.Config{Directory: cfg.Directory, Peers: s.peers})
	s.mailRemoval = mailremoval.New(mailremoval.Config{
		Self:      cfg.Folder.ID,
		Directory: cfg.Directory,
		Table:     cfg.Table,
		Shards:    cfg.Shards,
		Mailboxes: cfg.Mailboxes,
		IsArchive: s.states.IsArchive,
		Peers:     s.peers,
		Undelete:  s.undelete,
		Searches:  cfg.Searches,
		Memory:    cfg.SearchMemory,
		Logger:    s.log,
	})
	s.spam = spamadmin.New(spamadmin.Config{
		Directory: cfg.Directory,
		Mailboxes: cfg.Mailboxes,
		Junk:      cfg.Junk,
		Spam:      cfg.Spam,
		Undelete:  s.undelete,
	})
	s.queues = queues.New(queues.Config{
		Self:           cfg.Folder.ID,
		Links:          cfg.Links,
		Replicas:       cfg.Replicas,
		Directory:      cfg.Directory,
		Table:          cfg.Table,
		Shards:         cfg.Shards,
		Mailboxes:      cfg.Mailboxes,
		Queue:          cfg.Queue,
		Delivery:       cfg.Delivery,
		Scheduled:      s.scheduled,
		Peers:          s.peers,
		Undelete:       s.undelete,
		Reopen:         cfg.Reopen,
		ReopenSites:    cfg.ReopenSites,
		ReleaseStalled: cfg.ReleaseStalled,
		Logger:         s.log,
	})
	s.receivers = receivers.New(receivers.Config{
		Self:      cfg.Folder.ID,
		Hostname:  cfg.Hostname,
		Directory: cfg.Directory,
		Peers:     s.peers,
		Resolver:  cfg.Resolver,
		Smarthost: cfg.Smarthost,
		Pauses:    cfg.Pauses,
	})
	s.holds = holds.New(holds.Config{
		Directory:          cfg.Directory,
		OutboundRecipients: cfg.OutboundRecipients,
		Undelete:           s.undelete,
		Queues:             s.queues,
		SendUsage:          cfg.SendUsage,
		Origin:             holdOrigin,
		Logger:             s.log,
	})
	s.tracing = tracing.New(tracing.Config{
		Self:          cfg.Folder.ID,
		Directory:     cfg.Directory,
		Record:        cfg.Record,
		Peers:         s.peers,
		SeesInternals: seesInternals,
	})
	s.backups = backupadmin.New(backupadmin.Config{
		Links:     cfg.Links,
		Directory: cfg.Directory,
		Backups:   cfg.Backups,
		Hostname:  cfg.Hostname,
		Transfer:  s.transfers.Transfer,
		Undelete:  s.undelete,
	})
}

func (s *Server) addClusterServices(cfg Config) {
	s.secrets = secrets.New(secrets.Config{
		Self:     cfg.Folder.ID,
		Links:    cfg.Links,
		Keys:     cfg.Keys,
		Accounts: cfg.Accounts,
		SSO:      cfg.SSO,
		Backups:  cfg.Backups,
		ACME:     cfg.ACME,
	})
	s.compaction = compaction.New(compaction.Config{
		Local:     cfg.Compaction,
		Self:      cfg.Folder.ID,
		Peers:     s.peers,
		Connected: cfg.Links.Connected,
		Logger:    s.log,
	})
	s.moves = moves.New(moves.Config{
		Self:           cfg.Folder.ID,
		Links:          cfg.Links,
		Member:         cfg.Member,
		Host:           cfg.Host,
		Replicas:       cfg.Replicas,
		Directory:      cfg.Directory,
		Table:          cfg.Table,
		Shards:         cfg.Shards,
		Transfer:       s.transfers.Transfer,
		Undelete:       s.undelete,
		View:           s.view,
		CatchUp:        s.catchUp,
		LeadsDirectory: s.view.LeadsDirectory,
		Logger:         s.log,
	})
	s.topology = topology.New(topology.Config{
		Self:      cfg.Folder.ID,
		Links:     cfg.Links,
		Member:    cfg.Member,
		Host:      cfg.Host,
		Log:       cfg.Log,
		Directory: cfg.Directory,
		Table:     cfg.Table,
		Peers:     s.peers,
		View:      s.view,
		Load:      cfg.Load,
		CatchUp:   s.catchUp,
		Logger:    s.log,
	})
	s.status = status.New(status.Config{
		Self:         cfg.Folder.ID,
		Folder:       cfg.Folder,
		Links:        cfg.Links,
		Member:       cfg.Member,
		Host:         cfg.Host,
		Log:          cfg.Log,
		Directory:    cfg.Directory,
		Accounts:     cfg.Accounts,
		Backups:      cfg.Backups,
		Stats:        cfg.Stats,
		Started:      cfg.Started,
		Settings:     cfg.Settings,
		Version:      cfg.Version,
		Hostname:     cfg.Hostname,
		Peers:        s.peers,
		View:         s.view,
		Topology:     s.topology,
		Load:         cfg.Load,
		DiskUsage:    cfg.DiskUsage,
		Packing:      cfg.Packing,
		Upkeep:       cfg.Upkeep,
		Full:         cfg.Full,
		Listening:    cfg.Listening,
		Ready:        cfg.Ready,
		Check:        cfg.Check,
		Certificates: cfg.Certificates,
		Warnings:     cfg.Warnings,
		OutboundHold: s.queues.OutboundHold,
		Dangling:     s.aliases.Dangling,
		Subjects: []func(context.Context, *admin.Status){
			s.spam.AddStatus,
			s.moves.AddStatus,
			s.holds.AddStatus,
			s.hostMail.AddStatus,
			s.routes.AddStatus,
			s.receivers.AddStatus,
			s.users.AddStatus,
			s.users.AddQuotaStatus,
			s.leavers.AddStatus,
			status.NewLockouts(cfg.Directory, transfer.NewClient(s.transfers.Transfer)).AddStatus,
		},
		Logger: s.log,
	})
}
