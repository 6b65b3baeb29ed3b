package cluster

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/peer"
)

const (
	// secretStepTimeout is the time a node has for one rotation step, during which its links are
	// being replaced.
	secretStepTimeout = 15 * time.Second
	// reconnectDelay is the time allowed for links to reconnect with the new secret before those
	// using the old one are closed. Calls in flight have 10 s to finish.
	reconnectDelay = 12 * time.Second
)

// Secrets lists the fingerprints of the secrets that a node uses.
type Secrets struct {
	Node         covey.NodeID
	Fingerprints []string
	Err          error // set if the node could not be queried
}

// Secrets asks each member which secrets it uses.
func (l *Links) Secrets(ctx context.Context) (list []Secrets) {
	for _, m := range l.directory.Load().Nodes() {
		current, err := l.exchangeSecrets(ctx, m.ID, nil)
		list = append(list, Secrets{m.ID, fingerprints(current), err})
	}
	return list
}

// RotateSecret replaces the cluster secret on all running nodes, and returns the new fingerprint.
// It calls reseal before a secret is dropped, to re-encrypt data sealed with it.
//
// If an earlier rotation was interrupted, RotateSecret first brings all nodes back to a single
// secret and then starts a new rotation. The nodes' state does not reveal which step was reached,
// so resuming could end on the old, possibly stolen, secret.
func (l *Links) RotateSecret(ctx context.Context, reseal func(context.Context) error) (fingerprint string, err error) {
	if l.cfg.alone() {
		return "", covey.Errorf(covey.Invalid, "this node is standalone (no peer listener), so it has no cluster secret to rotate")
	}
	if err := l.endRotation(ctx, reseal); err != nil {
		return "", err
	}
	old := l.secrets.all()[0]
	next, err := peer.NewSecret(rand.Reader)
	if err != nil {
		return "", err
	}
	for _, step := range [][]peer.Secret{{old, next}, {next, old}} {
		if err := l.setSecretsOnAll(ctx, step); err != nil {
			return "", err
		}
	}
	if err := l.awaitReconnect(ctx); err != nil {
		return "", err
	}
	// A node that joined with the old secret in the meantime also needs the new one.
	if err := l.setSecretsOnAll(ctx, []peer.Secret{next, old}); err != nil {
		return "", err
	}
	if err := reseal(ctx); err != nil {
		return "", err
	}
	if err := l.setSecretsOnAll(ctx, []peer.Secret{next}); err != nil {
		return "", err
	}
	l.log.Info("cluster secret rotated", "old", old.Fingerprint(), "new", next.Fingerprint())
	return next.Fingerprint(), nil
}

func (l *Links) awaitReconnect(ctx context.Context) error {
	if len(l.directory.Load().Nodes()) == 1 {
		return nil
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-l.leaving:
		return covey.Errorf(covey.Unavailable, "the node is stopping")
	case <-time.After(reconnectDelay):
		return nil
	}
}

// endRotation makes all nodes use only this node's first secret. That is safe because endRotation
// first queries every node, and a node that did not accept the secret could not have replied.
func (l *Links) endRotation(ctx context.Context, reseal func(context.Context) error) error {
	own := l.secrets.all()
	used := slices.Clone(own)
	for _, m := range l.directory.Load().Nodes() {
		list, err := l.exchangeSecrets(ctx, m.ID, nil)
		if err != nil {
			return Unreached(m.ID, err)
		}
		for _, s := range list {
			if !slices.Contains(used, s) {
				used = append(used, s)
			}
		}
	}
	switch {
	case len(used) == 1:
		return nil
	case len(used) > 2:
		return covey.Errorf(covey.Denied, "the nodes use more than two secrets, %s: see `covey secret list`, and copy the same secret file to every node", fingerprints(used))
	}
	keep, other := own[0], used[0]
	if other == keep {
		other = used[1]
	}
	l.log.Info("cleaning up an interrupted secret rotation", "keep", keep.Fingerprint(), "drop", other.Fingerprint())
	if err := l.setSecretsOnAll(ctx, []peer.Secret{keep, other}); err != nil {
		return err
	}
	if err := l.awaitReconnect(ctx); err != nil {
		return err
	}
	if err := reseal(ctx); err != nil {
		return err
	}
	return l.setSecretsOnAll(ctx, []peer.Secret{keep})
}

// setSecretsOnAll sets the secrets on all members, one at a time, because nodes on one host may
// share the file.
func (l *Links) setSecretsOnAll(ctx context.Context, list []peer.Secret) error {
	for _, m := range l.directory.Load().Nodes() {
		current, err := l.exchangeSecrets(ctx, m.ID, list)
		if err == nil && !slices.Equal(current, list) {
			err = covey.Errorf(covey.Conflict, "it uses %s, not %s: another change of secrets is in progress", fingerprints(current), fingerprints(list))
		}
		if err != nil {
			return Unreached(m.ID, err)
		}
	}
	return nil
}

// exchangeSecrets sets a node's secrets if list is not empty, and returns those it uses. It is
// idempotent.
func (l *Links) exchangeSecrets(ctx context.Context, id covey.NodeID, list []peer.Secret) ([]peer.Secret, error) {
	if id == l.cfg.Folder.ID {
		if len(list) > 0 {
			if err := l.setSecrets(list); err != nil {
				return nil, err
			}
		}
		return l.secrets.all(), nil
	}
	if l.KnownDead(id) && len(list) == 0 {
		return nil, covey.Errorf(covey.Unavailable, "the node is down")
	}
	ctx, cancel := context.WithTimeout(ctx, secretStepTimeout)
	defer cancel()
	for {
		b, err := l.Call(ctx, id, MethodSecrets, encodeSecrets(list))
		if err == nil {
			return decodeSecrets(b)
		}
		again := errors.Is(err, covey.Unavailable) || errors.Is(err, covey.Unknown)
		if !again || len(list) == 0 || ctx.Err() != nil {
			return nil, err
		}
		if !ctxtime.Sleep(ctx, retryInterval) {
			return nil, err
		}
	}
}
