package node

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/delivery"
	"github.com/covey-mail/covey/delivery/filter"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/timezone"
	"github.com/covey-mail/covey/storage"
)

// newFilterer returns the service that applies scripts and filters to new mail in the shards that
// this node leads. It is created before the parts of the engine that it calls.
func (n *Node) newFilterer() *filter.Sorter {
	e := &n.engine
	sorter := filter.NewSorter(filter.SorterConfig{
		Local:          func(id covey.ShardID) (storage.Reader, error) { return e.shards.Local(id) },
		LimitPerKind:   func() bool { return feature.RecordLimits.On(e.directory.Level()) },
		Actions:        func() bool { return feature.ExtendedFilters.On(e.directory.Level()) },
		Meetings:       func() bool { return n.cfg.DAV.CalDAV == "" && feature.Collections.On(e.directory.Level()) },
		MeetingUpdates: func() bool { return feature.Scheduling.On(e.directory.Level()) },
		Filing:         func() bool { return e.directory.JunkSettings().Filing },
		Left:           func(id covey.AccountID) bool { return e.directory.LeavingReplyApplies(id) },
		Uploaded: func(ctx context.Context, id covey.ShardID, body storage.Body) (io.ReaderAt, error) {
			return e.mailboxes.Uploaded(ctx, id, body)
		},
		Redirect: func(ctx context.Context, r delivery.Redirect) (storage.Addressee, error) {
			redirector := delivery.Redirector{Directory: e.directory, Outbound: n.outboundEnabled, Hostnames: n.hostnames, Logger: n.cfg.Logger}
			to, err := redirector.Addressee(ctx, r)
			if service := n.startedDelivery.Load(); err == nil && service != nil {
				err = delivery.ForwardGuard{Service: service}.AdmitRedirect(ctx, r)
			}
			return to, err
		},
		AdmitRejection: n.admitRejection, TimeZone: n.timeZone(),
		CurrentRedirectLifetime: directory.MailSettings{Directory: e.directory}.QueueLifetime,

		Supported: n.filters, Personal: n.personal, Verdicts: n.verdicts, Logger: n.cfg.Logger,
		OtherCustomer: func(sender, recipient covey.AccountID) bool {
			return directory.Hosting{Directory: e.directory}.OtherCustomer(sender, recipient)
		},

		// Not the uploads share: the messages that hold it are the ones waiting for their scripts.
		Memory: n.memory.requests, CacheBytes: n.memory.share(scriptsShare),
	})
	n.registerCharted(sorter.Collectors()...)
	return sorter
}

// rejects reports whether every node in the cluster supports Sieve's reject action.
func (n *Node) rejects() bool { return feature.SieveReject.On(n.engine.directory.Level()) }

func (n *Node) admitRejection(ctx context.Context, r *delivery.Rejection) error {
	service := n.startedDelivery.Load()
	switch {
	case !n.rejects(): // a restore can bring such a script
		return covey.Errorf(covey.Denied, "notices are not available until all nodes are upgraded")
	case service == nil:
		return covey.Errorf(covey.Unavailable, "the node is starting")
	}
	return service.AdmitRejection(ctx, r)
}

// adoptTimeZone gives a cluster that this node is creating the time zone of its host.
func (n *Node) adoptTimeZone(ctx context.Context) error {
	if !n.dataDir.Self.Founding || n.cfg.HostTimeZone == nil || !feature.TimeZone.On(n.engine.directory.Level()) {
		return nil
	}
	name, err := n.cfg.HostTimeZone()
	if err != nil {
		n.log.Warn("cannot determine this host's time zone, so Sieve scripts use UTC: set it with `covey cluster set --time-zone`", "err", err)
		return nil
	}
	return n.engine.directory.SetTimeZone(ctx, name)
}

// timeZone returns a function that returns the cluster's time zone, and loads it only when it changes.
func (n *Node) timeZone() func() *time.Location {
	var last atomic.Pointer[time.Location]
	return func() *time.Location {
		name := n.engine.directory.TimeZone()
		if zone := last.Load(); zone != nil && zone.String() == name {
			return zone
		}
		zone, err := timezone.Load(name)
		if err != nil {
			n.log.Warn("this node does not know the cluster's time zone, so its Sieve scripts use UTC; upgrade it", "err", err)
			zone = time.FixedZone(name, 0)
		}
		last.Store(zone)
		return zone
	}
}
