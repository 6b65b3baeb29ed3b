package directory

import "github.com/covey-mail/covey/internal/inspect"

// contentsDefinition defines the directory's replicated state. When the layout of the database
// changes, change the queries so that they return the same rows, and keep the version.
// TestDigestCoversSchema lists the columns that are left out, and why.
func contentsDefinition() inspect.Definition {
	return inspect.Definition{Version: 1, Parts: []inspect.Part{
		inspect.Select("cluster", `SELECT cluster, shards, next_account, next_domain, accounts, unverified, quota,
			postmaster_local, postmaster_domain, level, replicas, rebuild_after, keep_deleted FROM meta`),
		inspect.Select("nodes", `SELECT id, key, peer, gossip, zone, version, level, state, replaced_by, joined, changed,
			stamp_count, stamp_mark FROM node`),
		inspect.Select("shard map", `SELECT id, epoch, voters FROM shard`),
		inspect.Select("settings", `SELECT name, value FROM text`),
		inspect.Select("domains", `SELECT id, name, created, accounts, aliases FROM domain`),
		inspect.Select("DKIM keys", `SELECT domain, selector, made, signs, secret, sealed FROM dkim`),
		inspect.Select("accounts", `SELECT id, domain, local, shard, hash, verifier, quota, disabled, created, origin, migrating FROM account`),
		inspect.Select("profiles", `SELECT account, key, value FROM info`),
		inspect.Select("authenticators", `SELECT account, kind, name, value FROM authenticator`),
		inspect.Select("aliases", `SELECT domain, local, position, target_local, target_domain, origin, options,
			binding, account, account_created FROM alias`),
		inspect.Select("shares", `SELECT owner, delegate, read_only, send_as, since FROM share`),
		inspect.Select("removed accounts", `SELECT account, shard, local, domain, time FROM removed`),
		inspect.Select("recoverable accounts", `SELECT account, local, domain, time, data FROM retained`),
		inspect.Select("SRS senders", `SELECT token, local, domain, expires FROM srs_sender`),
		inspect.Select("roles", `SELECT account, role, domains FROM role`),
		inspect.Select("API tokens", `SELECT name, role, domains, hash, created, expires, creator, creator_via FROM token`),
		inspect.Select("console sessions", `SELECT key, account, expires FROM console_session`),
		inspect.Select("audit log", `SELECT id, call, time, who, role, via, remote, node, operation, target, request, outcome FROM audit`),
	}}
}
