package api

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

func (s *Server) addDomains() {
	handle(s, route{pattern: "GET /domains", id: "list_domains", summary: "List domains", needs: admin.DomainList}, s.listDomains)
	handle(s, route{pattern: "POST /domains", id: "create_domain", summary: "Add a domain", needs: admin.DomainAdd, status: http.StatusCreated}, s.createDomain)
	handle(s, route{pattern: "GET /domains/{domain}", id: "get_domain", summary: "Show a domain", needs: admin.DomainList}, s.getDomain)
	handle(s, route{pattern: "PATCH /domains/{domain}", id: "update_domain", summary: "Change a domain", needs: admin.DomainLanguage}, s.updateDomain)
	handle(s, route{pattern: "DELETE /domains/{domain}", id: "delete_domain", summary: "Remove a domain, optionally with its accounts and aliases", needs: admin.DomainRemove, long: true}, s.deleteDomain)
	handle(s, route{pattern: "GET /domains/{domain}/dns", id: "list_dns_records", summary: "List the DNS records that a domain needs", needs: admin.DomainDNS}, s.listRecords)
	handle(s, route{pattern: "GET /domains/{domain}/keys", id: "list_keys", summary: "List DKIM keys, newest first", needs: admin.KeyList}, s.listKeys)
	handle(s, route{pattern: "POST /domains/{domain}/keys", id: "create_key", summary: "Generate or import a DKIM key", needs: admin.KeyRotate, status: http.StatusCreated}, s.createKey)
	handle(s, route{pattern: "DELETE /domains/{domain}/keys/{selector}", id: "delete_key", summary: "Remove a DKIM key", needs: admin.KeyRemove}, s.deleteKey)
}

type domain struct {
	Name             string `json:"name"`
	Accounts         int    `json:"accounts"`
	Aliases          int    `json:"aliases"`
	AliasOf          string `json:"alias_of,omitempty" doc:"For a domain alias, the domain that it stands for."`
	RequireTwoFactor bool   `json:"require_two_factor"`
	Language         string `json:"language" doc:"The language of notices to users who have not chosen one."`
	Colleagues       bool   `json:"colleagues" doc:"Whether its users see each other's addresses and busy times, and have each other's invitations filed at once."`

	Usage *domainUsage `json:"usage,omitempty" doc:"See the usage parameter."`

	Inherited map[string]inheritedOption `json:"inherited,omitempty" doc:"The values that apply instead of the options that it has not set itself."`
	options   admin.Options
}

type domainUsage struct {
	UsedBytes         int64 `json:"used_bytes" doc:"The size of the mail of its accounts, as their quotas count it."`
	Accounts          int64 `json:"accounts" doc:"What max_accounts limits. With a plan, this and the next three fields include the domain's domain aliases."`
	Aliases           int64 `json:"aliases" doc:"What max_aliases limits."`
	AssignedBytes     int64 `json:"assigned_bytes" doc:"The sum of the accounts' quotas, which total_quota_bytes limits."`
	UnlimitedAccounts int64 `json:"unlimited_accounts" doc:"The accounts that have no quota, and add nothing to assigned_bytes."`
	Incomplete        bool  `json:"incomplete" doc:"A shard was unreachable, so used_bytes may be too low. Repeat the request later."`
}

func domainOf(d admin.Domain) domain {
	return domain{
		Name: d.Name, Accounts: d.Accounts, Aliases: d.Aliases, AliasOf: d.AliasOf, RequireTwoFactor: d.RequireTwoFactor, Language: cmp.Or(d.Language, "en"), Colleagues: d.Colleagues,
		Inherited: inheritedOptions(settings.DomainOptions(), d.Options.All()), options: d.Options.All(),
		Usage: (*domainUsage)(d.Usage),
	}
}

type listDomainsInput struct {
	Usage bool `query:"usage" doc:"Also measure each domain's storage. The page is incomplete if the usage of one of its domains is."`
	Paging
}

func (s *Server) listDomains(ctx context.Context, in *listDomainsInput) (*response[page[domain]], error) {
	pos, err := in.position()
	if err != nil {
		return nil, err
	}
	// The extra domain shows whether there is another page.
	found, err := call(ctx, s, ops.DomainSearch, ops.DomainQuery{After: pos.Key, Limit: in.Limit + 1, Usage: in.Usage})
	if err != nil {
		return nil, err
	}
	result, err := pageOf(convert(found.Domains, domainOf), in.Paging, func(d domain) string { return d.Name })
	if err == nil && in.Usage {
		result.Body.Incomplete = slices.ContainsFunc(result.Body.Items, func(d domain) bool { return d.Usage.Incomplete })
	}
	return result, err
}

type getDomainInput struct {
	Domain string `path:"domain"`
	Usage  string `query:"usage" enum:"true,false" doc:"Measure the domain's storage, which reads all its accounts. By default, only if it has a plan, or is pending or suspended."`
}

func (s *Server) lookUpDomain(ctx context.Context, name string, usage bool) (admin.Domain, error) {
	name = s.cfg.Control.DomainName(name)
	found, err := call(ctx, s, ops.DomainSearch, ops.DomainQuery{Only: []string{name}, Limit: 1, Usage: usage})
	if err != nil {
		return admin.Domain{}, err
	}
	if len(found.Domains) > 0 {
		return found.Domains[0], nil
	}
	if control.CallerOf(ctx).Role == admin.DomainAdmin {
		return admin.Domain{}, fail(covey.Denied, "you can manage only your own domains")
	}
	return admin.Domain{}, covey.Errorf(covey.NotFound, "unknown domain %.300q", name)
}

func (s *Server) findDomain(ctx context.Context, name string) (domain, error) {
	d, err := s.lookUpDomain(ctx, name, false)
	return domainOf(d), err
}

func (s *Server) getDomain(ctx context.Context, in *getDomainInput) (*response[domain], error) {
	d, err := s.lookUpDomain(ctx, in.Domain, in.Usage == "true")
	if err == nil && in.Usage == "" && (settings.DomainSummary{Domain: d}).Hosted() {
		d, err = s.lookUpDomain(ctx, in.Domain, true)
	}
	return respond(domainOf(d), err)
}

type newDomain struct {
	Name       string `json:"name"`
	AliasOf    string `json:"alias_of,omitempty" doc:"Makes every address in this existing domain also work in the new one."`
	Colleagues bool   `json:"colleagues,omitempty"`

	all settings.Values // every field of the body, including the options
}

// TransformSchema implements huma.SchemaTransformer.
func (newDomain) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	return withOptionChanges(s, settings.DomainOptions())
}

// UnmarshalJSON implements json.Unmarshaler.
func (d *newDomain) UnmarshalJSON(b []byte) error {
	type fields newDomain
	return cmp.Or(json.Unmarshal(b, (*fields)(d)), json.Unmarshal(b, &d.all))
}

func (s *Server) createDomain(ctx context.Context, in *struct{ Body newDomain }) (*created[domain], error) {
	var err error
	if texts := optionTexts(settings.DomainOptions(), in.Body.all); len(texts) > 0 {
		_, err = call(ctx, s, ops.DomainAddWithOptions, admin.DomainRequest{Domain: in.Body.Name, Options: texts})
	} else {
		_, err = call(ctx, s, ops.DomainAdd, admin.Name{Name: in.Body.Name})
	}
	if err != nil {
		return nil, err
	}
	d, err := s.findDomain(ctx, in.Body.Name)
	if err != nil {
		return nil, err
	}
	if in.Body.Colleagues {
		if _, err := call(ctx, s, ops.DomainColleagues, admin.ColleaguesRequest{Domain: d.Name, Colleagues: true}); err != nil {
			_, _ = call(ctx, s, ops.DomainRemove, admin.Name{Name: d.Name}) // so that the request can be repeated
			return nil, err
		}
		d.Colleagues = true
	}
	if target := in.Body.AliasOf; target != "" {
		if _, err := call(ctx, s, ops.AliasAdd, admin.Alias{Address: "@" + d.Name, Targets: []string{"@" + target}}); err != nil {
			_, undoErr := call(ctx, s, ops.DomainRemove, admin.Name{Name: d.Name})
			return nil, cmp.Or(undoErr, err)
		}
		d.AliasOf, d.Aliases = s.cfg.Control.DomainName(target), 1
	}
	return &created[domain]{location("/domains", d.Name), d}, nil
}

type domainChange struct {
	RequireTwoFactor *bool   `json:"require_two_factor,omitempty" doc:"Only operators can change it."`
	Language         *string `json:"language,omitempty" doc:"A tag such as de. The default is en."`
	Colleagues       *bool   `json:"colleagues,omitempty"`

	all settings.Values // every field of the body, including the options
}

// TransformSchema implements huma.SchemaTransformer.
func (domainChange) TransformSchema(_ huma.Registry, s *huma.Schema) *huma.Schema {
	return withOptionChanges(s, settings.DomainOptions())
}

// UnmarshalJSON implements json.Unmarshaler.
func (c *domainChange) UnmarshalJSON(b []byte) error {
	type fields domainChange
	return cmp.Or(json.Unmarshal(b, (*fields)(c)), json.Unmarshal(b, &c.all))
}

type updateDomainInput struct {
	Domain string `path:"domain"`
	Body   domainChange
}

// updateDomain changes nothing if a field is rejected. It sends the newest settings first, because a
// cluster that accepts those during an upgrade also accepts the older ones.
func (s *Server) updateDomain(ctx context.Context, in *updateDomainInput) (*response[domain], error) {
	tag := in.Body.Language
	if tag != nil {
		if _, err := i18n.Parse(*tag); err != nil {
			return nil, err
		}
	}
	if in.Body.RequireTwoFactor != nil && !s.cfg.Control.May(control.CallerOf(ctx), admin.DomainRequire) {
		return nil, fail(covey.Denied, "your role does not allow this")
	}
	if texts := optionTexts(settings.DomainOptions(), in.Body.all); len(texts) > 0 {
		if _, err := call(ctx, s, ops.DomainSet, admin.DomainRequest{Domain: in.Domain, Options: texts}); err != nil {
			return nil, err
		}
	}
	if on := in.Body.Colleagues; on != nil {
		if _, err := call(ctx, s, ops.DomainColleagues, admin.ColleaguesRequest{Domain: in.Domain, Colleagues: *on}); err != nil {
			return nil, err
		}
	}
	if tag != nil {
		if _, err := call(ctx, s, ops.DomainLanguage, admin.LanguageRequest{Domain: in.Domain, Language: *tag}); err != nil {
			return nil, err
		}
	}
	if on := in.Body.RequireTwoFactor; on != nil {
		if _, err := call(ctx, s, ops.DomainRequire, admin.RequireRequest{Domain: in.Domain, TwoFactor: *on}); err != nil {
			return nil, err
		}
	}
	return respond(s.findDomain(ctx, in.Domain))
}

type dnsRecord struct {
	Purpose  string   `json:"purpose" doc:"Such as MX, SPF, DKIM or DMARC."`
	Name     string   `json:"name"`
	Type     string   `json:"type"`
	Data     string   `json:"data" doc:"In zone file syntax."`
	Required bool     `json:"required" doc:"False if mail works without the record."`
	Status   string   `json:"status" enum:"unchecked,ok,wrong,unknown" doc:"Whether the published record is adequate; unknown if it could not be checked, and then advice says why."`
	Found    []string `json:"found,omitempty" doc:"What DNS returns."`
	Advice   string   `json:"advice,omitempty" doc:"How to fix the record."`
}

func recordOf(r admin.DNSRecord) dnsRecord {
	status := "wrong"
	switch {
	case r.OK == nil:
		status = "unchecked"
	case r.Unknown:
		status = "unknown"
	case *r.OK:
		status = "ok"
	}
	return dnsRecord{Purpose: r.Purpose, Name: r.Name, Type: r.Type, Data: r.Data, Status: status, Found: r.Found, Advice: r.ToDo}
}

type listRecordsInput struct {
	Domain string `path:"domain"`
	Check  bool   `query:"check" doc:"Compare the records with what DNS returns."`
	Paging
}

// A pageDnsRecord is a page with one more field. Its spelling keeps the name of its schema.
type pageDnsRecord struct {
	Items      []dnsRecord       `json:"items" nullable:"false"`
	NextCursor string            `json:"next_cursor,omitempty" doc:"Requests the next page. Only the last page has none; others can be short or empty."`
	Incomplete bool              `json:"incomplete,omitempty" doc:"Items may be missing, for example because a node did not respond."`
	Notes      []string          `json:"notes,omitempty" doc:"Advice for the administrator."`
	Activation *admin.Activation `json:"activation,omitempty" doc:"With check, for a pending domain. An operator can activate it once ready is true."`
}

func (s *Server) listRecords(ctx context.Context, in *listRecordsInput) (*response[pageDnsRecord], error) {
	a, err := call(ctx, s, ops.DomainDNS, admin.DNSRequest{Domain: in.Domain, Check: in.Check})
	if err != nil {
		return nil, err
	}
	list := convert(append(a.Records, a.Optional...), recordOf)
	for i := range a.Records {
		list[i].Required = true
	}
	result, err := pageOf(list, in.Paging, func(r dnsRecord) string { return r.Name + " " + r.Type + " " + r.Purpose })
	if err != nil {
		return nil, err
	}
	return respond(pageDnsRecord{Items: result.Body.Items, NextCursor: result.Body.NextCursor, Notes: a.Notes, Activation: a.Activation}, nil)
}

type dkimKey struct {
	Selector   string    `json:"selector"`
	State      string    `json:"state" enum:"active,pending,retired,unreadable" doc:"A pending key waits for its DNS record."`
	CreatedAt  time.Time `json:"created_at"`
	ActiveFrom time.Time `json:"active_from" doc:"When it began signing, or the latest time at which it will."`
	RetiredAt  time.Time `json:"retired_at,omitzero"`
}

var keyStates = map[admin.KeyState]string{admin.KeySigns: "active", admin.KeyWaits: "pending", admin.KeyOld: "retired", admin.KeyClosed: "unreadable"}

func keyOf(k admin.Key) dkimKey {
	return dkimKey{Selector: k.Selector, State: keyStates[k.State], CreatedAt: k.Made, ActiveFrom: k.Signs, RetiredAt: valueOf(k.Ended)}
}

type listKeysInput struct {
	Domain string `path:"domain"`
	Paging
}

func (s *Server) listKeys(ctx context.Context, in *listKeysInput) (*response[page[dkimKey]], error) {
	list, err := call(ctx, s, ops.KeyList, admin.Name{Name: in.Domain})
	if err != nil {
		return nil, err
	}
	return pageOf(convert(list, keyOf), in.Paging, func(k dkimKey) string { return newestFirst(k.CreatedAt) + k.Selector })
}

type newKey struct {
	PrivateKey string `json:"private_key,omitempty" writeOnly:"true" doc:"An existing key in PEM format. Without it, a key is generated."`
	Selector   string `json:"selector,omitempty" doc:"The selector of the existing key."`
}

type createKeyInput struct {
	Domain string `path:"domain"`
	Body   *newKey
}

func (s *Server) createKey(ctx context.Context, in *createKeyInput) (*response[dkimKey], error) {
	var k admin.Key
	var err error
	switch body := valueOf(in.Body); {
	case body.PrivateKey != "":
		k, err = call(ctx, s, ops.KeyImport, admin.KeyRequest{Domain: in.Domain, Selector: body.Selector, PEM: body.PrivateKey})
	case body.Selector != "":
		err = fail(covey.Invalid, "a selector can be given only with private_key")
	default:
		k, err = call(ctx, s, ops.KeyRotate, admin.Name{Name: in.Domain})
	}
	return respond(keyOf(k), err)
}

type keyPath struct {
	Domain   string `path:"domain"`
	Selector string `path:"selector"`
}

func (s *Server) deleteKey(ctx context.Context, in *keyPath) (*noContent, error) {
	return do(ctx, s, ops.KeyRemove, admin.KeyRequest{Domain: in.Domain, Selector: in.Selector})
}
