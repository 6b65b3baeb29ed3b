package paper

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"

	"github.com/covey-mail/covey/bench/paper/agent"
	"github.com/covey-mail/covey/bench/paper/nfsd"
	"github.com/covey-mail/covey/internal/thirdparty"
)

const nfsPort = "2049"

// startEarthLink starts EarthLink's system: sendmail, with agents that write to mailboxes over NFS.
func startEarthLink(ctx context.Context, n *nodeSpec) (string, error) {
	accounts, err := loadAccounts(ctx)
	if err != nil {
		return "", err
	}
	if err := nfsd.Prepare(n.path(agent.Home), accounts, n.Index); err != nil {
		return "", err
	}
	l, err := net.Listen("tcp", net.JoinHostPort(n.ip(), nfsPort))
	if err != nil {
		return "", err
	}
	go func() { // exits with the node
		fmt.Fprintln(os.Stderr, "NFS:", nfsd.Serve(l, n.path(agent.Home)))
	}()
	var servers []string
	for i := range n.Nodes {
		servers = append(servers, net.JoinHostPort(nodeIP(i), nfsPort))
	}
	return startSendmail(ctx, n, fmt.Sprintf("earthlink %s %s %d %s", databaseAddr, n.Dir, n.Index, strings.Join(servers, "/")))
}

// sendmailQueues lists sendmail's queue directories.
var sendmailQueues = []string{"sendmail/queue"}

// startSendmail starts sendmail on a node. The envelope is appended to args for the local agent.
func startSendmail(ctx context.Context, n *nodeSpec, args string) (string, error) {
	prefix, err := thirdparty.FetchSendmail(ctx, packagesPath)
	if err != nil {
		return "", err
	}
	s, err := thirdparty.StartSendmail(ctx, thirdparty.Sendmail{
		Prefix: prefix, Dir: n.path("sendmail"), Addr: n.ip() + ":25", Host: n.hostname(), Agent: n.Agent[0], Args: strings.Join(n.Agent, " ") + " " + args + " $g $u",
		QueueLA: 46, RefuseLA: 50, // as in the paper
	})
	if err != nil {
		return "", err
	}
	return "sendmail " + s.Version, nil
}
