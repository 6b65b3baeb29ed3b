package model

import (
	"fmt"
	"slices"
)

const hostedLength = 60 // drawn steps, without those that set up a customer

// hostedOperations returns the table of the steps of a provider.
func hostedOperations() []operation {
	type params = []param
	accounts, aliases, total := oneOf("2", "3", "4", "5"), oneOf("0", "1", "2", "3"), oneOf("2", "4", "8")
	return []operation{
		{"provider", 0, 0, hosted, params{nil, nil}, (*world).chooseCluster},
		{"signup", 0, 0, hosted, params{aNewCustomer, aFreeDomain, oneOf("3", "4"), oneOf("2", "3"), oneOf("4", "8"), oneOf("3", "50", "50")}, hostedStep((*provider).signUp)},
		{"pending", 5, 0, hosted, params{aCustomer, oneOf("on", "off", "off", "off")}, hostedStep((*provider).setPending)},
		{"plan", 3, 0, hosted, params{aCustomer, accounts, aliases, total}, hostedStep((*provider).setPlan)},
		{"suspend", 2, 0, hosted, params{aCustomer}, hostedStep((*provider).suspend)},
		{"lift", 8, 0, hosted, params{aCustomer}, hostedStep((*provider).liftSuspension)},
		{"impose", 4, 0, hosted, params{aHostedAccount, oneOf("hold", "hold", "secure", "release")}, hostedStep((*provider).impose)},
		{"freeze", 5, 0, hosted, params{aCustomer, oneOf("hold", "hold", "release")}, hostedStep((*provider).freeze)},
		{"terminate", 2, 0, hosted, params{aCustomer, oneOf("plain", "force")}, hostedStep((*provider).terminate)},
		{"save", 1, 0, hosted, params{oneOf("b1")}, hostedStep((*provider).save)},
		{"bring-back", 5, 0, hosted, params{oneOf("undelete", "b1"), anyAccount}, hostedStep((*provider).bringBack)},
		{"rebuild", 1, 0, hosted, nil, hostedStep((*provider).rebuild)},

		{"mx", 3, 0, hosted, params{oneOf("accepts", "defers", "defers")}, hostedStep((*provider).setMX)},
		{"write", 16, 0, hosted, params{aHostedAccount, aNewMessage, aCorrespondent}, hostedStep((*provider).write)},
		{"deliver", 7, 0, hosted, params{aNewMessage, aHostedAddress}, hostedStep((*provider).deliver)},

		{"admin", 45, 0, hosted, params{anAdmin, aRoute, aSubject, aSecondAddress}, hostedStep((*provider).adminStep)},
		{"rush", 1, 0, hosted, params{aCustomer}, hostedStep((*provider).rush)},
		{"survey", 3, 0, hosted, params{anAdmin, aSubject}, hostedStep((*provider).survey)},
		{"tour", 0, 0, hosted, params{aCustomer, aSubject, aSecondAddress, oneOf("any")}, hostedStep((*provider).tour)},
		{"routes", 0, 0, hosted, params{aCustomer}, hostedStep((*provider).checkRoutes)},
	}
}

// host generates the steps of a provider.
func (g *generator) host(w *world) {
	g.w = w
	cluster := []string{"1", "1"}
	if g.chance(10) {
		cluster = []string{"3", "3"}
	}
	w.perform(step{"provider", cluster})
	var deck []string
	for _, op := range hostedOperations() {
		deck = append(deck, slices.Repeat([]string{op.name}, op.weight)...)
	}
	g.welcome()
	for done := 0; done < hostedLength; {
		if g.chance(30) {
			g.welcome()
		}
		if g.draw(pick(g, deck)) {
			done++
		}
	}
	for _, c := range w.provider.customers {
		w.perform(step{"survey", []string{c.name, "info@" + c.domain}})
	}
	g.draw("tour")
}

// welcome signs up a customer for a free domain, with two accounts that have mail.
func (g *generator) welcome() {
	if !g.draw("signup") {
		return
	}
	c := g.w.provider.customer(g.args[0])
	for _, local := range []string{"info", c.name + "-ann"} {
		addr := local + "@" + c.domain
		g.w.perform(step{"admin", []string{c.name, "create_account", addr, addr}})
		g.w.perform(step{"deliver", []string{aNewMessage(g), addr}})
	}
	if g.chance(70) {
		g.w.perform(step{"pending", []string{c.name, "off"}})
	}
}

func aNewCustomer(g *generator) string { return fmt.Sprint("cust", len(g.w.provider.customers)+1) }

func aHostedDomain(g *generator) string { return pick(g, []string{firstDomain, secondDomain}) }

func aFreeDomain(g *generator) string {
	return pick(g, slices.DeleteFunc([]string{firstDomain, secondDomain}, func(d string) bool { return g.w.provider.ownerOf(d) != nil }))
}

func aCustomer(g *generator) string {
	if c := g.w.provider.ownerOf(aHostedDomain(g)); c != nil {
		return c.name
	}
	return ""
}

// anAdmin may draw a customer who has left.
func anAdmin(g *generator) string {
	if g.chance(10) {
		return pick(g, g.w.provider.customers).name
	}
	return aCustomer(g)
}

// aRoute prefers the requests that a plan or a hold must stop.
func aRoute(g *generator) string {
	if g.chance(55) {
		return pick(g, []string{
			"create_account", "create_account", "create_account/large", "create_alias", "create_alias/catch-all", "import_accounts",
			"import_accounts/invite", "create_invitation", "rename_account", "rename_account/to", "update_account/large",
			"update_account/forward", "update_account/forward", "change_accounts/quota", "delete_account", "delete_account", "undelete",
			"undelete", "undelete/into", "release_account", "remove_held_mail", "release_queue", "release_queued_message",
		})
	}
	return pick(g, adminRoutes()).name
}

func aHostedAccount(g *generator) string {
	c := g.w.provider.customer(aCustomer(g))
	if c == nil {
		return ""
	}
	return pick(g, c.view.addresses())
}

func (g *generator) addressOf(c *customer) string {
	return pick(g, []string{"info", "info", "sales", c.name + "-ann", c.name + "-ann", c.name + "-bob", c.name + "-renamed"}) + "@" + c.domain
}

func aHostedAddress(g *generator) string {
	c := g.w.provider.customer(aCustomer(g))
	if c == nil {
		return ""
	}
	return g.addressOf(c)
}

func aPublicAddress(g *generator) string {
	return pick(g, []string{"info", "info", "sales"}) + "@" + aHostedDomain(g)
}

// anyAccount draws an account of any customer, past or present.
func anyAccount(g *generator) string {
	c := pick(g, g.w.provider.customers)
	if g.chance(25) {
		return aPublicAddress(g)
	}
	return c.name + "/" + pick(g, []string{"info", c.name + "-ann"})
}

// aSubject draws what the step's customer acts on, which is mostly its own.
func aSubject(g *generator) string {
	c := g.w.provider.customer(g.args[0])
	if c == nil || g.chance(25) {
		return anyAccount(g)
	}
	return g.addressOf(c)
}

func aSecondAddress(g *generator) string {
	c := g.w.provider.customer(g.args[0])
	switch {
	case c == nil, g.chance(25):
		return aPublicAddress(g)
	case g.chance(30):
		return c.name + "-home@" + remoteDomain
	}
	return g.addressOf(c)
}

func aCorrespondent(g *generator) string {
	_, c := g.w.provider.account(g.args[0])
	if c == nil || g.chance(55) {
		return aPublicAddress(g)
	}
	return c.name + "-friend@" + remoteDomain
}
