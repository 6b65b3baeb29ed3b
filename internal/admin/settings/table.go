package settings

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/feature"
)

// public is the group of the settings that describe the cluster to the outside.
const public = "Mail clients and other servers"

// Cluster returns the cluster settings, in the order of the command's help.
func Cluster() []Setting { return Store{}.settings(nil) }

// settings is the table of cluster settings. Each has a field in admin.Settings. Those that are
// stored by a single command collect their changes in batch.
func (s Store) settings(batch *directory.SetSettings) []Setting {
	const accounts, replication, incoming = "Accounts", "Replication", "Incoming mail"
	const newPolicy = "This changes the MTA-STS policy, so you must publish the new _mta-sts record of each domain."
	d := s.Directory
	return append([]Setting{{
		Name: "quota", Label: "Default quota", Group: accounts, Type: sizeLimit(), Default: "none",
		Help:  "Default quota for new accounts, such as 2GiB; 0 for no limit.",
		store: batched(func() int64 { return d.Settings().Quota }, func(n int64) { batch.Quota = &n }),
	}, {
		Name: "replicas", Label: "Replicas", Group: replication, Type: number("1", "3", "5"), Default: "3",
		Help:    "Number of replicas of each mailbox shard: 1, 3 or 5.",
		Warning: "Replicas will be copied or deleted to match, as far as there are enough nodes. With one replica, a failed disk loses mail.",
		store:   batched(func() int { return d.Settings().Replicas }, func(n int) { batch.Replicas = &n }),
	}, {
		Name: "shards", Label: "Shards", Group: replication, Type: number(), Default: "16", Feature: feature.NewShards,
		Help:    "Number of mailbox shards, which can only be raised. Existing accounts stay where they are until covey cluster rebalance.",
		Warning: "Shards cannot be removed again.",
		store:   stored(func() int { return int(d.Growth().Shards) }, s.AddShards),
	}, {
		Name: "rebuild_after", Label: "Rebuild after", Group: replication, Type: duration(), Default: "10m",
		Help:    "Rebuild a node's replicas on other nodes after it has been down this long, such as 10m.",
		Warning: "If a restart takes longer than this, all of the node's mail is copied to other nodes.",
		store:   batched(func() int64 { return inSeconds(d.Settings().RebuildAfter) }, func(n int64) { batch.RebuildAfter = new(fromSeconds(n)) }),
	}, {
		Name: "leader_zone", Label: "Leader zone", Group: replication, Type: text("ZONE"), Feature: feature.LeaderZone,
		Help:    "Keep the leaders of all shards on the nodes in this zone while they are healthy; empty to spread them over all nodes.",
		Warning: "The users of each shard whose leader moves have to reconnect.",
		store:   stored(d.LeaderZone, d.SetLeaderZone),
	}, {
		Name: "keep_deleted", Label: "Keep deleted mail", Group: accounts, Type: retention(), Default: "7d", Feature: feature.KeepDeleted,
		Help:        "Keep deleted mail and removed accounts for this long, such as 7d, so that covey undelete can recover them; 0 or off to delete them immediately.",
		LowerOnHost: true, // it purges recoverable mail, which a stolen session or token must not be able to do
		store:       batched(func() int64 { return inSeconds(d.Settings().KeepDeleted) }, func(n int64) { batch.KeepDeleted = new(fromSeconds(n)) }),
	}, {
		Name: "compression", Label: "Compress stored mail", Group: "Disk space", Type: onOff(), Default: "on", Feature: feature.Compression,
		Help:  "Compress the log in the background. Older releases cannot read the result. While this is off, compaction and erasure write mail back uncompressed, so an erasure grows the log to its uncompressed size.",
		store: switched(d.Compression, d.EnableCompression, d.DisableCompression),
	}, {
		Name: "admin_two_factor", Label: "Two-factor authentication for administrators", Group: accounts, Type: onOff(), Default: "off", Feature: feature.AdminTwoFactor,
		Help:    "Require two-factor authentication for accounts that have a role. Their mail clients then need app passwords.",
		Warning: "While it is on, administrators who have not set it up, including you, must do so before they can continue, and their mail clients need app passwords.",
		store: stored(d.AdminsRequireTwoFactor, func(ctx context.Context, on bool) error {
			return d.RequireTwoFactor(ctx, directory.RequireTwoFactor{Required: on})
		}),
	}, {
		Name: "user_forwarding", Label: "Forwarding by users", Group: accounts, Type: onOff(), Default: "on", Feature: feature.Forwarding,
		Help:  "Let users forward their own mail in webmail. Turning this off also suspends the forwarding that they have set up.",
		store: switched(d.UserForwarding, d.AllowUserForwarding, d.ForbidUserForwarding),
	}, {
		Name: "junk_filing", Label: "File spam in Junk", Group: incoming, Type: onOff(), Default: "on", Feature: feature.SpamFilter,
		Help: "File spam in Junk (on), or only add a header to it (off).",
		store: stored(func() bool { return d.JunkSettings().Filing },
			func(ctx context.Context, on bool) error { return d.SetJunk(ctx, directory.SetJunk{Filing: &on}) }),
	}, {
		Name: "junk_expiry", Label: "Delete old mail from Junk", Group: incoming, Type: onOff(), Default: "on", Feature: feature.SpamFilter,
		Help: "Delete messages 30 days after they enter Junk or this is turned on, whichever is later.",
		store: stored(func() bool { return !d.JunkSettings().ExpirySince.IsZero() },
			func(ctx context.Context, on bool) error { return d.SetJunk(ctx, directory.SetJunk{Expiry: &on}) }),
	}, {
		Name: "spam_signals", Label: "Spam signals", Group: incoming, Type: onOff(), Default: "on", Feature: feature.SpamSignals,
		Help:  "Treat mail as spam if several signals agree, such as no reverse DNS, an invalid HELO name and failed SPF.",
		store: switched(d.SpamSignals, d.EnableSpamSignals, d.DisableSpamSignals),
	}, {
		Name: "spam_autolearn", Label: "Automatic spam learning", Group: incoming, Type: onOff(), Default: "on", Feature: feature.SpamAutolearn,
		Help: "Let the spam filter learn from imports, and from mail that users have read and kept while it lacks examples of good mail.",
		store: stored(func() bool {
			on, _ := d.SpamAutolearn()
			return on
		}, func(ctx context.Context, on bool) error {
			if on {
				return d.EnableSpamAutolearn(ctx)
			}
			return d.DisableSpamAutolearn(ctx)
		}),
	}, {
		Name: "authserv_id", Label: "Name in Authentication-Results", Group: incoming, Type: text("NAME"), Feature: feature.ClusterSettings,
		Help:  "Name of the cluster in Authentication-Results headers; empty for the host name of its first node.",
		store: stored(func() string { return d.AuthservID(s.Hostname) }, d.SetAuthservID),
	}, {
		Name: "hourly_send_limit", Label: "External recipients per account per hour", Group: "Sending limits", Type: limit(), Default: "default", Feature: feature.SendLimits,
		Help:  "Hold an account's outbound mail above this many external recipients in an hour: a number, none (0 in JSON), or default (-1 in JSON), which is 1000 unless outbound_recipients is raised or off.",
		store: s.sendLimit(func(l *directory.SendLimits) *int { return &l.Hourly }),
	}, {
		Name: "daily_send_limit", Label: "External recipients per account per day", Group: "Sending limits", Type: limit(), Default: "default", Feature: feature.SendLimits,
		Help:  "Hold an account's outbound mail above this many external recipients in a day: a number, none (0 in JSON), or default (-1 in JSON), which is 3000 unless outbound_recipients is raised or off.",
		store: s.sendLimit(func(l *directory.SendLimits) *int { return &l.Daily }),
	}, {
		Name: "bounce_limit", Label: "Percentage of recipients that may bounce", Group: "Sending limits", Type: limit(), Default: "default", Feature: feature.SendLimits,
		Help:  "Hold an account's outbound mail if more than this percentage of its recipients, and at least 50, bounce in a day: a number, none (0 in JSON), or default (-1 in JSON), which is 30 unless outbound_recipients is off.",
		store: s.sendLimit(func(l *directory.SendLimits) *int { return &l.Bounces }),
	}, {
		Name: "client_hostname", Label: "Host name for mail clients", Group: public, Type: text("NAME"), Feature: feature.ClientHostname, Warning: newPolicy,
		Help:  "Host name that mail clients are told to use, which should resolve to all nodes; empty for each node's own name.",
		store: stored(d.ClientHostname, d.SetClientHostname),
	}, {
		Name: "mta_sts", Label: "MTA-STS mode", Group: public, Type: text("MODE", "testing", "enforce", "none"), Default: "testing", Feature: feature.MTASTS, Warning: newPolicy,
		Help:  "Mode of the MTA-STS policy for your domains: testing, enforce or none.",
		store: stored(d.MTASTS, d.SetMTASTS),
	}, {
		Name: "time_zone", Label: "Time zone", Group: incoming, Type: text("ZONE"), Default: "UTC", Feature: feature.TimeZone,
		Help:  "Time zone of the dates in Sieve scripts, such as Europe/Berlin. A new cluster has that of its first node.",
		store: stored(d.TimeZone, d.SetTimeZone),
	}}, slices.Concat(s.securitySettings(), s.mailSettings(), s.accountSettings(), s.brandSettings())...)
}

// securitySettings is the part of the table that concerns passwords and privacy.
func (s Store) securitySettings() []Setting {
	const group = "Passwords and privacy"
	d := s.Directory
	push := directory.WebPush{Directory: d}
	return []Setting{{
		Name: "min_password_length", Label: "Minimum password length", Group: group, Type: number(), Default: "8", Feature: feature.PasswordPolicy,
		Help:  "Minimum number of characters in a new password, from 8 to 64. Existing passwords keep working.",
		store: stored(func() int { return d.PasswordPolicy().MinLength }, d.SetMinPasswordLength),
	}, {
		Name: "strict_passwords", Label: "Strict password policy", Group: group, Type: onOff(), Default: "off", Feature: feature.PasswordPolicy,
		Help:  "Reject short and common passwords in the covey command, the API and imports too. The console and webmail always reject them.",
		store: switched(d.StrictPasswords, d.EnableStrictPasswords, d.DisableStrictPasswords),
	}, {
		Name: "trace_subjects", Label: "Subjects in traces", Group: group, Type: onOff(), Default: "off", Feature: feature.TraceSubjects,
		Help:    "Record the subjects of new messages in the mail log, and show them in traces.",
		Warning: "While it is on, administrators can read the subjects of the mail that they can trace. Subjects stay in the mail log until it is rotated.",
		store:   switched(d.TraceSubjects, d.EnableTraceSubjects, d.DisableTraceSubjects),
	}, {
		Name: "web_push", Label: "Push notifications", Group: group, Type: onOff(), Default: "on", Feature: feature.WebPush,
		Help:  "Let users be notified of new mail while webmail is closed. Nodes send encrypted notifications to the push service of each user's browser over HTTPS.",
		store: switched(push.Enabled, push.Enable, push.Disable),
	}, {
		Name: "webmail_url", Label: "Webmail URL", Group: "Accounts", Type: text("URL"), Feature: feature.WebmailURL,
		Help:  "Address of webmail in invitation links, such as https://mail.example.org; empty to use the host name for mail clients and the HTTPS port.",
		store: stored(d.WebmailURL, d.SetWebmailURL),
	}}
}

// accountSettings is the part of the table that concerns what all accounts have in common.
func (s Store) accountSettings() []Setting {
	login := directory.LoginDomain{Directory: s.Directory}
	privacy := directory.ClientPrivacy{Directory: s.Directory}
	trash := directory.TrashExpiry{Directory: s.Directory}
	return []Setting{{
		Name: "login_domain", Label: "Login domain", Group: "Accounts", Type: text("DOMAIN"), Feature: feature.LoginDomain,
		Help:  "Domain of login names that have none, such as alice. If it is empty, such names work only while the cluster has one domain.",
		store: stored(login.Get, login.Set),
	}, {
		Name: "hide_client", Label: "Hide the client's address", Group: "Passwords and privacy", Type: onOff(), Default: "on", Feature: feature.HideClient,
		Help:  "Keep a user's IP address and computer name out of the mail that the user submits. The mail log still has them.",
		store: switched(privacy.Hidden, privacy.Hide, privacy.Show),
	}, {
		Name: "trash_expiry", Label: "Delete old mail from Trash", Group: "Accounts", Type: compactRetention(), Default: "off", Feature: feature.TrashExpiry,
		Help:    "Delete messages this long after they enter Trash or this setting is changed, whichever is later: from 1h to 3650d, or off. A domain or an account can have its own value.",
		Warning: "While this is on, mail that users keep in Trash is deleted.",
		store:   timed(trash.Cluster, trash.SetCluster),
	}}
}

// mailSettings is the part of the table that concerns the exchange of mail with other servers.
func (s Store) mailSettings() []Setting {
	const queue = "Outbound queue"
	m := directory.MailSettings{Directory: s.Directory}
	postmaster := directory.NodePostmaster{Directory: s.Directory}
	return []Setting{{
		Name: "queue_lifetime", Label: "Queue lifetime", Group: queue, Type: retention(), Default: "5d", Feature: feature.MailSettings,
		Help:  "Retry outbound mail for this long before it bounces, from 1h to 14d. Messages that are already queued keep their expiry.",
		store: timed(m.QueueLifetime, m.SetQueueLifetime),
	}, {
		Name: "delay_warning", Label: "Delay warning", Group: queue, Type: retention(), Default: "4h", Feature: feature.MailSettings,
		Help:  "Warn the sender once if a message is still queued after this long, from 10m to 14d; 0 or off for no warning.",
		store: timed(m.DelayWarning, m.SetDelayWarning),
	}, {
		Name: "mx_hostnames", Label: "MX host names", Group: public, Type: text("NAMES"), Feature: feature.MailSettings,
		Help:    "Host names for the MX records of all domains, separated by commas, which must lead to this cluster; empty for the names of the nodes.",
		Warning: "This changes the MTA-STS policy, so you must publish the new _mta-sts record of each domain. Senders that enforce the policy stop delivering to a name that you remove.",
		store:   stored(func() string { return strings.Join(m.MXHostnames(), ",") }, m.SetMXHostnames),
	}, {
		Name: "spf_include", Label: "Shared SPF record", Group: public, Type: text("NAME"), Feature: feature.MailSettings,
		Help:  "Name of an SPF record that lists the nodes and that all domains include, such as _spf.example.org; empty to list the nodes in each domain's record.",
		store: stored(m.SPFInclude, m.SetSPFInclude),
	}, {
		Name: "postmaster", Label: "Postmaster of the servers", Group: public, Type: text("ADDRESS"), Feature: feature.NodePostmaster,
		Help:  "Account or alias that receives the mail for postmaster without a domain and at a node's host name; empty for the postmaster of the first domain. Each domain keeps its own postmaster mail.",
		store: stored(postmaster.Get, postmaster.Set),
	}, {
		Name: "advertise_scram", Label: "Advertise SCRAM in SMTP and ManageSieve", Group: public, Type: onOff(), Default: "off", Feature: feature.MailSettings,
		Help:  "List SCRAM-SHA-256 among the login mechanisms of SMTP and ManageSieve, which stops some versions of Roundcube and SnappyMail from logging in. A client that requests SCRAM can use it either way, except through Postfix, which rejects mechanisms that the auth socket does not list.",
		store: switched(m.AdvertisesSCRAM, m.AdvertiseSCRAM, m.HideSCRAM),
	}}
}

// Account returns the account options. Each has a field in admin.UserRequest, which
// control.Server.UpdateUser applies. An option without a Default is an action, and has no state.
func Account() []Setting {
	return []Setting{{
		Name: "quota", Label: "Quota", Type: sizeLimit(), Default: "-1",
		Help: "Storage quota, such as 2GiB or 500M; 0 for no limit.",
	}, {
		Name: "disabled", Label: "Disabled", Type: onOff(), Default: "off",
		Help: "Disable login. The account still receives mail.",
	}, {
		Name: "room", Label: "Room", Type: onOff(), Default: "off", Feature: feature.Rooms,
		Help:    "Treat the account as a meeting room, which accepts the invitations of colleagues if it is free.",
		Warning: "While this is on, the account answers invitations by itself, its events cannot overlap, and lists of everyone leave it out.",
	}, {
		Name: "migrating", Label: "Migrating", Type: onOff(), Default: "off", Feature: feature.MigratingAccounts, OperatorOnly: true,
		Help:    "Defer the account's mail and logins, as covey import does between passes.",
		Warning: "While this is on, the user cannot log in and new mail is deferred. An import that is in progress relies on that.",
	}, {
		Name: "on_old_server", Label: "On the old server", Type: onOff(), Default: "off", Feature: feature.Routes, OperatorOnly: true,
		Help:    "Send the account's mail to the old server of its split domain, and defer its logins.",
		Warning: "While this is on, the user cannot log in here. Afterward, mail is deferred until the final import pass.",
	}, {
		Name: "no_second_factor", field: "noSecondFactor", Label: "Turn off two-factor authentication", Type: onOff(),
		Help: "Turn off the account's two-factor authentication until the user sets it up again, for example after the user has lost their device.",
	}, {
		Name: "no_app_passwords", field: "noAppPasswords", Label: "Remove app passwords", Type: onOff(),
		Help: "Delete the account's existing app passwords. The user can create new ones.",
	}, {
		Name: "no_filters", field: "noFilters", Label: "Turn off filters", Type: onOff(), Feature: feature.DisableFilters, OperatorOnly: true,
		Help:    "Turn off the account's filters and Sieve script. They are kept, and the user can turn them on again.",
		Warning: "New mail will no longer be filed, redirected or discarded by them.",
	}}
}

// switched returns the accessor of a setting that has one method to turn it on and one to turn it off.
func switched(get func() bool, enable, disable func(context.Context) error) accessor {
	return stored(get, func(ctx context.Context, on bool) error {
		if on {
			return enable(ctx)
		}
		return disable(ctx)
	})
}

// timed returns the accessor of a duration, which Values holds in seconds.
func timed(get func() time.Duration, set func(context.Context, time.Duration) error) accessor {
	return stored(func() int64 { return inSeconds(get()) },
		func(ctx context.Context, seconds int64) error { return set(ctx, fromSeconds(seconds)) })
}
