package model

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// The domains that customers bring. Their MX is the remote server.
const (
	firstDomain  = "one.test"
	secondDomain = "two.test"
)

const mebibyte = 1 << 20

// A provider is the model of an operator and its customers. It does not predict what an admin's
// request does. It reads each domain after every step, and checks the difference.
type provider struct {
	*world
	customers []*customer // including those who have left
	owners    map[covey.AccountID]*customer
	holds     map[covey.AccountID]bool // placed by the operator
	loginOK   map[covey.AccountID]bool // the account has its customer's password
	scanned   map[covey.AccountID]string
	mail      map[string]*hostedMessage
	runs      map[string]string // of backups, by name

	mxDefers atomic.Bool
	checked  int       // the number of the remote server's messages that have been checked
	changing *customer // the only one whose domain the current step may change
}

// A customer is one owner of a domain. Its name, such as cust1, is the mark on all that others must not see.
type customer struct {
	name, domain, token      string
	plan                     usage
	hourly, sent             int // recipients in other domains
	pending, suspended, left bool
	activated                bool            // at any time
	targets                  map[string]bool // the domains to which its admin has directed mail
	ids                      map[string]covey.AccountID
	frozen                   []string // the queued recipients that the operator holds; see queueKey

	view view // after the last step

	// These are from before a suspension. They are empty once the operator has changed something else.
	earlier        view
	earlierWaiting []string // queued recipients
}

func (c *customer) password() string { return c.name + "-marble-tundra-oboe" }

// hostedStep adapts a provider's method to the table of operations.
func hostedStep(fn func(*provider, []string) bool) func(*world, []string) bool {
	return func(w *world, args []string) bool { return fn(w.provider, args) }
}

// begin prepares a new provider for its first step, which may start the cluster.
func (p *provider) begin(first step) {
	p.owners = make(map[covey.AccountID]*customer)
	p.holds = make(map[covey.AccountID]bool)
	p.loginOK = make(map[covey.AccountID]bool)
	p.scanned = make(map[covey.AccountID]string)
	p.mail = make(map[string]*hostedMessage)
	p.runs = make(map[string]string)
	if first.name != "provider" {
		p.world.startCluster(1, 1)
	}
}

// performHosted is world.perform for the steps of a provider.
func (p *provider) performHosted(op operation, s step) bool {
	w := p.world
	w.outcome.steps = append(w.outcome.steps, s) // first, because a failure ends the goroutine
	if !op.run(w, s.args) {
		w.outcome.steps = w.outcome.steps[:len(w.outcome.steps)-1]
		return false
	}
	w.turn++
	p.check()
	return true
}

// current returns a customer who has not left.
func (p *provider) current(name string) *customer {
	if c := p.customer(name); c != nil && !c.left {
		return c
	}
	return nil
}

func (p *provider) customer(name string) *customer {
	return p.findCustomer(func(c *customer) bool { return c.name == name })
}

func (p *provider) ownerOf(domain string) *customer {
	return p.findCustomer(func(c *customer) bool { return c.domain == domain && !c.left })
}

func (p *provider) findCustomer(match func(*customer) bool) *customer {
	if i := slices.IndexFunc(p.customers, match); i >= 0 {
		return p.customers[i]
	}
	return nil
}

// account returns the current account with an address, and its customer.
func (p *provider) account(addr string) (admin.User, *customer) {
	if c := p.ownerOf(domainOf(addr)); c != nil && c.view.Accounts[addr].ID != 0 {
		return c.view.Accounts[addr], c
	}
	return admin.User{}, nil
}

// resolve turns CUSTOMER/LOCAL into the id:N of the last account with that local part, or "" if there
// has been none. It returns an address unchanged.
func (p *provider) resolve(arg string) (name, domain string) {
	owner, local, byID := strings.Cut(arg, "/")
	if !byID {
		return arg, domainOf(arg)
	}
	c := p.customer(owner)
	if c == nil || c.ids[local] == 0 {
		return "", ""
	}
	return idName(c.ids[local]), c.domain
}

// operate notes that the operator is about to change a customer's accounts.
func (p *provider) operate(c *customer) {
	p.changing = c
	c.earlier = view{}
	c.earlierWaiting = nil
}

// attempt runs a command line that may be rejected.
func (p *provider) attempt(args ...string) error {
	_, err := p.Command(p.t.Context(), append(args, "--data", p.front().Config.Node.Data)...)
	return err
}

// parsePlan parses ACCOUNTS ALIASES MEBIBYTES, and returns the flags that set this plan.
func parsePlan(args []string) (usage, []string) {
	accounts, _ := strconv.Atoi(args[0])
	aliases, _ := strconv.Atoi(args[1])
	total, _ := strconv.ParseInt(args[2], 10, 64)
	return usage{accounts: accounts, aliases: aliases, quota: total * mebibyte},
		[]string{"--max-accounts", args[0], "--max-aliases", args[1], "--total-quota", args[2] + "MiB"}
}

// signUp is "signup CUSTOMER DOMAIN ACCOUNTS ALIASES MEBIBYTES HOURLY". The domain is pending.
func (p *provider) signUp(args []string) bool {
	if p.customer(args[0]) != nil || p.ownerOf(args[1]) != nil {
		return false
	}
	c := &customer{name: args[0], domain: args[1], pending: true, targets: make(map[string]bool), ids: make(map[string]covey.AccountID)}
	plan, flags := parsePlan(args[2:])
	c.plan = plan
	c.hourly, _ = strconv.Atoi(args[5])
	p.covey(slices.Concat([]string{"domain", "add", c.domain, "--pending", "--default-quota", "1MiB", "--hourly-recipients", args[5]}, flags)...)
	key, err := dkimKey()
	p.must(err)
	call(p.world, ops.KeyImport, admin.KeyRequest{Domain: c.domain, Selector: "model", PEM: string(key)})
	c.token = call(p.world, ops.TokenCreate, admin.TokenRequest{Name: c.name + "-token", Role: admin.DomainAdmin, Domains: []string{c.domain}}).Secret
	p.customers = append(p.customers, c)
	p.operate(c)
	return true
}

// setPending is "pending CUSTOMER on|off".
func (p *provider) setPending(args []string) bool {
	c, on := p.current(args[0]), args[1] == "on"
	if c == nil || c.pending == on {
		return false
	}
	p.covey("domain", "set", c.domain, "--pending="+args[1])
	c.pending = on
	c.activated = true
	c.earlierWaiting = nil
	p.admitQueued()
	p.retryQueue()
	return true
}

// setPlan is "plan CUSTOMER ACCOUNTS ALIASES MEBIBYTES". Even a smaller plan changes no account or alias.
func (p *provider) setPlan(args []string) bool {
	c := p.current(args[0])
	if c == nil {
		return false
	}
	plan, flags := parsePlan(args[1:])
	c.plan = plan
	p.covey(append([]string{"domain", "set", c.domain}, flags...)...)
	return true
}

// suspend is "suspend CUSTOMER".
func (p *provider) suspend(args []string) bool {
	c := p.current(args[0])
	if c == nil || c.suspended {
		return false
	}
	waiting := p.queued(c, "waiting")
	p.covey("domain", "set", c.domain, "--suspended=on")
	p.operate(c)
	c.suspended = true
	c.earlier = c.view
	c.earlierWaiting = waiting
	return true
}

// liftSuspension is "lift CUSTOMER".
func (p *provider) liftSuspension(args []string) bool {
	c := p.current(args[0])
	if c == nil || !c.suspended {
		return false
	}
	p.covey("domain", "set", c.domain, "--suspended=off")
	p.syncDirectory()
	c.suspended = false
	if now := p.look(c).String(); c.earlier.Accounts != nil && now != c.earlier.String() {
		p.failf(suspensionLifts, "before the suspension, %s had\n%s\nand now it has\n%s", c.name, c.earlier, now)
	}
	p.retryQueue()
	var held []string
	err := poll(func() bool { // each shard's leader releases the mail after its next scan of the queue
		held = slices.DeleteFunc(p.queued(c, "held"), func(key string) bool { return !slices.Contains(c.earlierWaiting, key) })
		return len(held) == 0 || len(c.view.Holds) > 0
	})
	if err != nil {
		p.failf(suspensionLifts, "the queued messages %q are still held", held)
	}
	p.settleQueues()
	p.operate(c)
	return true
}

// impose is "impose ADDRESS hold|secure|release", by the operator.
func (p *provider) impose(args []string) bool {
	u, c := p.account(args[0])
	if c == nil || args[1] == "release" && !p.holds[u.ID] {
		return false
	}
	p.operate(c)
	p.holds[u.ID] = args[1] != "release"
	switch args[1] {
	case "secure":
		call(p.world, ops.UserSecure, admin.SecureRequest{Address: u.Address})
		p.loginOK[u.ID] = false
	default:
		p.covey("sending", args[1], u.Address)
	}
	return true
}

// freeze is "freeze CUSTOMER hold|release". The operator holds or releases the domain's queued mail.
func (p *provider) freeze(args []string) bool {
	c, hold := p.current(args[0]), args[1] == "hold"
	if c == nil {
		return false
	}
	keys := p.queued(c, "")
	if len(keys) == 0 {
		return false
	}
	p.operate(c)
	var ids []string
	for _, key := range keys {
		id, _, _ := strings.Cut(key, " ")
		ids = append(ids, id)
	}
	p.changeOutgoing(admin.OutgoingRequest{Deliveries: ids, Change: admin.OutgoingChange(args[1])})
	c.frozen = nil
	if hold {
		c.frozen = keys
	}
	for _, m := range p.mail {
		if m.author == c {
			m.frozen = hold
		}
	}
	return true
}

// terminate is "terminate CUSTOMER plain|force". It exports the domain and removes it.
func (p *provider) terminate(args []string) bool {
	c, force := p.current(args[0]), args[1] == "force"
	if c == nil {
		return false
	}
	p.checkExport(c)
	own, all := len(p.queued(c, "")), len(p.outgoing())
	command := []string{"domain", "remove", c.domain, "--with-accounts"}
	if force {
		command = append(command, "--force")
	}
	err := p.attempt(command...)
	switch {
	case err == nil && !force && own > 0:
		p.failf(nothingLost, "%s was removed with %d queued recipients", c.domain, own)
	case err != nil && (force || all == 0):
		p.t.Fatalf("remove %s: %v", c.domain, err)
	case err == nil:
		c.left = true
		p.excuse(c)
	}
	return true
}

func (p *provider) checkExport(c *customer) {
	dir := filepath.Join(p.dir, fmt.Sprint("export", p.turn))
	p.covey("export", c.domain, dir)
	p.must(filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		p.checkVisible(c, "the export", d.Name()+"\n"+string(text))
		return err
	}))
}

// save is "save BACKUP".
func (p *provider) save(args []string) bool {
	p.runs[args[0]] = p.runBackup()
	return true
}

// bringBack is "bring-back undelete|BACKUP ADDRESS|CUSTOMER/LOCAL". The operator neither names another
// address nor confirms anything, so the command must fail if the plan is full or the domain has changed hands.
func (p *provider) bringBack(args []string) bool {
	name, domain := p.resolve(args[1])
	run := p.runs[args[0]]
	if name == "" || run == "" && args[0] != "undelete" {
		return false
	}
	if c := p.ownerOf(domain); c != nil {
		p.operate(c)
	}
	command := []string{"undelete", name}
	if run != "" {
		command = slices.Concat([]string{"restore", "--at", run, "--account", name}, p.repository("--from"))
	}
	_ = p.attempt(command...) // the checks decide whether it should have failed
	return true
}

// rebuild is "rebuild". It replaces a single node with one from a new backup, which changes no domain.
func (p *provider) rebuild([]string) bool {
	if !p.restoreCluster(nil) {
		return false
	}
	for _, c := range p.customers {
		c.sent = 0 // the count is in the node's memory
		c.view.dropInvitations()
		c.earlier.dropInvitations()
	}
	clear(p.scanned)
	return true
}

// finish ends all that the operator has imposed, and checks that the mail which waited has been sent.
func (p *provider) finish() {
	p.perform(step{"mx", []string{"accepts"}})
	for _, c := range p.customers {
		p.perform(step{"lift", []string{c.name}})
		for _, addr := range c.view.addresses() {
			p.perform(step{"impose", []string{addr, "release"}})
		}
		p.perform(step{"freeze", []string{c.name, "release"}})
	}
	p.retryQueue()
	p.check()
	p.checkAllSent()
}
