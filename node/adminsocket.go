package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// startAdmin opens the admin socket.
func (n *Node) startAdmin(context.Context) error {
	e := &n.engine
	n.control = control.New(control.Config{
		Folder: n.folder, Links: n.links, Member: n.member, Host: e.host, Replicas: e.replicas, Log: e.log, Directory: e.directory, Table: n.table,
		Shards: e.shards, Mailboxes: e.mailboxes, Queue: n.queue, Record: n.record, Logon: n.logon, History: n.history, Reopen: n.outbound.Reopen,
		ReleaseStalled: n.outbound.ReleaseStalled,
		Keys:           n.keys, Accounts: n.accounts, Sources: n.sources, Resolver: n.newResolver, Smarthost: n.cfg.Outbound.Smarthost,
		Version: n.cfg.Version, Hostname: n.cfg.Node.Hostname, Started: n.started, Load: n.load,
		Full: n.disk.fullSince, Listening: n.listening, Ready: n.readyErr, Check: n.check, Logger: n.cfg.Logger,
	})
	n.background.Go(func() { n.control.Run(n.work) })
	n.background.Go(func() { n.control.WatchClocks(n.work) })
	n.loadNames()
	n.background.Go(func() { n.runNames(n.work) })
	l, err := listenPrivate(n.folder.Dir, admin.SocketName)
	if err != nil {
		return fmt.Errorf("open admin socket: %w", err)
	}
	n.fronts.admin = serveHTTP(l, n.control.Handler(), n.log)
	return nil
}

// listenPrivate opens a Unix socket that was never open to other users: it is
// made in a folder of ours alone, and moved to its name when its mode is right.
// The data folder itself may let others in.
func listenPrivate(dir, name string) (net.Listener, error) {
	path, hidden := filepath.Join(dir, name), filepath.Join(dir, ".sock")
	const most = 107 // sun_path (unix(7))
	if len(path) > most {
		return nil, covey.Errorf(covey.Invalid, "%s: the path of a socket has at most %d octets: use a data folder with a shorter path", path, most)
	}
	if err := os.RemoveAll(hidden); err != nil {
		return nil, err
	}
	if err := os.Mkdir(hidden, 0o700); err != nil {
		return nil, err
	}
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(hidden, "s"), Net: "unix"})
	if err != nil {
		return nil, err
	}
	l.SetUnlinkOnClose(false) // by that name it will not be there
	err = os.Chmod(filepath.Join(hidden, "s"), 0o600)
	if err == nil {
		err = os.Rename(filepath.Join(hidden, "s"), path)
	}
	if err == nil {
		err = os.Remove(hidden)
	}
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &privateSocket{l, path}, nil
}

// privateSocket removes its name when it is closed.
type privateSocket struct {
	net.Listener
	path string
}

// Close implements net.Listener.
func (s *privateSocket) Close() error {
	err := os.Remove(s.path)
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, s.Listener.Close())
}

// listening is Listening for an operator.
func (n *Node) listening() []admin.Listen {
	list := []admin.Listen{}
	for _, l := range n.Listening() {
		list = append(list, admin.Listen{Service: l.Service, Address: l.Address})
	}
	return list
}
