package model

import (
	"slices"
	"strings"
)

// An adminRoute is a request to the HTTP API that a customer's admin can make. In its path and body,
// $A is the subject, $D the subject's domain, $B a second address, $Q a message that is queued for $D,
// and $C the name of the customer who calls.
type adminRoute struct {
	name    string // the operationId, and after a slash the variant
	request string // the method, the path and the body
	traits  trait
}

type trait uint8

const (
	denied       trait = 1 << iota // it fails even in a tour
	setsPassword                   // to the customer's
	locksOut                       // the password may stop working
	directs                        // it sends mail on to $B
	stopsMail                      // it may hold or remove queued mail
	shrinks                        // it needs nothing from the plan, so it succeeds for any account that is not held
)

// unusedRoutes returns the routes that are open to domain admins but are never called, each with the reason.
func unusedRoutes() map[string]string {
	return map[string]string{
		"create_key": "generating a key costs more than a run",

		"remove_mail":       "needs the references from a search; TestAPIDomainAdminRemovesOnlyOwnMail has two customers",
		"undo_mail_removal": "needs the ID of a removal; the same test has it",
	}
}

// adminRoutes returns the requests, in an order in which each succeeds for a new account.
func adminRoutes() []adminRoute {
	return slices.Concat(accountRoutes(), aliasRoutes(), queueRoutes(), removalRoutes(), domainRoutes())
}

func accountRoutes() []adminRoute {
	const password = `"password":"$C-marble-tundra-oboe"`
	return []adminRoute{
		{"create_account", `POST /accounts {"address":"$A","password_hash":"$H"}`, setsPassword},
		{"create_account/large", `POST /accounts {"address":"$A","password_hash":"$H","quota_bytes":3145728}`, setsPassword | denied},
		{"create_account/unlimited", `POST /accounts {"address":"$A","password_hash":"$H","quota_bytes":0}`, setsPassword | denied},
		{"import_accounts", `POST /imports {"file":"address,quota,aliases\n$A,2MiB,$B\n"}`, locksOut},
		{"import_accounts/invite", `POST /imports {"file":"address\n$A\n$B\n","invite":true}`, 0},
		{"list_accounts", `GET /accounts`, 0},
		{"list_accounts/search", `GET /accounts?search=cust&details=true`, 0},
		{"get_account", `GET /accounts/$A`, 0},
		{"update_account/name", `PATCH /accounts/$A {"profile":{"name":"$C-person"}}`, shrinks},
		{"update_account/large", `PATCH /accounts/$A {"quota_bytes":3145728}`, 0},
		{"update_account/unlimited", `PATCH /accounts/$A {"quota_bytes":0}`, denied},
		{"update_account/small", `PATCH /accounts/$A {"quota_bytes":524288}`, shrinks},
		{"update_account/forward", `PATCH /accounts/$A {"forwarding":{"to":["$B"],"keep_copy":true}}`, directs},
		{"update_account/any-sender", `PATCH /accounts/$A {"any_sender":true}`, denied},
		{"update_account/disable", `PATCH /accounts/$A {"disabled":true}`, shrinks | stopsMail},
		{"update_account/enable", `PATCH /accounts/$A {"disabled":false}`, shrinks},
		{"change_accounts/quota", `POST /accounts/bulk {"action":"quota","addresses":["$A","$B"],"quota_bytes":2097152}`, 0},
		{"change_accounts/enable", `POST /accounts/bulk {"action":"enable","addresses":["$A","$B"]}`, 0},
		{"delete_two_factor", `DELETE /accounts/$A/two-factor`, 0},
		{"delete_app_passwords", `DELETE /accounts/$A/app-passwords`, 0},
		{"create_invitation", `POST /accounts/$A/invitation {}`, 0},
		{"delete_invitation", `DELETE /accounts/$A/invitation`, 0},
		{"list_sessions", `GET /accounts/$A/sessions?state=past`, 0},
		{"delete_sessions", `DELETE /accounts/$A/sessions`, 0},
		{"list_login_blocks", `GET /login-blocks`, 0},
		{"delete_login_blocks", `DELETE /login-blocks/$A`, 0},
		{"set_share", `PUT /accounts/$A/shares/$B {"send_as":true}`, 0},
		{"list_shares", `GET /accounts/$A/shares`, 0},
		{"delete_share", `DELETE /accounts/$A/shares/$B`, 0},
		{"set_calendar_share", `PUT /accounts/$A/calendar-shares/$B {}`, 0},
		{"list_calendar_shares", `GET /accounts/$A/calendar-shares`, 0},
		{"delete_calendar_share", `DELETE /accounts/$A/calendar-shares/$B`, 0},
		{"set_account_sender", `PUT /accounts/$A/spam/senders/$C-pest@far.test {"list":"block"}`, 0},
		{"list_account_senders", `GET /accounts/$A/spam/senders`, 0},
		{"delete_account_sender", `DELETE /accounts/$A/spam/senders/$C-pest@far.test`, 0},
		{"update_spam_filing", `PATCH /accounts/$A/spam {"filing":"off"}`, 0},
		{"get_spam_filing", `GET /accounts/$A/spam`, 0},
		{"exempt_list", `PUT /accounts/$A/dmarc-exceptions/far.test/$C-list.far.test`, 0},
		{"list_exempt_lists", `GET /accounts/$A/dmarc-exceptions`, 0},
		{"unexempt_list", `DELETE /accounts/$A/dmarc-exceptions/far.test/$C-list.far.test`, 0},
		{"search_mail/account", `POST /mail/search {"query":"newer_than:2d","account":"$A"}`, 0},
		{"review_account", `GET /accounts/$A/review`, 0},
		{"secure_account", `POST /accounts/$A/secure {}`, locksOut | stopsMail},
		{"unblock_account", `POST /accounts/$A/unblock {"force":true}`, 0},
		{"set_password", `PUT /accounts/$A/password {` + password + `}`, setsPassword},
	}
}

func aliasRoutes() []adminRoute {
	return []adminRoute{
		{"create_alias", `POST /aliases {"address":"$A","targets":["$B"]}`, directs},
		{"create_alias/catch-all", `POST /aliases {"address":"@$D","targets":["$B"]}`, directs},
		{"list_aliases", `GET /aliases`, 0},
		{"get_alias", `GET /aliases/$A`, 0},
		{"update_alias", `PATCH /aliases/$A {"targets":["$B","$C-home@far.test"]}`, directs},
		{"delete_alias_target", `DELETE /aliases/$A/targets/$B`, 0},
		{"add_alias_target", `PUT /aliases/$A/targets/$B`, directs},
		{"list_alias_members", `GET /aliases/$A/members`, 0},
		{"add_alias_sender", `PUT /aliases/$A/senders/$B`, 0},
		{"delete_alias_sender", `DELETE /aliases/$A/senders/$B`, 0},
		{"delete_alias", `DELETE /aliases/$A`, 0},
	}
}

func queueRoutes() []adminRoute {
	return []adminRoute{
		{"release_account", `POST /accounts/$A/sending/release`, 0},
		{"hold_account", `POST /accounts/$A/sending/hold {"reason":"$C-reason"}`, stopsMail},
		{"get_sending", `GET /accounts/$A/sending`, 0},
		{"list_held_accounts", `GET /held-accounts`, 0},
		{"remove_held_mail", `POST /accounts/$A/sending/remove`, stopsMail},
		{"list_sending_limits", `GET /sending-limits`, 0},
		{"list_queue", `GET /queue`, 0},
		{"list_local_queue", `GET /local-queue`, 0},
		{"get_queued_message", `GET /queue/$Q`, 0},
		{"hold_queued_message", `POST /queue/$Q/hold`, stopsMail},
		{"release_queued_message", `POST /queue/$Q/release`, 0},
		{"retry_queued_message", `POST /queue/$Q/retry`, 0},
		{"hold_queue", `POST /queue/hold {"all":true}`, stopsMail},
		{"release_queue", `POST /queue/release {"all":true}`, 0},
		{"release_queue/account", `POST /queue/release {"account":"$A"}`, 0},
		{"retry_queue", `POST /queue/retry {"all":true}`, 0},
		{"bounce_queued_message", `POST /queue/$Q/bounce`, stopsMail},
		{"delete_queued_message", `DELETE /queue/$Q`, stopsMail},
		{"bounce_queue", `POST /queue/bounce {"from":"$D"}`, stopsMail},
		{"delete_queue", `POST /queue/delete {"all":true}`, stopsMail},
	}
}

func removalRoutes() []adminRoute {
	return []adminRoute{
		{"get_leaving", `GET /accounts/$A/leaving`, 0},
		{"leave", `POST /accounts/$A/leave {"disable":true,"forward":["$B"],"reply":"$C-farewell"}`, directs | stopsMail | locksOut},
		{"leave/copy", `POST /accounts/$A/leave {"copy_to":"$B"}`, 0},
		{"get_mail_copy", `GET /accounts/$A/copy`, 0},
		{"delete_account", `DELETE /accounts/$A`, shrinks | stopsMail},
		{"list_removed_accounts", `GET /removed-accounts`, 0},
		{"list_deleted", `GET /accounts/$A/deleted`, 0},
		{"undelete/into", `POST /accounts/$A/undelete {"into":"$B"}`, 0},
		{"undelete", `POST /accounts/$A/undelete {}`, 0},
		{"rename_account", `POST /accounts/$A/rename {"address":"$C-renamed@$D"}`, 0},
		{"rename_account/to", `POST /accounts/$A/rename {"address":"$B"}`, denied},
	}
}

func domainRoutes() []adminRoute {
	return []adminRoute{
		{"get_caller", `GET /whoami`, 0},
		{"list_domains", `GET /domains`, 0},
		{"get_domain", `GET /domains/$D`, 0},
		{"update_domain", `PATCH /domains/$D {"language":"en","colleagues":true}`, 0},
		{"update_domain/activate", `PATCH /domains/$D {"pending":false}`, denied},
		{"update_domain/lift", `PATCH /domains/$D {"suspended":false}`, denied},
		{"update_domain/plan", `PATCH /domains/$D {"max_accounts":99,"max_aliases":99}`, denied},
		{"list_dns_records", `GET /domains/$D/dns?check=true`, 0},
		{"list_keys", `GET /domains/$D/keys`, 0},
		{"delete_key", `DELETE /domains/$D/keys/unknown`, denied},
		{"list_nearly_full_accounts", `GET /nearly-full-accounts`, 0},
		{"list_trace", `GET /trace`, 0},
		{"list_trace/address", `GET /trace?query=$A`, 0},
		{"search_mail", `POST /mail/search {"query":"newer_than:2d","all":true}`, 0},
		{"search_mail/domain", `POST /mail/search {"query":"newer_than:2d","domain":"$D"}`, 0},
		{"list_audit", `GET /audit`, 0},

		// These concern the whole cluster, but are rejected only once the request has been read.
		{"get_settings", `GET /settings`, denied},
		{"list_senders", `GET /spam/senders`, denied},
		{"set_sender", `PUT /spam/senders/$D {"list":"block"}`, denied},
		{"delete_sender", `DELETE /spam/senders/$D`, denied},
		{"list_exempt_forwarders", `GET /dmarc-exceptions`, denied},
		{"exempt_forwarder", `PUT /dmarc-exceptions/$D`, denied},
		{"unexempt_forwarder", `DELETE /dmarc-exceptions/$D`, denied},
	}
}

func findRoute(name string) (adminRoute, bool) {
	all := adminRoutes()
	i := slices.IndexFunc(all, func(r adminRoute) bool { return r.name == name })
	if i < 0 {
		return adminRoute{}, false
	}
	return all[i], true
}

func (r adminRoute) has(t trait) bool { return r.traits&t != 0 }
func (r adminRoute) reads() bool      { return strings.HasPrefix(r.request, "GET ") }
func (r adminRoute) onAlias() bool    { return strings.Contains(r.request, " /aliases") }
