package model

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// A response is what the HTTP API has returned to a customer's admin.
type response struct {
	status int
	text   string // the header and the body
	body   []byte
}

func (r response) ok() bool { return r.status/100 == 2 }

// fetch makes a request, given as METHOD PATH [BODY], with a customer's token. It is safe for concurrent use.
func (p *provider) fetch(c *customer, request string) (response, error) {
	method, rest, _ := strings.Cut(request, " ")
	path, body, _ := strings.Cut(rest, " ")
	url := "http://" + p.front().Config.Listen.Console[0] + "/api/v1" + path
	req, err := http.NewRequestWithContext(p.t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	req.Header.Set("Authorization", "Bearer "+c.token)
	req.Header.Set("Content-Type", "application/json")
	req.Close = true
	resp, err := (&http.Transport{}).RoundTrip(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if resp.StatusCode >= http.StatusInternalServerError {
		err = fmt.Errorf("%s: %s: %s", request, resp.Status, data)
	}
	return response{resp.StatusCode, fmt.Sprint(resp.Header, string(data)), data}, err
}

// adminStep is "admin CUSTOMER ROUTE SUBJECT ADDRESS". The subject is an address or CUSTOMER/LOCAL.
// The customer may have left, and either argument may be another customer's.
func (p *provider) adminStep(args []string) bool {
	r, known := findRoute(args[1])
	c := p.customer(args[0])
	if !known || c == nil {
		return false
	}
	_, applied := p.request(c, r, args[2], args[3])
	return applied
}

func (p *provider) request(c *customer, r adminRoute, subject, second string) (response, bool) {
	name, domain := p.resolve(subject)
	// A response may repeat its request, so only id:N can name another customer's marked account.
	marks := customerMark.FindAllStringSubmatch(name+second, -1)
	if name == "" || slices.ContainsFunc(marks, func(m []string) bool { return m[1] != c.name }) || p.failedLogins >= maxFailedLogins && c.left {
		return response{}, false
	}
	queued := "none"
	if strings.Contains(r.request, "$Q") {
		for _, m := range p.changeOutgoing(admin.OutgoingRequest{Domains: []string{domain}}) {
			queued = m.Delivery
		}
	}
	request := strings.NewReplacer("$A", name, "$B", second, "$C", c.name, "$D", domain, "$Q", queued, "$H", cheapHash(c.password())).Replace(r.request)
	resp, err := p.fetch(c, request)
	p.must(err)
	p.checkVisible(c, "the response to "+request, resp.text)
	switch {
	case resp.status == http.StatusUnauthorized:
		p.failedLogins++
	case resp.ok() && c.suspended && !c.left:
		p.failf(imposedStays, "%s succeeded while %s was suspended", request, c.name)
	}
	if c.left || c.suspended {
		return resp, true
	}
	if !resp.ok() && domain == c.domain && p.mustSucceed(c, r, name, second) {
		p.failf(validWorks, "%s failed, with %+v of the plan %+v: %s", request, c.view.usage(), c.plan, resp.body)
	}
	p.changing = c
	if resp.ok() && !r.reads() {
		p.noteSuccess(c, r, name, second)
	}
	return resp, true
}

// mustSucceed reports whether a request in a customer's own domain is valid and within its plan.
func (p *provider) mustSucceed(c *customer, r adminRoute, name, second string) bool {
	u, isAccount := c.view.Accounts[name]
	_, isAlias := c.view.Aliases[name]
	free := !isAccount && !isAlias && !strings.HasPrefix(name, "id:")
	before := c.view.usage()
	after := before
	switch r.name {
	case "create_account":
		after.accounts++
		after.quota += mebibyte
	case "create_alias":
		after.aliases++
		free = free && c.view.Accounts[second].ID != 0
	case "delete_alias":
		return isAlias && len(c.targets) == 0
	case "hold_account":
		return isAccount && !p.holds[u.ID]
	default:
		return r.has(shrinks) && isAccount && !p.holds[u.ID]
	}
	return free && c.plan.allows(before, after)
}

func (p *provider) noteSuccess(c *customer, r adminRoute, name, second string) {
	if r.has(directs) && domainOf(second) != c.domain {
		c.targets[domainOf(second)] = true
	}
	if r.name == "update_alias" {
		c.targets[remoteDomain] = true
	}
	if r.has(stopsMail) {
		p.excuse(c)
	}
	if r.has(setsPassword | locksOut) {
		p.syncDirectory()
		if found, err := callNode(p.world, p.front(), ops.FindAccount, admin.Name{Name: name}); err == nil && found.Current != nil {
			p.loginOK[found.Current.ID] = r.has(setsPassword)
		}
	}
	if r.name == "leave/copy" {
		p.awaitCopies(c)
	}
}

// tour is "tour CUSTOMER SUBJECT ADDRESS any|succeeds". The admin makes every request in turn. With
// succeeds, they must work, which shows that the table has no request that is merely malformed.
func (p *provider) tour(args []string) bool {
	c := p.current(args[0])
	if c == nil {
		return false
	}
	var failures []string
	for _, r := range adminRoutes() {
		subject := args[1]
		if _, domain := p.resolve(subject); r.onAlias() {
			subject = "sales@" + domain
		}
		resp, applied := p.request(c, r, subject, args[2])
		if !applied {
			return false
		}
		if args[3] == "succeeds" && resp.ok() == r.has(denied) {
			failures = append(failures, fmt.Sprintf("%s: %d %s", r.name, resp.status, resp.body))
		}
		if !r.reads() && resp.ok() { // the check after the tour covers the others
			p.check()
		}
	}
	if len(failures) > 0 {
		p.failf(validWorks, "unexpected responses:\n%s", strings.Join(failures, "\n"))
	}
	return true
}

// rush is "rush CUSTOMER". The admin creates accounts and aliases concurrently, and gets exactly as many
// as the plan has left.
func (p *provider) rush(args []string) bool {
	const each = 4
	c := p.current(args[0])
	if c == nil || c.suspended {
		return false
	}
	var wg sync.WaitGroup
	errs := make([]error, 2*each)
	for i := range each {
		addr := fmt.Sprintf("%s-%d.%d@%s", c.name, p.turn, i, c.domain)
		wg.Go(func() { _, errs[i] = p.fetch(c, `POST /accounts {"address":"a.`+addr+`","no_password":true}`) })
		wg.Go(func() {
			_, errs[each+i] = p.fetch(c, `POST /aliases {"address":"l.`+addr+`","targets":["`+c.name+`-home@far.test"]}`)
		})
	}
	wg.Wait()
	for _, err := range errs {
		p.must(err)
	}
	p.syncDirectory()
	p.changing = c
	c.targets[remoteDomain] = true
	want := c.view.usage()
	accounts := max(0, min(each, c.plan.accounts-want.accounts, int((c.plan.quota-want.quota)/mebibyte)))
	want.accounts += accounts
	want.quota += int64(accounts) * mebibyte
	want.aliases += max(0, min(each, c.plan.aliases-want.aliases))
	if got := p.look(c).usage(); got != want {
		p.failf(withinPlan, "after concurrent requests, %s has %+v, want %+v", c.name, got, want)
	}
	return true
}

var pathParameter = regexp.MustCompile(`\{\w+\}`)

// checkRoutes is "routes CUSTOMER". Each route in the API's description must be in the table, be listed
// as unused, or be closed to the customer's role.
func (p *provider) checkRoutes(args []string) bool {
	c := p.current(args[0])
	if c == nil || c.suspended {
		return false
	}
	resp, err := p.fetch(c, "GET /openapi.json")
	p.must(err)
	var document struct {
		Paths map[string]map[string]struct{ OperationID string }
	}
	p.must(json.Unmarshal(resp.body, &document))
	known := unusedRoutes()
	for _, r := range adminRoutes() {
		id, _, _ := strings.Cut(r.name, "/")
		known[id] = "called"
	}
	var missing []string
	for path, methods := range document.Paths {
		for method, route := range methods {
			if known[route.OperationID] != "" {
				delete(known, route.OperationID)
				continue
			}
			resp, err := p.fetch(c, strings.ToUpper(method)+" "+pathParameter.ReplaceAllString(strings.TrimPrefix(path, "/api/v1"), "x"))
			p.must(err)
			if resp.status != http.StatusForbidden || !strings.Contains(resp.text, "Your role does not allow this") {
				missing = append(missing, route.OperationID)
			}
		}
	}
	if len(missing)+len(known) > 0 {
		p.failf(validWorks, "add these routes to adminRoutes or unusedRoutes: %v; remove these, which the API lacks: %v", missing, known)
	}
	return true
}

// survey is "survey CUSTOMER SUBJECT". The admin makes every request that changes nothing.
func (p *provider) survey(args []string) (applied bool) {
	c := p.customer(args[0])
	for _, r := range adminRoutes() {
		if c != nil && r.reads() {
			_, ok := p.request(c, r, args[1], args[1])
			applied = applied || ok
		}
	}
	return applied
}
