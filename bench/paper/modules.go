package paper

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/covey-mail/covey/bench/paper/agent"
	"github.com/covey-mail/covey/bench/paper/module"
)

// modulePort is the port on which the paper's interface modules talk to each other.
const modulePort = "1999"

// startModule runs the paper's interface module inside the node's process.
func startModule(ctx context.Context, n *nodeSpec, version int) (*module.Module, module.Accounts, error) {
	accounts, err := loadAccounts(ctx)
	if err != nil {
		return nil, nil, err
	}
	cfg := module.Config{
		Version: version, Node: n.Index, Dir: n.Dir, Home: n.path(agent.Home), Accounts: accounts,
		Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	}
	for i := range n.Nodes {
		cfg.Nodes = append(cfg.Nodes, net.JoinHostPort(nodeIP(i), modulePort))
	}
	m, err := module.Listen(cfg)
	if err != nil {
		return nil, nil, err
	}
	go m.Run(ctx)
	return m, accounts, nil
}

// agentArgs returns the arguments for the local agent, without the envelope.
func agentArgs(n *nodeSpec, version int) string { return fmt.Sprintf("module %d %s", version, n.Dir) }

// startPostfixModule starts version 2 of the module behind Postfix, with the agent as
// mailbox_command.
func startPostfixModule(ctx context.Context, n *nodeSpec) (string, error) {
	if _, _, err := startModule(ctx, n, 2); err != nil {
		return "", err
	}
	if err := os.Mkdir(n.path("postfix"), 0o755); err != nil {
		return "", err
	}
	postfix, err := startPostfix(ctx, n, postfixDelivery{Agent: strings.Join(n.Agent, " ") + " " + agentArgs(n, 2)})
	if err != nil {
		return "", err
	}
	return "Postfix " + postfix.Version, nil
}

// startSendmailModule returns a function that starts the module behind sendmail, with the agent as
// local mailer.
func startSendmailModule(version int) func(context.Context, *nodeSpec) (string, error) {
	return func(ctx context.Context, n *nodeSpec) (string, error) {
		if _, _, err := startModule(ctx, n, version); err != nil {
			return "", err
		}
		return startSendmail(ctx, n, agentArgs(n, version))
	}
}

// readMboxes counts and deletes the messages in the nodes' mbox files.
func readMboxes(_ context.Context, c *cluster, t *tally) error {
	for _, h := range c.hosts {
		list, err := filepath.Glob(filepath.Join(h.dir, "home/*/*/*/mbox"))
		if err != nil {
			return err
		}
		for _, name := range list {
			if err := scanFile(t, filepath.Base(filepath.Dir(name)), name); err != nil {
				return err
			}
			if err := os.Truncate(name, 0); err != nil {
				return err
			}
		}
	}
	return nil
}
