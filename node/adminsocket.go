package node

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/sockets"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/pickup"
)

func (n *Node) startAdmin(context.Context) error {
	e := &n.engine
	n.backups = n.newBackups()
	if err := n.startACME(); err != nil {
		return err
	}
	n.charts = n.openStats()
	firstSetup := n.newFirstSetup()
	n.hostMail = pickup.New(pickup.Config{
		Dir: n.cfg.Node.Drop, Hostname: n.cfg.Node.Hostname, MaxBytes: int64(n.cfg.Limits.MessageSize),
		Directory: e.directory, Delivery: n.delivery, Ready: n.readyErr, Logger: n.cfg.Logger.With("component", "pickup"),
		MayRehearse: n.cfg.MayRehearse, Restored: folder.Restored(n.sys.FS, n.dataDir.Dir),
	})
	n.servers.searches = search.NewLimiter(0)
	n.control = control.New(control.Config{
		RecheckSessions: n.servers.recheck,
		Repairs:         e.findings.Describe,
		Meetings:        n.memory.meetings,
		Searches:        n.servers.searches,
		Upkeep:          e.upkeep,
		SearchMemory:    n.memory.requests,

		Stats: n.charts, Settings: n.cfg.Host(), OutboundRecipients: n.cfg.Limits.OutboundRecipients, SendUsage: n.sendLimits.Usage,
		NearlyFull: n.engine.warner.List,
		Warnings: func() []admin.Finding {
			return slices.Concat(n.scannerWarnings(), n.blocklistWarnings(), keyWarnings(n.keys, n.cfg.Outbound), firstSetup.Warnings())
		},
		Junk: n.engine.junk, Delivery: n.delivery, Pickup: n.hostMail, RouteHost: routeHost{n}, Pauses: n.outbound.Pauses, ReopenSites: n.outbound.ReopenSites,
		Folder: n.dataDir, Links: n.links, Member: n.member, Host: e.host, Replicas: e.replicas, Log: e.log, Directory: e.directory, Table: n.table,
		Shards: e.shards, Mailboxes: e.mailboxes, Queue: n.queue, Record: n.mailLog, Logon: n.logon, History: n.history, Reopen: n.outbound.Reopen,
		ReleaseStalled: n.outbound.ReleaseStalled, Spam: e.spam,
		Keys: n.keys, Accounts: n.accounts, SSO: n.sso, Backups: n.backups, Sources: n.sourceAddrs, Resolver: n.newResolver, Smarthost: n.cfg.Outbound.Smarthost,
		ACME: n.acme, Certificates: n.certificates, Endpoint: n.endpoint, Compaction: n.compactionTarget(), Databases: e.databases,
		Version: n.cfg.Version, Hostname: n.cfg.Node.Hostname, Started: n.started, Load: n.load, DiskUsage: n.diskUsage, Packing: n.packing.Progress,
		Full: n.disk.fullSince, Listening: func() []admin.Listen { return adminListeners(n.Listening()) }, Ready: n.readyErr, Check: n.check, Recover: n.agent.Recover, Logger: n.cfg.Logger,
	})
	n.startedControl.Store(n.control)
	n.serveRejoin()
	n.metrics.MustRegister(n.control.Collectors()...)
	n.registerAvailability()
	n.metrics.MustRegister(n.hostMail.Collector())
	applier := n.newApplier(n.backups)
	n.runSetup = func(ctx context.Context) { firstSetup.Run(ctx, applier) }
	n.loadNames()
	n.startJobs(afterControl)
	n.startup.admin.Store(new(applier.Handler(n.control.Handler())))
	return nil
}

// listenPrivate opens a Unix socket that other users can never connect to, even if they can enter
// the data directory. The socket is created in a private subdirectory and moved into place once its
// mode is set.
func listenPrivate(dir, name string) (net.Listener, error) {
	path, private := filepath.Join(dir, name), filepath.Join(dir, ".sock")
	const maxPath = 107 // sun_path (unix(7))
	if len(path) > maxPath {
		return nil, covey.Errorf(covey.Invalid, "%s: a socket path is limited to %d bytes: use a data directory with a shorter path", path, maxPath)
	}
	if fake := sockets.Replacement(path); fake != nil {
		return fake.Listen()
	}
	if err := os.RemoveAll(private); err != nil {
		return nil, err
	}
	if err := os.Mkdir(private, 0o700); err != nil {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(private, "s"), Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // the socket is about to be renamed
	err = os.Chmod(filepath.Join(private, "s"), 0o600)
	if err == nil {
		err = os.Rename(filepath.Join(private, "s"), path)
	}
	if err == nil {
		err = os.Remove(private)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &privateSocket{l, path}, nil
}

// A privateSocket removes its file when it is closed.
type privateSocket struct {
	net.Listener
	path string
}

func (s *privateSocket) Close() error {
	err := os.Remove(s.path)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, s.Listener.Close())
}

// adminListeners converts the result of Node.Listening for the admin socket.
func adminListeners(listening []Listening) []admin.Listen {
	list := []admin.Listen{}
	for _, l := range listening {
		list = append(list, admin.Listen{Service: l.Service, Address: l.Address})
	}
	return list
}
