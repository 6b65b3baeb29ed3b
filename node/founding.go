package node

import (
	"net"
	"path/filepath"
	"slices"
)

// foundsWhenEmpty reports whether a node with these settings creates a new cluster if its data directory
// is empty. It predicts cluster.Links.Enter. A node whose configured secret is missing does not start.
func (c *Config) foundsWhenEmpty() bool {
	k := &c.Cluster
	keepsSecret := k.SecretFile != "" && !isInside(k.SecretFile, c.Node.Data)
	switch {
	case c.Node.Standby:
		return false
	case len(k.Join) == 0:
		return k.SecretFile == "" || keepsSecret
	}
	return keepsSecret && k.Init && len(k.Join) == 1 && c.isOwnPeerAddress(k.Join[0])
}

func (c *Config) isOwnPeerAddress(addr string) bool {
	return slices.ContainsFunc(c.Listen.Peer, func(listen string) bool {
		_, port, _ := net.SplitHostPort(listen)
		return addr == listen || addr == net.JoinHostPort(c.Node.Hostname, port) || addr == net.JoinHostPort(c.Node.Advertise, port)
	})
}

func isInside(path, dir string) bool {
	path, pathErr := filepath.Abs(path)
	dir, dirErr := filepath.Abs(dir)
	rel, err := filepath.Rel(dir, path)
	return pathErr == nil && dirErr == nil && err == nil && filepath.IsLocal(rel)
}
