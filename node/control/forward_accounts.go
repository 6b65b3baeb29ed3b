package control

import (
	"context"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/autoconfig"
	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/directory/password"
	"github.com/covey-mail/covey/logon/history"
	"github.com/covey-mail/covey/node/admin"
)

// This file keeps the released methods that concern domains, accounts and aliases.
// They only forward to a service, and check no caller. A new operation needs no forwarder.

// DiagnoseDomains reports the DNS records that need fixing. It checks the domains with the oldest
// results for a limited time, so a cluster with many domains needs several calls to check them all.
// A call of DomainDNS with Check also updates the result for its domain.
func (s *Server) DiagnoseDomains(ctx context.Context, r admin.DiagnoseRequest) ([]admin.DomainReport, error) {
	return s.domains.DiagnoseDomains(ctx, r)
}

// AddDomain adds a domain to accept mail for.
func (s *Server) AddDomain(ctx context.Context, name string) error {
	return s.domains.AddDomain(ctx, name)
}

// RemoveDomain removes a domain that has no accounts or aliases.
func (s *Server) RemoveDomain(ctx context.Context, name string) error {
	return s.domains.RemoveDomain(ctx, name)
}

// Domains returns all domains.
func (s *Server) Domains(ctx context.Context) []admin.Domain {
	return s.domains.Domains(ctx)
}

// DomainName returns a domain's name in the form in which Domains lists it.
func (s *Server) DomainName(name string) string {
	return s.domains.DomainName(name)
}

// DomainDNS returns the DNS records that a domain needs. With r.Check, it also compares them with
// the published records.
func (s *Server) DomainDNS(ctx context.Context, r admin.DNSRequest) (admin.DNSAnswer, error) {
	return s.domains.DomainDNS(ctx, r)
}

// Keys returns the DKIM keys of a domain, or of all domains if name is empty.
func (s *Server) Keys(ctx context.Context, name string) ([]admin.Key, error) {
	return s.domains.Keys(ctx, name)
}

// ImportKey adds an existing private key to a domain.
func (s *Server) ImportKey(ctx context.Context, r admin.KeyRequest) (admin.Key, error) {
	return s.domains.ImportKey(ctx, r)
}

// RotateKey generates a new key for a domain.
func (s *Server) RotateKey(ctx context.Context, name string) (admin.Key, error) {
	return s.domains.RotateKey(ctx, name)
}

// RemoveKey removes a key and returns the key that now signs for the domain, if any.
func (s *Server) RemoveKey(ctx context.Context, r admin.KeyRequest) (admin.Key, error) {
	return s.domains.RemoveKey(ctx, r)
}

// Endpoints returns the endpoints of the members that respond, in the order of Directory.Nodes.
func (s *Server) Endpoints(ctx context.Context) []Endpoint {
	return s.dns.Endpoints(ctx)
}

// Policy returns the MTA-STS policy. It fails if the host name of a member is unknown.
func (s *Server) Policy(ctx context.Context) (autoconfig.Policy, error) {
	return s.dns.Policy(ctx)
}

// RemovedUsers returns a page of the removed accounts that are still kept.
func (s *Server) RemovedUsers(ctx context.Context, p admin.RemovedPage) ([]admin.Account, error) {
	return s.users.RemovedUsers(ctx, p)
}

// RenameUser changes an account's address. The old address becomes an alias.
func (s *Server) RenameUser(ctx context.Context, r admin.RenameRequest) (admin.User, error) {
	return s.users.RenameUser(ctx, r)
}

// ReviveUser brings back a removed account with its mail, but without app passwords or sessions.
func (s *Server) ReviveUser(ctx context.Context, r admin.ReviveRequest) (admin.Account, error) {
	return s.users.ReviveUser(ctx, r)
}

// UsersInShard returns a page of a shard's accounts, ordered by ID.
func (s *Server) UsersInShard(ctx context.Context, r admin.ShardPage) ([]admin.User, error) {
	return s.users.UsersInShard(ctx, r)
}

// Share gives an account access to another's mailbox, or changes that access.
func (s *Server) Share(ctx context.Context, r admin.Share) (admin.Share, error) {
	return s.users.Share(ctx, r)
}

// Unshare removes a delegate's access to a mailbox.
func (s *Server) Unshare(ctx context.Context, r admin.UnshareRequest) error {
	return s.users.Unshare(ctx, r)
}

// Shares returns the shares in which an account is the owner or the delegate, or all shares if name
// is empty. They are sorted by mailbox and then by delegate.
func (s *Server) Shares(ctx context.Context, name string) ([]admin.Share, error) {
	return s.users.Shares(ctx, name)
}

// ImportUsers creates or updates accounts from a batch of lines. An invalid line is counted in the
// result and does not stop the others.
func (s *Server) ImportUsers(ctx context.Context, r admin.ImportRequest) (admin.ImportResult, error) {
	return s.users.ImportUsers(ctx, r)
}

// AddUser creates an account, or converts one from the account database to a local account.
func (s *Server) AddUser(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	return s.users.AddUser(ctx, r)
}

// UpdateUser applies the fields that are set in r and returns the account. The changes are applied
// one by one, so after an error some may have taken effect.
func (s *Server) UpdateUser(ctx context.Context, r admin.UserRequest) (admin.User, error) {
	return s.users.UpdateUser(ctx, r)
}

// User returns one account, including its profile and authenticators.
func (s *Server) User(ctx context.Context, name string) (admin.User, error) {
	return s.users.User(ctx, name)
}

// Users returns a page of accounts, sorted by address.
func (s *Server) Users(ctx context.Context, p admin.Page) ([]admin.User, error) {
	return s.users.Users(ctx, p)
}

// HandOver prepares an account that was deleted at its source for the next user of its address. It
// turns off the filters, the Sieve script and the vacation reply, and moves scheduled messages back
// to Drafts. The directory has already revoked the rest. The account must not return unless HandOver
// has succeeded. HandOver checks no caller.
func (s *Server) HandOver(ctx context.Context, a directory.Account) error {
	return s.lifecycle.HandOver(ctx, a)
}

// RemoveUser removes an account. If the cluster keeps deleted mail, the account can be revived until
// that time has passed. Otherwise it is purged.
func (s *Server) RemoveUser(ctx context.Context, name string) (admin.Removed, error) {
	return s.lifecycle.Remove(ctx, name)
}

// PurgeUser removes an account, unless it is already removed, and deletes its mail. An address
// refers to its current owner if it has one. If the shard is unreachable, the mail is deleted later
// by Run.
func (s *Server) PurgeUser(ctx context.Context, name string) (admin.Removed, error) {
	return s.lifecycle.Purge(ctx, name)
}

// Run deletes the mail of removed accounts, once it need not be kept any longer, until ctx is
// canceled. The directory first records that the account cannot be revived. Its mail is deleted
// afterwards, and the deletion is retried, even after a crash, until the directory records it as
// complete.
func (s *Server) Run(ctx context.Context) {
	s.lifecycle.Run(ctx)
}

// FindAccount returns the current and retained accounts that name refers to. It is an address, or
// "id:" and an account ID.
func (s *Server) FindAccount(ctx context.Context, name string) (admin.Found, error) {
	return s.undelete.FindAccount(ctx, name)
}

// Undelete recovers an account's deleted messages and folders, and the account itself if it was
// removed. With r.Into, it copies them to another account instead. It ignores quotas, and is safe to
// repeat.
func (s *Server) Undelete(ctx context.Context, r admin.UndeleteRequest) (admin.Undeleted, error) {
	return s.backups.Undelete(ctx, r)
}

// Deleted returns a page of an account's deleted messages and folders.
func (s *Server) Deleted(ctx context.Context, r admin.DeletedRequest) (admin.DeletedPage, error) {
	return s.undelete.Deleted(ctx, r)
}

// DeletedAccounts returns a page of the accounts that have deleted mail, ordered by shard and ID.
func (s *Server) DeletedAccounts(ctx context.Context, r admin.DeletedAccountsRequest) ([]admin.DeletedAccount, error) {
	return s.undelete.DeletedAccounts(ctx, r)
}

// PurgeDeleted permanently deletes an account's deleted messages and folders, and returns their
// totals.
func (s *Server) PurgeDeleted(ctx context.Context, r admin.DeletedRequest) (admin.DeletedTotal, error) {
	return s.undelete.PurgeDeleted(ctx, r)
}

// PurgeRetained ends the retention of a removed account and deletes its mail, now or, if the shard is
// unreachable, later. It returns NotFound if the account has been revived or purged meanwhile.
func (s *Server) PurgeRetained(ctx context.Context, r directory.Retained) error {
	return s.undelete.PurgeRetained(ctx, r)
}

// RunImports runs the imports of StartImport until ctx is canceled.
func (s *Server) RunImports(ctx context.Context) {
	s.imports.Run(ctx)
}

// RunMailCopies copies the mail of those who leave, until ctx ends.
func (s *Server) RunMailCopies(ctx context.Context) {
	s.mailCopies.Run(ctx)
}

// OIDC returns the settings of the OpenID Connect provider and any problem with it.
func (s *Server) OIDC(ctx context.Context, r admin.Empty) (admin.OIDC, error) {
	return s.logins.OIDC(ctx, r)
}

// SetOIDC saves the provider's settings. Unless r.Untried is set, it first contacts the provider.
func (s *Server) SetOIDC(ctx context.Context, r admin.OIDCRequest) (admin.OIDC, error) {
	return s.logins.SetOIDC(ctx, r)
}

// RemoveOIDC stops using the provider. Links are kept.
func (s *Server) RemoveOIDC(ctx context.Context, r admin.Empty) error {
	return s.logins.RemoveOIDC(ctx, r)
}

// LinkUser lets a user of the configured provider log in to an account.
func (s *Server) LinkUser(ctx context.Context, r admin.LinkRequest) error {
	return s.logins.LinkUser(ctx, r)
}

// UnlinkUser removes an account's links to the given subject, or all of its links, and ends its
// sessions. It returns NotFound if there is no such link.
func (s *Server) UnlinkUser(ctx context.Context, r admin.LinkRequest) error {
	return s.logins.UnlinkUser(ctx, r)
}

// PasswordPolicy returns the rules for new passwords, which every admin may know.
func (s *Server) PasswordPolicy() password.Policy {
	return s.logins.PasswordPolicy()
}

// CheckImportedSecret returns the error with which an import would reject a password. It checks no
// caller, so the address must be one that the caller may change.
func (s *Server) CheckImportedSecret(ctx context.Context, addr covey.Address, name, secret string) error {
	return s.logins.CheckImportedSecret(ctx, addr, name, secret)
}

// Sessions returns an account's open sessions, past logins and failed logins from all nodes.
func (s *Server) Sessions(ctx context.Context, r admin.SessionsRequest) (admin.Sessions, error) {
	return s.logins.Sessions(ctx, r)
}

// Logons returns each node's login history for an account, with at most limit entries per list, and
// the nodes that did not respond.
func (s *Server) Logons(ctx context.Context, id covey.AccountID, limit int) (map[covey.NodeID]history.Logons, []admin.SilentNode) {
	return s.logins.Logons(ctx, id, limit)
}

// EndSession ends one session of an account, identified by its node and the ID in history.Logon. It
// returns a NotFound error if the session has already ended.
func (s *Server) EndSession(ctx context.Context, node covey.NodeID, id covey.AccountID, session uint64) error {
	return s.logins.EndSession(ctx, node, id, session)
}

// Logout ends all sessions of an account on all nodes.
func (s *Server) Logout(ctx context.Context, name string) error {
	return s.logins.Logout(ctx, name)
}

// AccountDB returns the settings of the SQL account database and any problem with it.
func (s *Server) AccountDB(ctx context.Context) admin.Accounts {
	return s.logins.AccountDB(ctx)
}

// SetAccountDB saves the account database settings. Unless r.Untried is set, it first tests them
// from this node. Empty settings turn the database off.
func (s *Server) SetAccountDB(ctx context.Context, r admin.AccountsRequest) (admin.Accounts, error) {
	return s.logins.SetAccountDB(ctx, r)
}

// TryAccountDB looks an address up in the account database without changing anything.
func (s *Server) TryAccountDB(ctx context.Context, r admin.AccountsRequest) (admin.AccountsFound, error) {
	return s.logins.TryAccountDB(ctx, r)
}

// AddAlias creates an alias. An address of the form @domain is a catch-all.
func (s *Server) AddAlias(ctx context.Context, r admin.Alias) error {
	return s.aliases.AddAlias(ctx, r)
}

// SetAlias replaces the targets of an existing alias, changes its options, or both.
func (s *Server) SetAlias(ctx context.Context, r admin.Alias) error {
	return s.aliases.SetAlias(ctx, r)
}

// RemoveAlias removes an alias.
func (s *Server) RemoveAlias(ctx context.Context, name string) (admin.Removed, error) {
	return s.aliases.RemoveAlias(ctx, name)
}

// Alias returns one alias.
func (s *Server) Alias(ctx context.Context, name string) (admin.Alias, error) {
	return s.aliases.Alias(ctx, name)
}

// Aliases returns a page of aliases. The directory ignores the page's prefix for aliases, so the
// filtering is done here.
func (s *Server) Aliases(ctx context.Context, p admin.Page) ([]admin.Alias, error) {
	return s.aliases.Aliases(ctx, p)
}

// AliasesTo returns the aliases that have the address as a target. For an account, that includes
// targets with a +detail or in a domain alias, but none that stand for a previous owner of the address.
func (s *Server) AliasesTo(ctx context.Context, name string) ([]admin.Alias, error) {
	return s.aliases.AliasesTo(ctx, name)
}

// AddAliasMembers adds targets to an alias, and skips those that it already has.
func (s *Server) AddAliasMembers(ctx context.Context, r admin.Alias) error {
	return s.aliases.AddAliasMembers(ctx, r)
}

// RemoveAliasMembers removes targets from an alias.
func (s *Server) RemoveAliasMembers(ctx context.Context, r admin.Alias) error {
	return s.aliases.RemoveAliasMembers(ctx, r)
}
