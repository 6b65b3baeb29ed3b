package directory

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/textedit"
)

func textSamples() []Command { return []Command{replaceText{SetText{"n", "v"}, [32]byte{1, 2}}} }

// An overtaken proposer applies the commands of another node before its first own one.
type overtaken struct {
	direct
	others    []Command
	proposals int
}

func (o *overtaken) Propose(ctx context.Context, id covey.ShardID, cmd []byte) (any, error) {
	o.proposals++
	if o.proposals > 10 {
		return nil, errors.New("the command is retried without end")
	}
	for _, c := range o.others {
		if rejection, _ := o.direct.Propose(ctx, id, Encode(c)); rejection != nil {
			return nil, fmt.Errorf("the other node's %T: %v", c, rejection)
		}
	}
	o.others = nil
	return o.direct.Propose(ctx, id, cmd)
}

func (l local) overtake(others ...Command) {
	l.proposer = &overtaken{direct: direct{l.state}, others: others}
}

func TestTextEditKeepsConcurrentChange(t *testing.T) {
	t.Parallel()
	level := feature.DomainSettings.Level()
	for level, want := range map[uint32]string{level: "theirs,mine", level - 1: "mine"} { // older nodes know only SetText
		l := newLocal(t, 1, level)
		l.overtake(SetText{"list", "theirs,"})
		ctx := WithActor(t.Context(), &Actor{Entry: AuditEntry{Call: 1, Time: testTime}})
		err := textedit.Update(ctx, l, "list", func(old string) (string, error) { return old + "mine", nil })
		if got := l.Text("list"); err != nil || got != want {
			t.Errorf("level %d: %q, %v; want %q", level, got, err, want)
		}
		if log, err := l.AuditLog(100, 100); len(log) != 1 || log[0].Outcome != AuditOK {
			t.Errorf("level %d: the audit log is %+v, %v", level, log, err)
		}
	}
}

func TestForwardingEditKeepsConcurrentChange(t *testing.T) {
	t.Parallel()
	l := withPeople(t, Level)
	theirs := Forwarding{To: addresses("carol")}
	l.overtake(SetAuthenticator{Account: alice, Authenticator: Authenticator{ForwardSetting, forwardName, theirs.encode()}})
	err := ForwardingEditor{l.Service}.Update(t.Context(), at("alice"), func(c *Credentials) (Forwarding, error) {
		return Forwarding{To: append(c.Forwarding().To, at("bob"))}, nil
	})
	if err != nil {
		t.Fatal(err)
	}
	l.reaches("alice", bob, carol)
}

func TestChangedRolesAreNotRetried(t *testing.T) {
	t.Parallel()
	l := withPeople(t, Level)
	l.overtake()
	ctx := WithActor(t.Context(), &Actor{Entry: AuditEntry{Time: testTime}, RolesVersion: l.RolesVersion() + 1})
	for name, err := range map[string]error{
		"control":    l.UpdateAccountSendLimits(ctx, alice, func(l *SendLimits) { l.Daily = 1 }),
		"text":       l.AddFormerHold(ctx, FormerHold{Account: bob}),
		"forwarding": l.SetForwarding(ctx, at("alice"), Forwarding{To: addresses("bob")}),
	} {
		if !errors.Is(err, ErrRolesChanged) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestRejectedMemberDoesNotUndoConcurrentOne(t *testing.T) {
	t.Parallel()
	l := withPeople(t, Level)
	var members []string
	for i := range MaxExternal - 1 {
		members = append(members, fmt.Sprintf("m%d@remote.example", i))
	}
	l.edit(CreateAlias, "team", members...)
	l.overtake(EditAlias{Address: at("team"), Edit: AddTargets, Targets: addresses("theirs@remote.example"), Set: MembersOnly})
	err := l.EditAlias(t.Context(), EditAlias{Address: at("team"), Edit: AddTargets, Targets: addresses(members[0], "mine@remote.example")})
	if !errors.Is(err, covey.Limit) {
		t.Fatalf("adding one member too many: %v", err)
	}
	a, err := l.Alias(at("team"))
	if err != nil || !slices.Equal(a.Targets, addresses(append(members, "theirs@remote.example")...)) || a.Options&MembersOnly == 0 {
		t.Errorf("the alias has %d targets and options %b, %v", len(a.Targets), a.Options, err)
	}
}
