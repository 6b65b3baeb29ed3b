package audittext

import "slices"

// A phrase describes an operation.
type phrase struct {
	// when is the name of the operation. "NAME FIELD" also requires a field in the request, and
	// "NAME FIELD=VALUE" a value.
	when string

	// text starts with a verb in the infinitive; see pastTense. {target} is the entry's target, and any
	// other placeholder is a field of the request. Unused fields are appended as details.
	text string
}

// phrases returns all phrases. The first one that applies is used.
func phrases() []phrase { return slices.Concat(accountPhrases(), mailPhrases(), clusterPhrases()) }

func accountPhrases() []phrase {
	return []phrase{
		{"domain.add", "add the domain {target}"},
		{"domain.add.options", "add the domain {target}"},
		{"domain.remove", "remove the domain {target}"},
		{"domain.remove-all", "remove the domain {target} with its accounts and aliases"},
		{"domain.require two_factor=true", "require two-factor authentication in {target}"},
		{"domain.require", "make two-factor authentication optional in {target}"},
		{"domain.set", "change the domain {target}"},
		{"domain.language", "set the language of {target} to {language}"},
		{"domain.colleagues colleagues=true", "turn on the colleagues setting of {target}"},
		{"domain.colleagues", "turn off the colleagues setting of {target}"},
		{"key.import", "import a DKIM key for {target}"},
		{"key.rotate", "create a new DKIM key for {target}"},
		{"hostmail.enable", "enable host mail as {target}"},
		{"hostmail.disable", "disable host mail"},
		{"route.add", "save the route {target}"},
		{"route.remove", "remove the route {target}"},
		{"key.remove", "remove the DKIM key {selector} of {target}"},

		{"user.add", "create the account {target}"},
		{"user.set password", "change the password of {target}"},
		{"user.set hash", "change the password of {target}"},
		{"user.set disabled=true", "disable the account {target}"},
		{"user.set disabled=false", "enable the account {target}"},
		{"user.set noSecondFactor=true", "turn off two-factor authentication for {target}"},
		{"user.set noAppPasswords=true", "remove the app passwords of {target}"},
		{"user.set noFilters=true", "turn off the filters of {target}"},
		{"user.set", "change the account {target}"},
		{"user.remove", "remove the account {target}"},
		{"user.import", "import {accounts|accounts}"},
		{"user.leave cancel", "cancel copying the mail of {target}"},
		{"user.leave", "handle the departure of {target}"},
		{"user.logout", "log {target} out everywhere"},
		{"user.secure", "secure the account {target}"},
		{"user.unblock", "allow {target} to log in again"},
		{"login.unblock", "lift the login blocks of {target}"},
		{"user.share read_only=true", "give {delegate} read-only access to the mailbox {target}"},
		{"user.share", "give {delegate} full access to the mailbox {target}"},
		{"user.unshare", "remove the access of {delegate} to the mailbox {target}"},
		{"calendar.share read_only=true", "allow {delegate} to read calendars of {target}"},
		{"calendar.share", "allow {delegate} to edit calendars of {target}"},
		{"calendar.unshare", "remove the access of {delegate} to calendars of {target}"},
		{"user.purge", "delete the removed account {target} permanently"},
		{"user.revive", "recover the removed account {target}"},
		{"user.move", "move the account {target} to shard {shard}"},
		{"user.rename", "change the address of {target} to {to}"},
		{"user.restore", "restore the account {target} from a backup"},
		{"user.export run", "export the mail of {target} from backup {run}"},
		{"user.export with_hash=true", "export the mail and the password hash of {target}"},
		{"user.export", "export the mail of {target}"},
		{"user.link", "link {target} to single sign-on"},
		{"user.unlink", "unlink {target} from single sign-on"},

		{"alias.add", "create the alias {target}"},
		{"alias.set", "change the alias {target}"},
		{"alias.members.add", "add {targets} to {target}"},
		{"alias.members.remove", "remove {targets} from {target}"},
		{"alias.senders.add", "allow {senders} to post to {target}"},
		{"alias.senders.remove", "remove {senders} from the senders of {target}"},
		{"alias.remove", "remove the alias {target}"},

		{"oidc.set", "configure single sign-on with {issuer|the same provider}"},
		{"oidc.remove", "turn off single sign-on"},
		{"accounts.set", "change the SQL or LDAP account source"},
		{"role.set", "give {target} the role {role}"},
		{"role.remove", "remove the role of {target}"},
		{"token.create", "create the API token {target}"},
		{"token.revoke", "revoke the API token {target}"},
		{"console.login", "log in to the console"},
		{"user.invite to", "mail an invitation for {target} to {to}"},
		{"user.invite", "create an invitation for {target}"},
		{"user.invite-all", "invite those without a password among {addresses|the imported accounts}"},
		{"user.uninvite", "cancel the invitation for {target}"},
		{"user.invite.accept", "set the password of {target} with an invitation from {by}"},
		{"console.two-factor", "set up two-factor authentication"},
	}
}

func mailPhrases() []phrase {
	return []phrase{
		{"undelete rooms_only", "book the rooms of the imported or restored meetings of {target}"},
		{"undelete", "recover deleted mail of {target}"},
		{"deleted.purge", "purge the deleted mail of {target|all accounts}"},
		{"deleted.purge-early", "purge deleted mail early to free disk space"},
		{"mail.write", "import or restore mail"},

		{"mail.search all", "search {target|all accounts} for “{query}”"},
		{"mail.search", "search {target} for “{query}”"},
		{"mail.remove all", "request the removal from {target|all accounts} of mail that matches “{query}”"},
		{"mail.remove", "request the removal from {target} of mail that matches “{query}”"},
		{"mail.remove.result all", "remove {messages} matching “{query}” from {target|all accounts}"},
		{"mail.remove.result", "remove {messages} matching “{query}” from {target}"},
		{"mail.undo", "request that the removal {removal} be undone"},
		{"mail.undo.result", "restore {messages} of the removal {removal}"},
		{"rule.add", "save the rule {target}"},
		{"rule.remove", "remove the rule {target}"},

		{"spam.train", "train the spam filter on the mail of {target}"},
		{"spam.learn", "train the spam filter on the mail of {target|all accounts}"},
		{"spam.reset", "reset the spam filter of {target|the cluster}"},
		{"junk.set-list list=allow", "allow mail from {senders} for {target|all accounts}"},
		{"junk.set-list list=block", "block mail from {senders} for {target|all accounts}"},
		{"junk.set-list", "remove {senders} from the allowed and blocked senders of {target|the cluster}"},
		{"junk.filing", "set the filing of spam for {target} to {filing}"},
		{"junk.exempt", "add a DMARC exception for {target}"},
		{"junk.unexempt", "remove a DMARC exception for {target}"},

		{"queue.hold hold=true", "hold all outbound mail"},
		{"queue.hold", "resume outbound mail"},
		{"queue.replies", "change the rules for the replies of remote servers"},
		{"queue.limit remove=true", "remove the limits for mail to {receiver}"},
		{"queue.limit", "change the limits for mail to {receiver}"},
		{"queue.mail.retry change", "retry queued messages"},
		{"queue.mail.hold change", "hold queued messages"},
		{"queue.mail.release change", "release queued messages"},
		{"queue.mail.bounce change", "bounce queued messages"},
		{"queue.mail.drop change", "delete queued messages without a bounce"},
		{"queue.mail.withdraw change", "withdraw queued messages"},
		{"sending.hold", "hold the outbound mail of {target}"},
		{"sending.release", "release the outbound mail of {target}"},
		{"sending.remove", "delete the held mail of {target}"},
		{"sending.set-limits", "change the sending limits of {target}"},
	}
}

func clusterPhrases() []phrase {
	return []phrase{
		{"backup.set state=paused", "pause scheduled backups"},
		{"backup.set state=on", "turn on scheduled backups"},
		{"backup.set state=off", "turn off scheduled backups"},
		{"backup.set", "change the backup schedule"},
		{"backup.start", "request a backup"},
		{"backup.keys", "read the backup key"},
		{"backup.report verification", "record the result of verifying the backups"},
		{"backup.report", "record the result of a backup"},
		{"backup.restore dry_run=true", "preview restoring the mail of {target} from backup {run}"},
		{"backup.restore", "restore the mail of {target} from backup {run}"},
		{"directory.dump", "read all accounts and settings"},

		{"node.drain undo=true", "return node {target} to service"},
		{"node.drain", "drain node {target}"},
		{"node.remove", "remove node {target}"},
		{"node.replace", "replace node {target} with {by|another node}"},
		{"node.giveup", "give up the replicas on node {target}"},
		{"cluster.set", "change the cluster settings"},
		{"cluster.switch", "make {target|the standby} the main node"},
		{"cluster.finalize", "finalize the upgrade"},
		{"cluster.pair", "form a pair with {target|this node} as the main node"},
		{"cluster.recover", "recover the cluster"},
		{"cluster.renew", "renew the UIDVALIDITY of all folders"},
		{"cluster.restored", "mark the cluster as restored"},
		{"rebalance.start", "start rebalancing the shards"},
		{"rebalance.stop", "stop rebalancing the shards"},
		{"compact.start erase=true", "start erasing purged mail on {target|all nodes}"},
		{"compact.start", "start compacting the logs on {target|all nodes}"},
		{"compact.stop", "stop compacting the logs on {target|all nodes}"},
		{"shard.recreate", "recreate shard {shard}"},
		{"secret.rotate", "rotate the cluster secret"},
	}
}
