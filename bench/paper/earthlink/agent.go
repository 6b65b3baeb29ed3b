// Package earthlink is the local delivery agent of EarthLink's mail system (Christenson, Bosserman
// and Beckemeyer, 1997), as measured in the paper. It looks up the mailbox in an SQL database and,
// if the mailbox is on another node, writes to it over NFS. Like a hard mount, it waits
// indefinitely for an unresponsive server.
//
// It uses a user-space NFSv3 client, because the kernel may not have one. Package nfsd is the
// server. Mailboxes are locked in the database, because user-space NFS servers cannot create a file
// or directory atomically.
package earthlink

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	_ "github.com/go-sql-driver/mysql" // the driver of the accounts' database
	"github.com/willscott/go-nfs-client/nfs"
	"github.com/willscott/go-nfs-client/nfs/rpc"

	"github.com/covey-mail/covey/bench/paper/module"
	"github.com/covey-mail/covey/internal/ctxtime"
)

// An Agent delivers one message.
type Agent struct {
	Source  string   // data source name of the account database
	Node    int      // index of the local node
	Nodes   []string // host:port of each node's NFS server
	Dir     string   // the node's directory, which holds module.TimesFile during a latency test
	Home    string   // directory of the node's mailboxes
	Waiting string   // directory with one file per agent blocked on NFS, for the load average
	From    string
	To      string // recipient, with or without the domain
}

// Deliver writes the message to its mailbox and returns the exit code for the MTA. The error
// explains a nonzero code.
func (a Agent) Deliver(ctx context.Context, message io.Reader) (int, error) {
	times := module.Times{time.Now()}
	// Use the default timeout of NFS over TCP (nfs(5)). Otherwise the client retransmits after 5 s,
	// and a busy node can take longer than that to reply. After a retransmission, the client can
	// block on the first reply and miss all others for minutes.
	rpc.DefaultReadTimeout = time.Minute
	user, _, _ := strings.Cut(a.To, "@")
	db, err := sql.Open("mysql", a.Source)
	if err != nil {
		return module.TryAgain, err
	}
	defer db.Close()
	conn, err := db.Conn(ctx) // the lock belongs to this connection
	if err != nil {
		return module.TryAgain, fmt.Errorf("account database: %w", err)
	}
	defer conn.Close()
	account := module.Account{Name: user}
	switch err := conn.QueryRowContext(ctx, "SELECT serial, node FROM accounts WHERE name = ?", user).Scan(&account.Serial, &account.Node); {
	case errors.Is(err, sql.ErrNoRows):
		return module.NoUser, fmt.Errorf("no user %q", user)
	case err != nil:
		return module.TryAgain, fmt.Errorf("account database: %w", err)
	case account.Node < 0 || account.Node >= len(a.Nodes):
		return module.TryAgain, fmt.Errorf("%s is on node %d of %d", user, account.Node, len(a.Nodes))
	}
	unlock, err := a.lockMailbox(account.Node, func() error {
		const day = 24 * 60 * 60
		var locked int
		err := conn.QueryRowContext(ctx, "SELECT GET_LOCK(?, ?)", user, day).Scan(&locked)
		if err == nil && locked != 1 {
			err = errors.New("timed out after one day")
		}
		return err
	})
	if err != nil {
		return module.TryAgain, fmt.Errorf("lock the mailbox of %s: %w", user, err)
	}
	defer unlock()
	times[1] = time.Now()
	data, err := io.ReadAll(message)
	if err != nil {
		return module.TryAgain, fmt.Errorf("read the message: %w", err)
	}
	times[2] = time.Now()
	text := module.MboxText(&module.Entry{From: a.From, User: user, Data: data}, time.Now())
	mbox := filepath.Join(account.Dir(), "mbox")
	if account.Node == a.Node {
		err = module.AppendTo(filepath.Join(a.Home, mbox), text)
	} else {
		err = appendRemote(ctx, a.Nodes[account.Node], mbox, text)
	}
	if err != nil {
		return module.TryAgain, err
	}
	times[3] = time.Now()
	times.Note(a.Dir)
	return module.Delivered, nil
}

// lockMailbox locks a mailbox on the given node. If that node is remote, the agent counts as
// blocked on NFS from before it takes the lock until unlock is called. This models mail.local,
// which uses a lock file next to the mailbox: every agent with mail for a failed node sleeps in the
// kernel, not only the first one for each mailbox.
func (a Agent) lockMailbox(node int, lock func() error) (unlock func(), err error) {
	unlock = func() {} // closing the database connection releases the lock
	if node != a.Node {
		mark, err := os.CreateTemp(a.Waiting, "")
		if err != nil {
			return nil, err
		}
		unlock = func() {
			_ = mark.Close()
			_ = os.Remove(mark.Name())
		}
	}
	if err := lock(); err != nil {
		unlock()
		return nil, err
	}
	return unlock, nil
}

// retryInterval is the pause before retrying an unresponsive NFS server.
const retryInterval = time.Second

// appendRemote appends text to a mailbox over NFS, retrying until ctx ends.
func appendRemote(ctx context.Context, server, mbox string, text []byte) error {
	at := int64(-1) // file offset at which to write; retries reuse it, so they cannot append the text twice
	for {
		err := write(server, mbox, text, &at)
		if err == nil {
			return nil
		}
		if !ctxtime.Sleep(ctx, retryInterval) {
			return fmt.Errorf("write over NFS: %w", err)
		}
	}
}

// write writes text to a remote mailbox at offset *at. If *at is negative, it is first set to the
// size of the file.
func write(server, mbox string, text []byte, at *int64) error {
	client, err := dial(server)
	if err != nil {
		return err
	}
	defer client.Close()
	mount := nfs.Mount{Client: client}
	target, err := mount.Mount("/", rpc.AuthNull)
	if err != nil {
		return err
	}
	if *at < 0 {
		info, _, err := target.Lookup("/" + mbox)
		if err != nil {
			return err
		}
		*at = info.Size()
	}
	f, err := target.OpenFile("/"+mbox, 0o600)
	if err != nil {
		return err
	}
	if _, err := f.Seek(*at, io.SeekStart); err != nil {
		return err
	}
	if _, err := f.Write(text); err != nil {
		return err
	}
	return f.Close()
}

// dial connects to an NFS server. The client picks a random source port, and up to one in ten may
// still be held by a closed connection. dial retries such failures immediately, because they do not
// mean that the server is down.
func dial(server string) (client *rpc.Client, err error) {
	for range 100 {
		if client, err = rpc.DialTCP("tcp", server, false); !errors.Is(err, syscall.EADDRINUSE) {
			break
		}
	}
	return client, err
}
