package node

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/notice"
	"github.com/covey-mail/covey/internal/option"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/node/admin"
)

const externalState = "external"

// A stateResult is what a request must do.
type stateResult struct {
	rejected bool
	text     string           // in the error or a notice; if it is empty, there must be neither
	next     func(*stateCase) // the step that the text names; nil if there is none in Covey
	replaces bool             // that step replaces the request
}

func noted(text string, next func(*stateCase)) stateResult {
	return stateResult{text: text, next: next}
}

func rejectedWith(text string, next func(*stateCase)) stateResult {
	return stateResult{rejected: true, text: text, next: next}
}

func (r stateResult) instead() stateResult {
	r.replaces = true
	return r
}

// A stateFixture is a node whose domain is split, and has an account database.
type stateFixture struct {
	n          *Node
	sql        *sqlSource
	oldServer  *mxstub.Server
	client     *admin.Client
	cases      int
	sent       int             // messages
	repository string          // for backups
	endings    sync.Map        // the IDs of the accounts whose sessions were revoked
	called     map[string]bool // the operations that requests have used
}

func newStateFixture(t *testing.T) *stateFixture {
	cfg := config(t.TempDir())
	cfg.Node.Drop = filepath.Join(t.TempDir(), "drop")
	cfg.Listen.HTTP = []string{"127.0.0.1:0"}
	f := &stateFixture{oldServer: outside(t, &cfg), client: admin.NewClient(cfg.Node.Data), called: make(map[string]bool)}
	f.repository = t.TempDir()
	f.n, f.sql = withSQLUsers(t, cfg)
	t.Cleanup(f.client.Close)
	f.sql.setting += `account = "SELECT password, disabled FROM users WHERE userid = :local AND domain = :domain"` + "\n"
	f.sql.change("ALTER TABLE users ADD disabled DEFAULT 0")
	f.n.engine.directory.WatchEndings(func(e directory.Ending) { f.endings.Store(e.Account, true) })
	addProvider(t, f.n)
	call(t, f.n, ops.RouteAdd, routeTo("split", "example.org", admin.RouteOptions{
		Via: fmt.Sprint("127.0.0.1:", cfg.Outbound.Port), TLS: "none", Clients: []string{"198.51.100.1"},
	}))
	return f
}

func routeTo(kind, match string, o admin.RouteOptions) admin.RouteRequest {
	return admin.RouteRequest{Route: admin.Route{RouteKey: admin.RouteKey{Kind: kind, Match: match}, RouteOptions: o}, Replace: true}
}

// A stateCase is one request for an account of its own, which has one message.
type stateCase struct {
	*stateFixture
	t       *testing.T
	address string
	other   string     // an ordinary account
	first   admin.User // before it entered the state

	notices []string
	errs    []error // of each operation of the request
}

func (f *stateFixture) newCase(t *testing.T, state accountState, r stateRequest) *stateCase {
	f.cases++
	c := &stateCase{stateFixture: f, t: t, address: r.name + "@example.org", other: r.name + "-other@example.org"}
	if state.name == externalState {
		f.sql.change(fmt.Sprintf("INSERT INTO users VALUES ('%s', 'example.org', '%s', 0)", r.name, sha))
		f.sql.await(c.address, directory.FromOutside)
	} else {
		call(t, f.n, ops.UserAdd, admin.UserRequest{Address: c.address, NoPassword: true})
	}
	call(t, f.n, ops.UserAdd, admin.UserRequest{Address: c.other, Hash: new(cheapPassword)})
	c.receives(c.address, c.address)
	c.first = c.user()
	if r.prepare != nil {
		r.prepare(c)
	}
	if state.enter != nil {
		state.enter(c)
	}
	return c
}

// stateCall runs an operation of the request under test.
func stateCall[Req, Resp any](c *stateCase, op ops.Op[Req, Resp], req Req) Resp {
	c.called[string(op)] = true
	ctx := notice.With(c.t.Context(), func(text string) { c.notices = append(c.notices, text) })
	resp, err := op.Call(ctx, c.client, req)
	c.errs = append(c.errs, err)
	return resp
}

func (c *stateCase) check(r stateRequest, want stateResult) {
	text := strings.ReplaceAll(want.text, "ADDRESS", c.address)
	r.send(c)
	if want.rejected {
		c.expectRejection(text)
	} else {
		c.expectSuccess()
		got := strings.Join(c.notices, "\n")
		if !strings.Contains(got, text) || (got == "") != (text == "") {
			c.t.Fatalf("got the notices %q, want %q", got, text)
		}
	}
	if want.next != nil {
		want.next(c)
	} else if want.rejected {
		return
	}
	if want.rejected && !want.replaces {
		c.errs = nil
		r.send(c)
		c.expectSuccess()
	}
	if r.effect != nil && !r.effect(c) {
		c.t.Error("the request has had no effect")
	}
}

func (c *stateCase) expectSuccess() {
	c.t.Helper()
	for i, err := range c.errs {
		if err != nil {
			c.t.Fatalf("operation %d was rejected: %v", i+1, err)
		}
	}
}

func (c *stateCase) expectRejection(text string) {
	for i, err := range c.errs {
		if err == nil || !strings.Contains(err.Error(), text) {
			c.t.Fatalf("operation %d: got %v and the notices %q, want an error with %q", i+1, err, c.notices, text)
		}
		if strings.Count(err.Error(), "covey ") != strings.Count(text, "covey ") {
			c.t.Errorf("the error recommends a command that this test does not follow: %v", err)
		}
	}
}

// The steps into and out of the states.

func (c *stateCase) set(r admin.UserRequest) {
	r.Address = c.address
	call(c.t, c.n, ops.UserSet, r)
}

func (c *stateCase) fill()             { c.set(admin.UserRequest{Quota: new(int64(1))}) }
func (c *stateCase) liftQuota()        { c.set(admin.UserRequest{Quota: new(int64(0))}) }
func (c *stateCase) disable()          { c.set(admin.UserRequest{Disabled: new(true)}) }
func (c *stateCase) enable()           { c.set(admin.UserRequest{Disabled: new(false)}) }
func (c *stateCase) startImport()      { c.set(admin.UserRequest{Migrating: new(true)}) }
func (c *stateCase) leaveOnOldServer() { c.set(admin.UserRequest{OnOldServer: new(true)}) }
func (c *stateCase) release()          { call(c.t, c.n, ops.SendingRelease, c.name()) }
func (c *stateCase) remove()           { call(c.t, c.n, ops.UserRemove, c.name()) }
func (c *stateCase) purge()            { call(c.t, c.n, ops.UserPurge, c.name()) }
func (c *stateCase) undelete()         { call(c.t, c.n, ops.Undelete, c.undeletion()) }
func (c *stateCase) makeArchive()      { call(c.t, c.n, ops.RouteAdd, c.journalRoute()) }
func (c *stateCase) makeDevice()       { call(c.t, c.n, ops.RouteAdd, c.deviceRoute()) }
func (c *stateCase) makeHostMail()     { call(c.t, c.n, ops.HostMailEnable, c.name()) }
func (c *stateCase) chooseNewAddress() { c.address = "new-" + c.address }

func (c *stateCase) suspend()        { c.enterDomainState(option.Suspended) }
func (c *stateCase) makePending()    { c.enterDomainState(option.Pending) }
func (c *stateCase) liftSuspension() { switchDomain(c.t, c.n, "example.org", option.Suspended, "") }
func (c *stateCase) activate()       { switchDomain(c.t, c.n, "example.org", option.Pending, "") }

// enterDomainState lasts until the end of the case, because the next one uses the same domain.
func (c *stateCase) enterDomainState(name string) {
	switchDomain(c.t, c.n, "example.org", name, option.On)
	c.t.Cleanup(func() { switchDomain(c.t, c.n, "example.org", name, "") })
}

// switchDomain sets an option of a domain. It also works in a cleanup function.
func switchDomain(t *testing.T, n *Node, domain, name, text string) {
	t.Helper()
	err := directory.Options{Directory: n.engine.directory}.ChangeDomain(context.Background(), domain, map[string]string{name: text})
	if err != nil {
		t.Fatal(err)
	}
}

func (c *stateCase) invite() { call(c.t, c.n, ops.UserInvite, admin.InviteRequest{Address: c.address}) }

func (c *stateCase) hold() {
	call(c.t, c.n, ops.SendingHold, admin.HoldAccountRequest{Address: c.address})
}

func (c *stateCase) add() {
	call(c.t, c.n, ops.UserAdd, admin.UserRequest{Address: c.address, Hash: new(sha)})
}

// finishImport does to the account what the final pass of covey import does.
func (c *stateCase) finishImport() {
	if c.user().OnOldServer {
		c.t.Fatal("the final pass is rejected while the account is on the old server")
	}
	c.set(admin.UserRequest{Migrating: new(false)})
}

func (c *stateCase) moveHere() {
	c.set(admin.UserRequest{OnOldServer: new(false)})
	c.finishImport()
}

func (c *stateCase) disableInSQL() {
	c.sql.change(fmt.Sprintf("UPDATE users SET disabled = 1 WHERE userid || '@' || domain = '%s'", c.address))
	waitFor(c.t, "the account is disabled", func() bool { return c.user().Disabled })
}

// Parts of requests.

func (c *stateCase) name() admin.Name              { return admin.Name{Name: c.address} }
func (c *stateCase) deleted() admin.DeletedRequest { return admin.DeletedRequest{Name: c.address} }

func (c *stateCase) undeletion() admin.UndeleteRequest {
	return admin.UndeleteRequest{DeletedRequest: c.deleted()}
}

func (c *stateCase) deviceRoute() admin.RouteRequest {
	return routeTo("device", fmt.Sprint("192.0.2.", c.cases), admin.RouteOptions{Account: c.address})
}

// journaled is a domain of this case, so that the reports on other cases do not change its counts.
func (c *stateCase) journaled() string { return fmt.Sprintf("journal%d.example", c.cases) }

func (c *stateCase) journalRoute() admin.RouteRequest {
	if !c.n.engine.directory.Local(c.journaled()) {
		call(c.t, c.n, ops.DomainAdd, admin.Name{Name: c.journaled()})
		call(c.t, c.n, ops.UserAdd, admin.UserRequest{Address: "a@" + c.journaled(), NoPassword: true})
	}
	return routeTo("journal", c.journaled(), admin.RouteOptions{To: c.address})
}

// deleteMessage deletes the account's message so that it can be recovered.
func (c *stateCase) deleteMessage() {
	call(c.t, c.n, ops.UserShare, admin.Share{Address: c.address, Delegate: c.other})
	dial(c.t, c.n, "imap").say(fmt.Sprintf("a1 LOGIN %q secret", c.address+"*"+c.other), "a1 OK", "a2 SELECT INBOX", "a2 OK",
		`a3 STORE 1 +FLAGS (\Deleted)`, "a3 OK", "a4 CLOSE", "a4 OK")
}

func (c *stateCase) backUp() {
	dir := c.repository
	key, err := backup.NewKey()
	if err != nil {
		c.t.Fatal(err)
	}
	repo, err := backup.Create(c.t.Context(), backup.NewDirStore(dir), key)
	if err != nil {
		c.t.Fatal(err)
	}
	call(c.t, c.n, ops.BackupSet, admin.BackupRequest{
		Target: &admin.BackupTarget{Destination: dir, Repository: repo.ID()}, Secrets: &admin.BackupSecrets{Key: key.Marshal()},
	})
	waitFor(c.t, "the first backup", func() bool { return len(call(c.t, c.n, ops.BackupRuns, admin.Empty{})) > 0 })
}

// Observations.

func (c *stateCase) user() admin.User { return call(c.t, c.n, ops.UserShow, c.name()) }

func (c *stateCase) exists() bool {
	found, _ := try(c.t, c.n, ops.FindAccount, admin.Name{Name: fmt.Sprintf("id:%d", c.first.ID)})
	return found.Current != nil
}

func (c *stateCase) count(address string) int64 {
	return call(c.t, c.n, ops.UserShow, admin.Name{Name: address}).Messages
}

func (c *stateCase) sendTo(address string) {
	c.sent++
	dial(c.t, c.n, "smtp").say("EHLO client.example.net", "250 ", "MAIL FROM:<carol@outside.example>", "250", "RCPT TO:<"+address+">", "250",
		"DATA", "354", fmt.Sprintf("From: carol@outside.example\r\nSubject: %d\r\n\r\nhello\r\n.", c.sent), "250", "QUIT", "221")
}

// receives sends a message to an address, and fails the test unless the mailbox gets one.
func (c *stateCase) receives(mailbox, address string) bool {
	before := c.count(mailbox)
	c.sendTo(address)
	waitFor(c.t, "a message for "+mailbox, func() bool { return c.count(mailbox) > before })
	return true
}

// logsIn fails the test unless the password "secret" works for a login name.
func (c *stateCase) logsIn(name string) bool {
	dial(c.t, c.n, "imap").say(fmt.Sprintf("a1 LOGIN %q secret", name), "a1 OK")
	return true
}
