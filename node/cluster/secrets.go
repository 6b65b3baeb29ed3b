package cluster

import (
	"cmp"
	"context"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/peer"
)

// secrets holds the cluster secrets in use. The first is used for sending and for sealing
// (encrypting stored data). A standalone node has one secret, for sealing.
//
// A rotation has three steps, each completed on all nodes before the next: {old, new}, {new, old},
// {new}. Every node can therefore always verify what any other sends.
type secrets struct {
	mu   sync.Mutex // guards list; held during a change
	list []peer.Secret
}

// OwnSecrets returns the secrets that this node uses, with the active one first.
func (l *Links) OwnSecrets() []peer.Secret { return l.secrets.all() }

func (s *secrets) all() []peer.Secret {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.list)
}

// SecretFile returns the path of the cluster secret file.
func (l *Links) SecretFile() string {
	return cmp.Or(l.cfg.SecretFile, l.cfg.Folder.Path(secretName))
}

const secretName = "cluster.secret"

// openSecrets reads the cluster secret, or creates one for a new node that is not joining a
// cluster.
func (l *Links) openSecrets() ([]peer.Secret, error) {
	path := l.SecretFile()
	list, err := peer.ReadSecrets(l.cfg.Folder.FS, path)
	switch {
	case err == nil:
	case errors.Is(err, covey.Invalid) && l.cfg.Folder.Self.Cluster != "":
		return nil, fmt.Errorf("%w; if the file is damaged, copy it from another node, or from a new data directory that `covey restore` has filled", err)
	case !errors.Is(err, os.ErrNotExist):
		return nil, err
	case l.cfg.alone():
		if list, err = l.standaloneSecret(); err != nil {
			return nil, err
		}
	case len(l.cfg.Join) > 0 || l.cfg.SecretFile != "":
		return nil, covey.Errorf(covey.Invalid, "secret file %s does not exist: copy it from a node of the cluster (its secret file, by default DIR/cluster.secret), or for a new cluster create it with `covey secret new %s` and use the same file on every node", path, path)
	case l.cfg.Folder.Stamp().Count > 0: // the node has run before, so its secret is lost or stored elsewhere
		return nil, covey.Errorf(covey.Invalid, "this node belongs to cluster %s, but its secret file %s does not exist: set the path with --secret-file or [cluster] secret_file, or copy the file from another node; if there is no other node, create one with `covey secret new %s`", l.cfg.Folder.Self.Cluster, path, path)
	default:
		if list, err = l.createSecret(path); err != nil {
			return nil, err
		}
	}
	l.secrets.list = list
	return list, nil
}

// standaloneSecret reads or creates the secret of a standalone node. It always uses the data
// directory, whatever file is configured.
func (l *Links) standaloneSecret() ([]peer.Secret, error) {
	path := l.cfg.Folder.Path(secretName)
	list, err := peer.ReadSecrets(l.cfg.Folder.FS, path)
	if errors.Is(err, os.ErrNotExist) {
		return l.createSecret(path)
	}
	return list, err
}

func (l *Links) createSecret(path string) ([]peer.Secret, error) {
	s, err := peer.NewSecret(rand.Reader)
	if err != nil {
		return nil, err
	}
	return []peer.Secret{s}, peer.WriteSecrets(l.cfg.Folder.FS, path, []peer.Secret{s})
}

// gossipKeys derives the gossip encryption keys from the secrets.
func gossipKeys(list []peer.Secret) [][]byte {
	keys := make([][]byte, len(list))
	for i, s := range list {
		keys[i] = s.GossipKey()
	}
	return keys
}

// SaltKey returns the key from which SCRAM salts for unknown users are derived, so that all nodes
// return the same salt. It changes with the secret.
func (l *Links) SaltKey() []byte {
	list := l.secrets.all()
	if len(list) == 0 {
		return nil
	}
	key, err := hkdf.Key(sha256.New, list[0].GossipKey(), nil, "covey scram salts", 32)
	if err != nil {
		return nil // hkdf.Key fails only if the length is out of range
	}
	return key
}

// useSecrets switches to list. It rejects a list that shares no secret with the current one,
// because that would disconnect this node.
func (l *Links) useSecrets(list []peer.Secret) error {
	l.secrets.mu.Lock()
	defer l.secrets.mu.Unlock()
	if slices.Equal(list, l.secrets.list) {
		return nil
	}
	if !slices.ContainsFunc(list, func(s peer.Secret) bool { return slices.Contains(l.secrets.list, s) }) {
		return covey.Errorf(covey.Denied, "the new secrets %s include none of those in use, %s, so this node would lose contact with the others; see docs/guides/cluster.md, \"The secret\"",
			fingerprints(list), fingerprints(l.secrets.list))
	}
	if err := l.SetSecrets(list); err != nil {
		return err
	}
	if g := l.gossip.Load(); g != nil {
		if err := g.SetKeys(gossipKeys(list)); err != nil {
			return err
		}
	}
	l.secrets.list = list
	l.log.Info("cluster secrets changed", "in_use", fingerprints(list))
	return nil
}

// fingerprints returns the printable fingerprints of the secrets.
func fingerprints(list []peer.Secret) []string {
	names := make([]string, len(list))
	for i, s := range list {
		names[i] = s.Fingerprint()
	}
	return names
}

// secretPollInterval is how often the secret file is checked for changes.
const secretPollInterval = 5 * time.Second

// WatchSecrets applies external changes to the secret file until ctx ends. This is how the secret
// is rotated when the node cannot write the file.
func (l *Links) WatchSecrets(ctx context.Context) {
	if l.cfg.alone() {
		return
	}
	lastLogged := ""
	for range job.Every(ctx, secretPollInterval) {
		list, err := peer.ReadSecrets(l.cfg.Folder.FS, l.SecretFile())
		if err == nil {
			err = l.useSecrets(list)
		}
		job.Fail(ctx, err)
		switch {
		case err == nil:
			lastLogged = ""
		case err.Error() != lastLogged: // log each error once
			lastLogged = err.Error()
			l.log.Error("invalid secret file; keeping the current secrets", "err", err)
		}
	}
}

// setSecrets writes list to the secret file and starts using it.
func (l *Links) setSecrets(list []peer.Secret) error {
	path := l.SecretFile()
	if current, err := peer.ReadSecrets(l.cfg.Folder.FS, path); err != nil || !slices.Equal(current, list) {
		if err := peer.WriteSecrets(l.cfg.Folder.FS, path, list); err != nil {
			return covey.Errorf(covey.Denied, "%w: if the node cannot write the file, change it by hand in three steps; see docs/guides/cluster.md, \"The secret\"", err)
		}
	}
	return l.useSecrets(list)
}

// serveSecrets sets the secrets sent by another member, if any, and returns those in use. Revealing
// them is safe, because a member has or had the secret anyway.
func (l *Links) serveSecrets(_ context.Context, from covey.NodeID, req []byte) ([]byte, error) {
	list, err := decodeSecrets(req)
	if err != nil {
		return nil, err
	}
	if len(list) > 0 {
		l.log.Info("another node is changing the cluster secrets", "by", from.String(), "to", fingerprints(list))
		if err := l.setSecrets(list); err != nil {
			return nil, err
		}
	}
	return encodeSecrets(l.secrets.all()), nil
}

func encodeSecrets(list []peer.Secret) []byte {
	var b []byte
	for _, s := range list {
		b = append(b, s[:]...)
	}
	return b
}

// decodeSecrets is the inverse of encodeSecrets. Further validation happens where the secrets are
// used.
func decodeSecrets(b []byte) ([]peer.Secret, error) {
	const maxSecrets = 2
	var list []peer.Secret
	for size := len(peer.Secret{}); len(b) > 0; b = b[size:] {
		if len(b) < size || len(list) == maxSecrets {
			return nil, covey.Errorf(covey.Invalid, "malformed list of secrets")
		}
		list = append(list, peer.Secret(b[:size]))
	}
	return list, nil
}

// Unreached returns the error for a node that could not take part in a change of secrets.
func Unreached(id covey.NodeID, err error) error {
	return fmt.Errorf("node %s: %w: all nodes must be reachable; bring it back, or remove it first with `covey node remove %s`", id, err, id)
}
