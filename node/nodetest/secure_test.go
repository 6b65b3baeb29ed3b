package nodetest

import (
	"errors"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// With one replica, the account's shard can be down while the directory has a quorum.
func TestSecureAcrossNodesAndAfterAFailure(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Replicas: 1, Configure: func(cfg *node.Config) {
		cfg.Listen.Console, cfg.Listen.ManageSieve = []string{servertest.Address(t)}, []string{servertest.Address(t)}
	}})
	user := Users()[0]
	home, others := leaderOf(t, c, user)
	api := newAPIClient(t, others[0], admin.Operator)
	manageSieve(home, user, `PUTSCRIPT "hide" "discard;"`, "OK")
	manageSieve(home, user, `SETACTIVE "hide"`, "OK")
	api.want(200, "GET /accounts/"+user+"/review", "", `"detail":"hide: discard;","off":false`, `"protocol":"managesieve"`)

	home.Stop()
	r, err := Run(t.Context(), others[0], ops.UserSecure, admin.SecureRequest{Address: user})
	outcomes := make(map[string]admin.StepOutcome)
	for _, s := range r.Steps {
		outcomes[s.Name] = s.Outcome
	}
	if err != nil || r.Complete || r.Blocked != admin.BlockedIncomplete || r.Before.Problem == "" || outcomes["hold outbound mail"] != admin.StepDone ||
		outcomes["filters and scripts"] != admin.StepFailed || outcomes["password"] != admin.StepDone || outcomes["allow logins"] != admin.StepSkipped {
		t.Fatalf("without the shard: %+v, %v", r, err)
	}
	api.want(409, "POST /accounts/"+user+"/unblock", "{}", "not completely secured")
	api.want(200, "GET /audit?operation=user.secure", "", `"outcome":"failed: `)

	home.Start()
	c.Settle()
	MustRun(t, home, ops.UserSet, admin.UserRequest{Address: user, Password: new("secret")})
	if _, err := home.Login(user); err == nil {
		t.Error("a login succeeds although securing is incomplete")
	}
	api.want(204, "POST /accounts/"+user+"/unblock", `{"force": true}`)
	var sessions []*mailclient.Conn
	for _, n := range c.Nodes() {
		c.WaitFor("the thief is logged in", func() bool {
			d, err := n.Login(user)
			if err == nil {
				t.Cleanup(d.Close)
				sessions = append(sessions, d)
			}
			return err == nil
		})
	}
	api.want(200, "POST /accounts/"+user+"/secure", "{}", `"complete":true`, `"detail":"on all nodes"`, `"password":"`)
	for i, d := range sessions {
		if _, err := d.IMAP("SELECT INBOX"); err == nil {
			t.Errorf("the session on node %d is still open", i)
		}
	}
	api.want(200, "GET /accounts/"+user+"/review", "", `"detail":"hide","off":true`)
	if got := api.want(200, "GET /accounts/"+user, "").text; strings.Contains(got, "blocked") {
		t.Errorf("the secured account: %s", got)
	}
}

// An older node would ignore the block.
func TestSecureWaitsForUpgrade(t *testing.T) {
	c := New(t, Options{Shards: 1, Replicas: 1})
	n := c.Node()
	n.Level = directory.LevelProtection - 1
	n.Start()
	c.AddUsers()
	if _, err := Run(t.Context(), n, ops.UserSecure, admin.SecureRequest{Address: Users()[0]}); !errors.Is(err, covey.Unavailable) || !strings.Contains(err.Error(), "disable the account") {
		t.Errorf("before the upgrade: %v", err)
	}
}
