// Package nfsd is the user-space NFS server for a node of EarthLink's system. Package earthlink is
// the client. The server exports one directory and has no authentication.
package nfsd

import (
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/willscott/go-nfs"
	"github.com/willscott/go-nfs/helpers"

	"github.com/covey-mail/covey/bench/paper/module"
)

// handles is the size of the file handle cache, which holds mailboxes and their directories.
const handles = 1 << 20

// Prepare creates a node's empty mailboxes under home, so that agents only need to append.
func Prepare(home string, accounts module.Accounts, node int) error {
	for _, a := range accounts {
		if a.Node != node {
			continue
		}
		dir := filepath.Join(home, a.Dir())
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "mbox"), nil, 0o600)); err != nil {
			return err
		}
	}
	return nil
}

// Serve exports home via NFSv3 until the listener is closed. It never syncs, like the paper's
// servers, which were mounted with async.
func Serve(l net.Listener, home string) error {
	return nfs.Serve(l, helpers.NewCachingHandler(helpers.NewNullAuthHandler(osfs.New(home)), handles))
}
