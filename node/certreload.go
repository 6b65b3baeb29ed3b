package node

import (
	"errors"
	"fmt"
)

// ReloadCertificates reads the files of [tls] cert, key and lmtp_clients now, whether or not they seem
// to have changed. If a file cannot be loaded, its old contents stay in use. Open connections are not
// affected.
func (n *Node) ReloadCertificates() error { return n.certs.forceReload() }

func (c *certs) forceReload() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var errs []error
	if err := c.loadLocked(); err != nil {
		errs = append(errs, fmt.Errorf("[tls] cert %s, key %s: %w", c.cert, c.key, err))
	}
	if c.clients.file != "" {
		if err := c.loadClientsLocked(); err != nil {
			errs = append(errs, fmt.Errorf("[tls] lmtp_clients %s: %w", c.clients.file, err))
		}
	}
	return errors.Join(errs...)
}
