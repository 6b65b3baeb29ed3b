package console

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func domainURL(name string) string { return link("/domains/show", "name", name) }

func (v *request) showDomains() error {
	query := v.s.cfg.Control.DomainName(v.searchPrefix())
	found, err := call(v, ops.DomainSearch, ops.DomainQuery{Contains: query, After: v.cursor(), Limit: pageSize})
	if err != nil {
		return err
	}
	targets, total, err := domainMenu(v)
	if err != nil {
		return err
	}
	page := struct {
		listPage[admin.Domain]
		Searchable bool
		Targets    []admin.Domain // the domains that a new one can be an alias for
		TypeTarget bool           // there are too many for a menu

		OptionsForm optionsForm // of a new domain
	}{Searchable: total > pageSize/5, Targets: targets, TypeTarget: total > maxDomainOptions}
	page.Rows = found.Domains
	page.OptionsForm = optionsHandler{v}.domainForm(admin.Domain{})
	next := ""
	if found.More {
		next = page.Rows[pageSize-1].Name
	}
	page.pager = v.pager("/domains", next)
	return v.show("domains", "Domains", page)
}

func (v *request) addDomain() error {
	name, err := covey.ParseDomain(strings.TrimSuffix(v.field("name"), "."))
	if err != nil {
		return err
	}
	if err := (optionsHandler{v}).addDomain(name); err != nil {
		return err
	}
	added := " was added"
	if target := v.field("alias_of"); target != "" {
		if _, err := call(v, ops.AliasAdd, admin.Alias{Address: "@" + name, Targets: []string{"@" + target}}); err != nil {
			if _, undoErr := call(v, ops.DomainRemove, admin.Name{Name: name}); undoErr != nil {
				return v.done(domainURL(name), name+" was added, but not as an alias: "+v.explain(err).Text)
			}
			return err
		}
		added += " as an alias of " + target
	}
	if v.checked("colleagues") {
		if _, err := call(v, ops.DomainColleagues, admin.ColleaguesRequest{Domain: name, Colleagues: true}); err != nil {
			return v.done(domainURL(name), name+added+", but its users are not colleagues: "+v.explain(err).Text)
		}
	}
	v.awaitKey(name)
	return v.done(domainURL(name), name+added+". Publish the DNS records below to receive its mail.")
}

// awaitKey gives the cluster time to generate a new domain's DKIM key, so that the first list of DNS
// records is complete. If that takes longer, the list has a note.
func (v *request) awaitKey(domain string) {
	ctx, cancel := context.WithTimeout(v.ctx, 5*time.Second)
	defer cancel()
	for ctx.Err() == nil {
		if keys, err := call(v, ops.KeyList, admin.Name{Name: domain}); err != nil || len(keys) > 0 {
			return
		}
		ctxtime.Sleep(ctx, 50*time.Millisecond)
	}
}

// findDomain returns the domain that the request names.
func (v *request) findDomain(q ops.DomainQuery) (admin.Domain, error) {
	q.Only, q.Limit = []string{v.field("name")}, 1
	found, err := call(v, ops.DomainSearch, q)
	if err != nil {
		return admin.Domain{}, err
	}
	if len(found.Domains) == 0 {
		return admin.Domain{}, covey.Errorf(covey.NotFound, "unknown domain %.255s", v.field("name"))
	}
	return found.Domains[0], nil
}

// dnsTimeout limits the lookups for one page. Records that were not checked in time are shown as such.
const dnsTimeout = 10 * time.Second

type domainPage struct {
	admin.Domain
	Required, Optional []dnsRecord
	Notes              []string
	Wrong, Unknown     int // counts of required records
	Keys               []admin.Key
	Certificates       []admin.Certificate
	Languages          []*i18n.Language
	OptionsForm        optionsForm
	Hosting            hostingSection
}

// A dnsRecord is a record to publish, with the result of checking it.
type dnsRecord struct {
	admin.DNSRecord
	Value       string // to paste into the form of a DNS provider
	State, Tone string
	Advice      string // how to fix it
}

func (v *request) showDomain() (err error) {
	page := domainPage{Languages: i18n.All()}
	if page.Domain, err = v.findDomain(ops.DomainQuery{Usage: v.field("usage") != "", HostedUsage: true}); err != nil {
		return err
	}
	page.OptionsForm = optionsHandler{v}.domainForm(page.Domain)
	page.Hosting = cutHosting(&page.OptionsForm)
	ctx, cancel := context.WithTimeout(v.ctx, dnsTimeout)
	defer cancel()
	dns, err := control.Run(ctx, v.s.cfg.Control, ops.DomainDNS, admin.DNSRequest{Domain: page.Name, Check: true})
	if err != nil {
		return err
	}
	page.Required, page.Optional, page.Notes = describeRecords(dns.Records), describeRecords(dns.Optional), dns.Notes
	if dns.Activation != nil {
		page.Notes = append([]string{dns.Activation.Message}, page.Notes...)
	}
	for _, r := range dns.Records {
		if r.Unknown {
			page.Unknown++
		} else if r.ToDo != "" {
			page.Wrong++
		}
	}
	if page.Keys, err = callIfAllowed(v, ops.KeyList, admin.Name{Name: page.Name}); err != nil {
		return err
	}
	status, err := callIfAllowed(v, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	for i, c := range status.Certificates {
		_, parent, _ := strings.Cut(c.Name, ".")
		ofDomain := parent == page.Name || c.Name == page.Name || c.Domain == page.Name
		if i == 0 || ofDomain { // the first is the node's own
			page.Certificates = append(page.Certificates, c)
		}
	}
	return v.show("domain", page.Name, page)
}

func describeRecords(records []admin.DNSRecord) (list []dnsRecord) {
	for i, r := range records {
		row := dnsRecord{DNSRecord: r, Value: r.Data, State: "Correct", Tone: "good", Advice: sentence(r.ToDo)}
		if r.Type == "TXT" { // providers add the quotes and split long values themselves
			row.Value = strings.ReplaceAll(strings.Trim(r.Data, `"`), `" "`, "")
		}
		if i > 0 && records[i-1].ToDo == r.ToDo { // each node has an MX record
			row.Advice = ""
		}
		switch {
		case r.Unknown:
			row.State, row.Tone = "Unchecked", ""
		case r.ToDo == "":
		case len(r.Found) == 0:
			row.State, row.Tone = "Missing", "warning"
		default:
			row.State, row.Tone = "Incorrect", "error"
		}
		list = append(list, row)
	}
	return list
}

func (v *request) removeDomain() error {
	d, err := v.findDomain(ops.DomainQuery{})
	if err != nil {
		return err
	}
	if d.Accounts+d.Aliases > 0 {
		return invalid(d.Name + " still has " + plural(d.Accounts, "account") + " and " + plural(d.Aliases, "alias") + ". Remove them first.")
	}
	if !v.confirmed() {
		return v.confirm(confirmation{Title: "Remove " + d.Name + "?", Button: "Remove domain", Cancel: domainURL(d.Name), Effects: []string{
			"Mail for this domain will be rejected.",
			"Its DKIM keys will be deleted. If you add the domain again, you must publish a new key.",
		}})
	}
	if _, err := call(v, ops.DomainRemove, admin.Name{Name: d.Name}); err != nil {
		return err
	}
	return v.done("/domains", d.Name+" was removed.")
}

func (v *request) requireDomainTwoFactor() error {
	name, require := v.field("name"), v.checked("require")
	if require && !v.confirmed() {
		return v.confirm(confirmation{Title: "Require two-factor authentication in " + name + "?", Button: "Require it", Cancel: domainURL(name), Effects: []string{
			"Users who have not set it up must do so the next time they use webmail.",
			"Mail clients that log in with an account's main password will stop working until they are given an app password.",
		}})
	}
	if _, err := call(v, ops.DomainRequire, admin.RequireRequest{Domain: name, TwoFactor: require}); err != nil {
		return err
	}
	if require {
		return v.done(domainURL(name), "Two-factor authentication is now required.")
	}
	return v.done(domainURL(name), "Two-factor authentication is now optional.")
}

func setDomainColleagues(v *request) error {
	name := v.field("name")
	if _, err := call(v, ops.DomainColleagues, admin.ColleaguesRequest{Domain: name, Colleagues: v.checked("colleagues")}); err != nil {
		return err
	}
	return v.done(domainURL(name), "The setting was saved.")
}

func setDomainLanguage(v *request) error {
	name := v.field("name")
	if _, err := call(v, ops.DomainLanguage, admin.LanguageRequest{Domain: name, Language: v.field("language")}); err != nil {
		return err
	}
	return v.done(domainURL(name), "The language was saved.")
}

func (v *request) rotateKey() error {
	key, err := call(v, ops.KeyRotate, admin.Name{Name: v.field("name")})
	if err != nil {
		return err
	}
	return v.done(domainURL(v.field("name")), "Key "+key.Selector+" was created. Publish its DKIM record.")
}

func (v *request) removeKey() error {
	name, selector := v.field("name"), v.field("selector")
	if !v.confirmed() {
		keys, err := call(v, ops.KeyList, admin.Name{Name: name})
		if err != nil {
			return err
		}
		return v.confirm(confirmation{Title: "Delete DKIM key " + selector + " of " + name + "?", Button: "Delete key", Cancel: domainURL(name), Effects: keyRemovalEffects(keys, selector)})
	}
	if _, err := call(v, ops.KeyRemove, admin.KeyRequest{Domain: name, Selector: selector}); err != nil {
		return err
	}
	return v.done(domainURL(name), "Key "+selector+" was deleted.")
}

func keyRemovalEffects(keys []admin.Key, selector string) []string {
	const lost, keepRecord = "The private key cannot be recovered.", "Leave its DNS record in place for a week, so that mail in transit can still be verified."
	if slices.ContainsFunc(keys, func(k admin.Key) bool { return k.Selector == selector && k.State == admin.KeySigns }) {
		return []string{lost, "This is the active key. Mail may fail DKIM checks until the record of its successor is published.", keepRecord}
	}
	if slices.ContainsFunc(keys, func(k admin.Key) bool { return k.Selector == selector && k.State == admin.KeyWaits }) {
		return []string{lost, "This key has not signed any mail yet, so you can remove its DNS record."}
	}
	return []string{lost, "This key is not used to sign new mail.", keepRecord}
}
