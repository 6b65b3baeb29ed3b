package node

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"log/slog"
	"os"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/peer"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/folder"
	"github.com/covey-mail/covey/node/internal/repair"
	"github.com/covey-mail/covey/node/recovery"
	"github.com/covey-mail/covey/replica"
	"github.com/covey-mail/covey/storage/seglog"
)

// ErrRecoveryStarted is returned by Recover if an earlier call has succeeded, and the node has not
// finished that recovery yet.
var ErrRecoveryStarted = recovery.ErrStarted

// Recover is admin.ClusterRecover for a stopped node, which carries out the plan at its next start.
// It contacts the other nodes in this node's name. It returns ErrLocked if the node is running.
func Recover(ctx context.Context, cfg Config, req admin.RecoverRequest) (plan admin.RecoverPlan, err error) {
	f, err := openMember(cfg.Node.Data)
	if err != nil {
		return plan, err
	}
	defer f.Close()
	if err := recovery.CheckExcluded(f); err != nil {
		return plan, err
	}
	log, err := seglog.Open(seglog.Config{Dir: f.Path("log"), SegmentSize: cfg.Limits.SegmentSize, Keep: -1})
	if err != nil {
		return plan, withCorruptionHint(err)
	}
	defer log.Close()
	state, err := directory.OpenState(directory.Config{Path: f.Path("directory.db")})
	if err != nil {
		return plan, withCorruptionHint(err)
	}
	defer func() { err = errors.Join(err, state.Close()) }()
	if !log.Group(covey.DirectoryShard).Empty() {
		if err := replica.CatchUp(log, covey.DirectoryShard, state); err != nil {
			return plan, withCorruptionHint(err)
		}
	}
	dir, err := directory.New(directory.ServiceConfig{State: state, Proposer: stoppedGroups{}})
	if err != nil {
		return plan, err
	}
	net, err := dialOnly(f, cfg.Cluster.SecretFile, dir.Pin)
	if err != nil {
		return plan, err
	}
	defer net.Close()
	return recovery.NewAgent(recovery.Config{
		Folder: f, Log: log, Directory: dir, Logger: slog.New(slog.DiscardHandler), Addr: storedAddr, Call: recoveryCall(net),
		Damaged: repair.OpenLedger(f, slog.New(slog.DiscardHandler)).Damaged,
		Failed:  func() []covey.ShardID { return nil }, Stop: func(error) {}, Hostname: savedHostnames(f.Path(namesName)),
	}).Recover(ctx, req)
}

// RequestRenewal makes a stopped node renew every UIDVALIDITY in its cluster before it serves mail
// again. It returns ErrLocked if the node is running.
func RequestRenewal(data string, req admin.RenewRequest) error {
	f, err := openMember(data)
	if err != nil {
		return err
	}
	defer f.Close()
	return (&recovery.Renewal{Requested: time.Now(), Hold: req.Hold}).Save(f)
}

// openMember locks the data directory of a stopped node that belongs to a cluster.
func openMember(data string) (*folder.Folder, error) {
	f, err := openStoppedFolder(data)
	if err == nil && f.Self.Cluster == "" {
		return nil, errors.Join(covey.Errorf(covey.Invalid, "the node in %s has not joined a cluster, so it has no data", data), f.Close())
	}
	return f, err
}

// dialOnly returns a peer network that makes calls as a stopped node, and accepts none.
func dialOnly(f *folder.Folder, secretFile string, pin func(covey.NodeID) (ed25519.PublicKey, bool)) (*peer.Net, error) {
	secretFile = cmp.Or(secretFile, f.Path("cluster.secret"))
	secrets, err := peer.ReadSecrets(f.FS, secretFile)
	if errors.Is(err, os.ErrNotExist) {
		return nil, covey.Errorf(covey.Invalid, "the cluster secret is needed to contact the other nodes, but %s does not exist: pass --secret-file, or start the node and run the command again", secretFile)
	}
	if err != nil {
		return nil, err
	}
	key, err := peer.OpenKey(f.FS, f.Path("node.key"), rand.Reader)
	if err != nil {
		return nil, err
	}
	id, err := f.Cluster()
	if err != nil {
		return nil, err
	}
	return peer.New(peer.Config{
		Node: f.ID, Cluster: id, Key: key, Secrets: secrets, Stamp: f.Stamp(), Pin: pin,
		Addr: func(covey.NodeID) (string, bool) { return "", false },
	})
}

// stoppedGroups is the directory.Proposer of a stopped node.
type stoppedGroups struct{}

var errNodeStopped = covey.Errorf(covey.Unavailable, "the node is stopped")

func (stoppedGroups) Propose(context.Context, covey.ShardID, []byte) (any, error) {
	return nil, errNodeStopped
}

func (stoppedGroups) ReadIndex(context.Context, covey.ShardID) error { return errNodeStopped }
