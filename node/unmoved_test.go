package node

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

func TestUnmovedAccountIsUndeletedWithItsQueuedMail(t *testing.T) {
	t.Parallel()
	f := newStateFixture(t)
	var accepts atomic.Bool
	f.oldServer.Script(func(line string) mxstub.Step {
		if strings.HasPrefix(line, "RCPT") && !accepts.Load() {
			return mxstub.Step{Reply: "450 4.2.0 Try again later"}
		}
		return mxstub.Step{}
	})
	c := f.newCase(t, accountState{enter: (*stateCase).leaveOnOldServer}, stateRequest{name: "ivy", prepare: (*stateCase).deleteMessage})
	retry := admin.OutgoingRequest{To: c.address, Change: admin.RetryOutgoing}
	c.sendTo(c.address)
	c.remove()
	waitFor(t, "an attempt while the account is removed", func() bool {
		leaving(t, f.n, retry)
		return strings.Contains(fmt.Sprint(leaving(t, f.n, admin.OutgoingRequest{})), "the account was removed")
	})
	advice := call(t, f.n, ops.FindAccount, c.name()).Removed[0].CheckImported()
	if !strings.Contains(fmt.Sprint(advice), "covey undelete id:") {
		t.Errorf("a restore would recommend %v", advice)
	}

	c.undelete()
	if u := c.user(); !u.OnOldServer || u.Messages != 0 {
		t.Errorf("got %+v, want it on the old server, and no UID assigned", u)
	}
	accepts.Store(true)
	waitFor(t, "the old server has the message", func() bool {
		leaving(t, f.n, retry)
		return f.oldServer.Copies(c.address, "hello") == 1
	})
	c.moveHere()
	c.undelete()
	if !c.hasMessage() {
		t.Error("the deleted message was not recovered after the move")
	}
}

func TestUnmovedArchiveIsReported(t *testing.T) {
	t.Parallel()
	f := newStateFixture(t)
	c := f.newCase(t, accountState{enter: (*stateCase).makeArchive}, stateRequest{name: "keep"})
	for _, tt := range []struct {
		change func()
		want   string
		warns  bool
	}{
		{c.leaveOnOldServer, "stays queued until it has moved", true},
		{c.moveHere, "gets a journal report", false},
		{c.remove, "has been removed", true},
	} {
		tt.change()
		path := call(t, f.n, ops.RouteTest, admin.RouteQuery{To: "a@" + c.journaled()})
		problems := fmt.Sprint(call(t, f.n, ops.NodeStatus, admin.Empty{}).Problems)
		if !strings.Contains(fmt.Sprint(path), tt.want) || strings.Contains(problems, "route journal") != tt.warns {
			t.Errorf("got %v and the problems %s, want %q", path, problems, tt.want)
		}
	}
}

func TestNoticesReachTheConsoleAndTheAPI(t *testing.T) {
	t.Parallel()
	const want = "bob@example.org is still on the old server"
	n, u := withConsole(t)
	call(t, n, ops.UserSet, admin.UserRequest{Address: bobAddr, OnOldServer: new(true)})
	call(t, n, ops.RouteAdd, routeTo("device", "192.0.2.1", admin.RouteOptions{Account: bobAddr}))
	u.logIn("alice")
	u.post("/accounts/enable?address="+bobAddr).expect(http.StatusOK, want)                         // after a redirect
	u.post("/accounts/password?address="+bobAddr).expect(http.StatusOK, want, "not be shown again") // without one
	u.post("/accounts/remove?address="+bobAddr).expect(http.StatusOK, "sender of a device route", "!"+want)

	req, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, u.base+"/api/v1/accounts/"+bobAddr+"/app-passwords", nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+call(t, n, ops.TokenCreate, admin.TokenRequest{Name: "script", Role: admin.Operator}).Secret)
	resp, err := u.client.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusNoContent || !strings.Contains(resp.Header.Get("Covey-Notice"), want) {
		t.Errorf("got %s with %v", resp.Status, resp.Header)
	}
}
