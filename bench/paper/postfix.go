package paper

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/covey-mail/covey/internal/thirdparty"
)

//go:embed postfix.cf
var postfixMain string

// postfixQueues lists the Postfix queue directories in the order in which a message passes through
// them, so that a scan does not miss a message that is moving. A deferred message returns to the
// active queue.
var postfixQueues = []string{"postfix/queue/incoming", "postfix/queue/active", "postfix/queue/deferred", "postfix/queue/active"}

// A postfixDelivery selects how Postfix delivers: via a local agent or a transport table.
type postfixDelivery struct{ Agent, Table string }

func startPostfix(ctx context.Context, n *nodeSpec, delivery postfixDelivery) (*thirdparty.Server, error) {
	return thirdparty.RunPostfix(ctx, thirdparty.PostfixSetup{
		Prefix: packagesPath, Dir: n.path("postfix"), Addr: n.ip() + ":25", Main: postfixMain,
		Settings: map[string]any{"Host": n.hostname(), "IP": n.ip(), "Network": subnet + "0/24", "Domain": thirdparty.Domain, "Agent": delivery.Agent, "Table": delivery.Table},
	})
}

// startPostfixDovecot starts a typical modern setup: Postfix and Dovecot on each node, with a
// transport table that maps users to nodes.
func startPostfixDovecot(ctx context.Context, n *nodeSpec) (string, error) {
	var own []thirdparty.Account
	var table strings.Builder
	for i, a := range thirdparty.Accounts(accountPrefix, n.Users) {
		owner := nodeOf(i, n.Nodes)
		if owner == n.Index {
			own = append(own, a)
		}
		fmt.Fprintf(&table, "%s lmtp:inet:%s:24\n", a.Address, nodeIP(owner))
	}
	dovecot, err := thirdparty.RunDovecot(ctx, n.path("dovecot"), map[string]string{"imap": n.ip() + ":143", "pop3": n.ip() + ":110", "lmtp": n.ip() + ":24"}, own)
	if err != nil {
		return "", err
	}
	if err := errors.Join(os.Mkdir(n.path("postfix"), 0o755), os.WriteFile(n.path("postfix/transport"), []byte(table.String()), 0o644)); err != nil {
		return "", err
	}
	postfix, err := startPostfix(ctx, n, postfixDelivery{Table: "texthash:" + n.path("postfix/transport")})
	if err != nil {
		return "", err
	}
	return "Postfix " + postfix.Version + ", Dovecot " + dovecot.Version, nil
}

// drainMaildirs counts and deletes the messages in Dovecot's mailboxes.
func drainMaildirs(_ context.Context, c *cluster, t *tally) error {
	for _, h := range c.hosts {
		list, err := filepath.Glob(filepath.Join(h.dir, "dovecot/mail/*/Maildir/new/*"))
		if err != nil {
			return err
		}
		for _, name := range list {
			address := filepath.Base(filepath.Dir(filepath.Dir(filepath.Dir(name))))
			if err := scanFile(t, address, name); err != nil {
				return err
			}
			if err := os.Remove(name); err != nil {
				return err
			}
		}
	}
	return nil
}

// scanFile counts the messages in a file that belongs to the user's mailbox.
func scanFile(t *tally, user, name string) error {
	n, ok := userNumber(user)
	if !ok {
		return fmt.Errorf("%s does not belong to a benchmark user", name)
	}
	text, err := os.ReadFile(name)
	if err == nil {
		t.scan(n, text)
	}
	return err
}
