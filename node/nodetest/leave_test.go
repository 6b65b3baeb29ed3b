package nodetest

import (
	"errors"
	"fmt"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// The node that runs the copy is killed as soon as the request is stored. Package mailcopy tests each point of failure.
func TestLeaveSurvivesTheLossOfItsNode(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Configure: func(cfg *node.Config) { cfg.Listen.Console = []string{servertest.Address(t)} }})
	leaver, colleague := Users()[0], Users()[1]
	const messages = 20
	for i := range messages {
		c.WaitFor("a message is accepted", func() bool { return c.Nodes()[0].Send(leaver, fmt.Sprint("m", i)) == nil })
	}
	var runner, front *Node
	leader := c.Nodes()[0].Status().Shards[covey.DirectoryShard].Leader
	for _, n := range c.Nodes() {
		if n.Name() == leader {
			runner = n
		} else {
			front = n
		}
	}
	api := newAPIClient(t, front, admin.Operator)
	id := fmt.Sprintf("id:%d", MustRun(t, front, ops.UserShow, admin.Name{Name: leaver}).ID)
	api.want(422, "POST /accounts/"+leaver+"/leave", `{"remove": true}`, "name a colleague")
	api.want(200, "POST /accounts/"+leaver+"/leave", `{"disable": true, "reply": "Gone."}`)
	api.want(200, "GET /accounts/"+leaver+"/leaving", "", `"disabled":true`, `"reply":"Gone."`)
	api.want(200, "POST /accounts/"+leaver+"/leave", `{"copy_to": "`+colleague+`", "remove": true}`, `"to":"`+colleague+`"`)
	runner.Kill()
	c.WaitFor("the account is removed", func() bool {
		job, err := Run(t.Context(), front, ops.UserCopy, admin.Name{Name: id})
		return err == nil && job.State == admin.CopyRemoved
	})
	api.want(200, "GET /accounts/"+id+"/copy", "", `"state":"removed"`, fmt.Sprintf(`"messages":%d`, messages))
	c.WaitFor("the colleague has each message once", func() bool {
		u, err := Run(t.Context(), front, ops.UserShow, admin.Name{Name: colleague})
		return err == nil && u.Messages == messages
	})
}

// An older node would neither send the reply nor continue the copy.
func TestLeaveWaitsForUpgrade(t *testing.T) {
	c := New(t, Options{Shards: 1, Replicas: 1})
	n := c.Node()
	n.Level = directory.LevelPeople - 1
	n.Start()
	c.AddUsers()
	for _, r := range []admin.LeaveRequest{{Reply: new("Gone.")}, {CopyTo: Users()[1]}} {
		r.Address, r.Disable = Users()[0], true
		if _, err := Run(t.Context(), n, ops.UserLeave, r); !errors.Is(err, covey.Unavailable) {
			t.Errorf("%+v: %v", r, err)
		}
	}
	MustRun(t, n, ops.UserLeave, admin.LeaveRequest{Address: Users()[0], Disable: true, Forward: &[]string{Users()[1]}})
}
