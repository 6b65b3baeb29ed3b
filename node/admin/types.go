package admin

import (
	"strings"
	"time"

	"github.com/covey-mail/covey"
)

// Operation names, each with its request and response type.
const (
	DomainAdd    = "domain.add"    // Name → Done
	DomainRemove = "domain.remove" // Name → Done
	DomainList   = "domain.list"   // Empty → []Domain
	DomainDNS    = "domain.dns"    // DNSRequest → DNSAnswer
	KeyList      = "key.list"      // Name → []Key; an empty name selects all domains
	KeyImport    = "key.import"    // KeyRequest → Key
	KeyRotate    = "key.rotate"    // Name → Key
	KeyRemove    = "key.remove"    // KeyRequest → Key: the key that now signs, if any
	UserAdd      = "user.add"      // UserRequest → User
	UserSet      = "user.set"      // UserRequest → User
	UserRemove   = "user.remove"   // Name → Removed
	UserShow     = "user.show"     // Name → User
	UserList     = "user.list"     // Page → []User
	UserImport   = "user.import"   // ImportRequest → ImportResult
	AliasAdd     = "alias.add"     // Alias → Done
	AliasSet     = "alias.set"     // Alias → Done
	AliasRemove  = "alias.remove"  // Name → Removed
	AliasList    = "alias.list"    // Page → []Alias
	AliasShow    = "alias.show"    // Name → Alias
	AliasesTo    = "alias.to"      // Name → []Alias with that target
	NodeStatus   = "status"        // Empty → Status
	NodeDrain    = "node.drain"    // NodeRequest → NodeMove
	NodeRemove   = "node.remove"   // NodeRequest → NodeMove
	NodeReplace  = "node.replace"  // NodeRequest → NodeMove
	NodeLoss     = "node.loss"     // NodeRequest → Loss
	NodeGiveUp   = "node.giveup"   // NodeRequest → Done
	UserInShard  = "user.inshard"  // ShardPage → []User
	ClusterSet   = "cluster.set"   // Settings → Settings
	QueueList    = "queue.list"    // QueueRequest → QueueAnswer
	QueueReplies = "queue.replies" // Replies → Replies
	OutgoingMail = "outgoing"      // OutgoingRequest → OutgoingPage
	Trace        = "trace"         // TraceRequest → TraceAnswer
	SecretList   = "secret.list"   // Empty → []Secrets
	SecretRotate = "secret.rotate" // Empty → Secrets
	NodeHealth   = "health"        // Empty → Health
	NodeCheck    = "check"         // Empty → CheckResult
	Compare      = "compare"       // Empty → []Comparison
)

// Empty is a request without fields.
type Empty struct{}

// Done is a response without fields.
type Done struct{}

// Removed is the result of removing an account or alias.
type Removed struct {
	Outside bool `json:"outside,omitempty"` // it may reappear, because it is still in the SQL database

	// For accounts.
	ID        covey.AccountID `json:"id,omitempty"`
	KeptUntil time.Time       `json:"kept_until,omitzero"` // how long it can be recovered; zero if it was purged

	HeldMessages int `json:"held_messages,omitempty"` // outbound messages that stay queued, because the account was on hold
}

// Name is a request that names a domain, an account or an alias.
type Name struct {
	Name string `json:"name"`
}

// A Domain is a domain that Covey accepts mail for.
type Domain struct {
	Name     string `json:"name"`
	Accounts int    `json:"accounts"`
	Aliases  int    `json:"aliases"`
	AliasOf  string `json:"alias_of,omitempty"` // for a domain alias: the domain that it stands for

	RequireTwoFactor bool   `json:"require_two_factor,omitempty"` // its accounts must use two-factor authentication
	Language         string `json:"language,omitempty"`           // of notices to users who have not chosen one; empty for English
	Colleagues       bool   `json:"colleagues,omitempty"`         // see ColleaguesRequest

	Options *Options `json:"options,omitempty"` // nil if it has none; a pointer keeps Domain comparable

	Usage *DomainUsage `json:"usage,omitempty"` // only on request
}

// DomainLanguage is the operation that sets a domain's default language.
const DomainLanguage = "domain.language" // LanguageRequest → Done

// A LanguageRequest sets the language of notices to a domain's users who have not chosen one.
type LanguageRequest struct {
	Domain   string `json:"domain"`
	Language string `json:"language"` // a tag such as "de" or "en"
}

// A UserRequest creates or changes an account. Nil fields are left unchanged.
type UserRequest struct {
	Address  string  `json:"address"`
	Password *string `json:"password,omitempty"` // plain text
	Hash     *string `json:"hash,omitempty"`     // with a {SCHEME} prefix; alternative to Password
	Quota    *int64  `json:"quota,omitempty"`    // bytes; 0 for no limit, -1 for the default
	Disabled *bool   `json:"disabled,omitempty"`

	Forward *Forwarding `json:"forward,omitempty"` // ignored for a new account

	// Migrating makes the account defer mail and logins while its mail is imported. It is ignored
	// when creating an account.
	Migrating *bool `json:"migrating,omitempty"`

	// OnOldServer makes the account migrating, and sends its mail along the split route of its domain.
	// False stops that, and leaves the account migrating.
	OnOldServer *bool `json:"on_old_server,omitempty"`

	// Room makes the account a meeting room, which colleagues book by inviting it. It is ignored when
	// creating an account.
	Room *bool `json:"room,omitempty"`

	// Info holds profile fields such as name, address and phone. An empty value removes a field,
	// and fields not listed are kept. A new account does not get them, but its password is
	// compared with the name.
	Info map[string]string `json:"info,omitempty"`

	// Options changes options by name, such as "deny", to the text that `covey user set` accepts. The
	// others are kept. A request that creates an account cannot have any.
	Options map[string]string `json:"options,omitempty"`

	NoPassword bool `json:"noPassword,omitempty"` // create the account without a password, for single sign-on

	// For recovering from a lost or stolen device. Ignored when creating an account.
	NoSecondFactor bool `json:"noSecondFactor,omitempty"` // turn off two-factor authentication
	NoAppPasswords bool `json:"noAppPasswords,omitempty"` // remove all app passwords

	// NoFilters turns off the account's filters and Sieve script, with which an intruder may have
	// redirected its mail. It is ignored when creating an account.
	NoFilters bool `json:"noFilters,omitempty"`
}

// A User describes an account.
type User struct {
	Address  string          `json:"address"`
	ID       covey.AccountID `json:"id"`
	Shard    covey.ShardID   `json:"shard"`
	Quota    int64           `json:"quota"` // bytes; 0 for no limit
	Disabled bool            `json:"disabled"`
	Created  time.Time       `json:"created"`
	Bytes    int64           `json:"bytes"`    // -1 if the shard is unreachable
	Messages int64           `json:"messages"` // -1 if the shard is unreachable
	Nodes    []string        `json:"nodes"`    // nodes with a replica of the shard
	Leader   string          `json:"leader"`   // leader node, which runs the sessions; empty if unknown
	Host     string          `json:"host"`     // the leader's host name; empty if unknown

	Role Role `json:"role,omitempty"`
	Room bool `json:"room,omitempty"` // see UserRequest

	Blocked LoginBlock `json:"blocked,omitempty"`
	Options Options    `json:"options,omitempty"`

	DomainSuspended bool `json:"domain_suspended,omitempty"` // so it can neither log in nor send

	Migrating   bool     `json:"migrating,omitempty"` // see UserRequest
	OnOldServer bool     `json:"on_old_server,omitempty"`
	Serves      []string `json:"serves,omitempty"` // what depends on it, such as "the sender of host mail"; omitted in lists

	// MigrationID changes whenever the account starts migrating. It is omitted in lists.
	MigrationID string `json:"migrationId,omitempty"`

	Forward *Forwarding `json:"forward,omitempty"` // only when a single account is shown

	Origin string            `json:"origin,omitempty"` // "outside" if from the SQL database; "withdrawn" if since deleted from it
	Info   map[string]string `json:"info,omitempty"`   // see UserRequest; omitted in lists

	Deleted *DeletedTotal `json:"deleted,omitempty"` // deleted mail that can be recovered; omitted in lists and if there is none

	SecondFactor bool     `json:"secondFactor,omitempty"` // two-factor authentication is on; omitted in lists
	AppPasswords []string `json:"appPasswords,omitempty"` // names only; omitted in lists

	Identities []Identity `json:"identities,omitempty"` // linked OpenID Connect users; omitted in lists

	InvitationExpires time.Time `json:"invitation_expires,omitzero"` // zero unless it has an unused invitation
	InvitationExpired time.Time `json:"invitation_expired,omitzero"` // replaces InvitationExpires once that has passed
	AwaitsPassword    bool      `json:"awaits_password,omitempty"`   // it was invited, and has no way to log in yet
}

// A Page requests part of a list that is sorted by name.
type Page struct {
	Prefix string `json:"prefix,omitempty"`
	After  string `json:"after,omitempty"` // last name of the previous page
	Limit  int    `json:"limit,omitempty"` // default 1,000
	Names  bool   `json:"names,omitempty"` // for accounts: include the person's name in User.Info
}

// An Alias is an address whose mail is delivered to other addresses. An empty local part, written
// @domain, is the domain's catch-all.
type Alias struct {
	Address string   `json:"address"`
	Targets []string `json:"targets"`
	Problem string   `json:"problem,omitempty"` // in responses: why some targets do not receive its mail
	Missing []string `json:"missing,omitempty"` // targets that no longer exist
	Origin  string   `json:"origin,omitempty"`  // "outside" if from the SQL database

	// In responses, Missing also has the targets whose address has a new owner. Targets leaves those out,
	// so that it can be sent back without adding that owner.
	Removed  []string `json:"removed,omitempty"`  // for AliasesTo: the targets whose account has been removed and can be recovered
	Matching []string `json:"matching,omitempty"` // for AliasesTo: the targets that stand for the address

	Locked bool `json:"locked,omitempty"` // when shown to a domain admin: only an operator can change it

	// In a request, nil leaves an option unchanged. In a response, it means false.
	List        *bool `json:"list,omitempty"`         // members may not send as the alias
	MembersOnly *bool `json:"members_only,omitempty"` // only members may send to the alias

	// Everyone says whether the targets have @domain, which stands for all accounts of the alias's own
	// domain that are not disabled. A request can add or remove that target with it.
	Everyone *bool `json:"everyone,omitempty"`

	// Except lists the accounts that Everyone leaves out. In a request, it replaces them unless it is nil.
	Except []string `json:"except,omitzero"`

	// NamedSenders means that only the Senders may send to the alias, whatever MembersOnly says. In a
	// request, Senders replaces them unless it is empty, and turns the option on. MissingSenders is
	// to Senders what Missing is to Targets.
	NamedSenders   *bool    `json:"named_senders,omitempty"`
	Senders        []string `json:"senders,omitempty"`
	MissingSenders []string `json:"missing_senders,omitempty"`

	Warnings []string `json:"warnings,omitempty"` // for AliasShow: likely mistakes
}

// An ImportRequest holds a batch of lines from an import file.
type ImportRequest struct {
	First  int      `json:"first"` // line number of Lines[0]
	Lines  []string `json:"lines"`
	Quotas []int64  `json:"quotas,omitempty"` // one per line, for new accounts: bytes, 0 for no limit, -1 for the default
	Names  []string `json:"names,omitempty"`  // one per line: the person's name, for an account that has none yet; may be empty

	// NoPassword has one flag per line: the line is only an address. A new account is created without
	// a password, and an existing one keeps its own.
	NoPassword []bool `json:"no_password,omitempty"`
	// Disabled has one flag per line: a new account is created disabled. An existing account that is
	// enabled keeps its status and its password.
	Disabled []bool `json:"disabled,omitempty"`
	// Verbatim accepts cleartext passwords that look like a placeholder or a hash, such as NULL.
	Verbatim bool `json:"verbatim,omitempty"`
	// OnOldServer applies to the new accounts; see UserRequest.
	OnOldServer bool `json:"on_old_server,omitempty"`
}

// An ImportResult counts the outcomes of an import.
type ImportResult struct {
	Added   int      `json:"added"`
	Updated int      `json:"updated"`
	Same    int      `json:"unchanged"`
	Errors  []string `json:"errors,omitempty"` // with line numbers; at most 100 per request
	Failed  int      `json:"failed"`

	Named        int `json:"named,omitempty"`         // accounts that were given a name
	NamesSkipped int `json:"names_skipped,omitempty"` // names that were not stored because some nodes run an older version

	NoPassword   int      `json:"no_password,omitempty"`   // accounts that were created without a password
	Disabled     int      `json:"disabled,omitempty"`      // accounts that were created disabled
	StillEnabled []string `json:"still_enabled,omitempty"` // existing accounts that are enabled, although the file marks them as disabled

	// These are set by the client that reads the file.
	IgnoredColumns []string `json:"ignored_columns,omitempty"`
	Guests         []int    `json:"guest_lines,omitempty"` // lines that were skipped because they are for guests in Microsoft 365

	SystemAccounts []int `json:"system_account_lines,omitempty"` // lines of a shadow file that were skipped because they have no password

	// The client also sets these, for the secondary addresses in the file.
	Aliases           int      `json:"aliases,omitempty"`            // aliases that were created
	AliasConflicts    []string `json:"alias_conflicts,omitempty"`    // why others were not, with line numbers
	ExternalAddresses []string `json:"external_addresses,omitempty"` // skipped, because their domains are not local
}

// Health reports whether a node is ready.
type Health struct {
	Reason string `json:"reason"` // why it is not ready; empty if it is
}

// A NodeRequest names a node by its ID, an ID prefix or its host name.
type NodeRequest struct {
	Node string `json:"node"`
	By   string `json:"by,omitempty"`   // for NodeReplace: the replacement
	Undo bool   `json:"undo,omitempty"` // for NodeDrain: let the node hold replicas again

	// AcceptLoss, for NodeRemove, discards the mail in shards whose only replica is on the
	// unreachable node. Those shards are recreated empty.
	AcceptLoss bool `json:"accept_loss,omitempty"`

	// Finish, for NodeRemove and NodeReplace, makes the responding node repeat the operation when the
	// replicas have moved. If that node restarts first, the other stays in the cluster, drained.
	Finish bool `json:"finish,omitempty"`
}

// Loss lists the shards whose mail is lost if a node is removed with AcceptLoss.
type Loss struct {
	Shards []covey.ShardID `json:"shards"`
}

// A ShardPage requests part of a shard's accounts, ordered by ID.
type ShardPage struct {
	Shard covey.ShardID   `json:"shard"`
	After covey.AccountID `json:"after,omitempty"` // last ID of the previous page
}

// A NodeMove reports the progress of moving replicas off a node. The caller repeats the operation
// until Done is true.
type NodeMove struct {
	Done   bool            `json:"done"`
	Shards []covey.ShardID `json:"shards"` // shards that still have a replica on the node
	// Waiting explains what an unfinished move is waiting for and what the operator can do.
	Waiting string `json:"waiting,omitempty"`
	// Warning lists the shards that a finished move leaves with fewer replicas than configured.
	Warning string `json:"warning,omitempty"`
	// Standby means that the node is a standby, which keeps its replicas until it is removed.
	Standby bool `json:"standby,omitempty"`
	// Paired means that a finished replacement leaves a pair, with the new node as its standby.
	Paired bool `json:"paired,omitempty"`
}

// Settings are the cluster-wide settings. In a request, nil fields are left unchanged.
type Settings struct {
	Quota        *int64 `json:"quota,omitempty"`         // default for new accounts, in bytes; 0 for no limit
	Replicas     *int   `json:"replicas,omitempty"`      // 1, 3 or 5
	RebuildAfter *int64 `json:"rebuild_after,omitempty"` // seconds
	KeepDeleted  *int64 `json:"keep_deleted,omitempty"`  // seconds for which deleted mail and removed accounts are kept; 0 for not at all

	LeaderZone *string `json:"leader_zone,omitempty"` // the zone whose nodes lead while they are healthy; empty for any

	Compression *bool `json:"compression,omitempty"` // nodes compress their sealed log segments

	Shards        *int `json:"shards,omitempty"`         // mailbox shards; can only be raised
	PendingShards int  `json:"pending_shards,omitempty"` // in a response: the shards that are still being added

	UserForwarding *bool `json:"user_forwarding,omitempty"`  // users may forward their own mail
	AdminTwoFactor *bool `json:"admin_two_factor,omitempty"` // accounts that have a role must use two-factor authentication

	MinPasswordLength *int  `json:"min_password_length,omitempty"` // in characters
	StrictPasswords   *bool `json:"strict_passwords,omitempty"`    // the password policy also applies to the CLI, the API and imports

	TraceSubjects *bool `json:"trace_subjects,omitempty"` // the mail log records subjects
	WebPush       *bool `json:"web_push,omitempty"`       // browsers are notified of new mail while webmail is closed

	JunkFiling *bool   `json:"junk_filing,omitempty"` // spam is filed in Junk
	JunkExpiry *bool   `json:"junk_expiry,omitempty"` // messages expire 30 days after they enter Junk
	AuthservID *string `json:"authserv_id,omitempty"` // the name in Authentication-Results; empty restores the default

	TrashExpiry *int64  `json:"trash_expiry,omitempty"` // seconds after which messages in Trash are deleted; 0 for never
	LoginDomain *string `json:"login_domain,omitempty"` // the domain of login names that have none
	HideClient  *bool   `json:"hide_client,omitempty"`  // submitted mail does not show the user's IP address and computer name

	Postmaster *string `json:"postmaster,omitempty"` // receives the mail for <postmaster> and postmaster@NODE

	SpamSignals   *bool `json:"spam_signals,omitempty"`   // mail is spam if several signals agree
	SpamAutolearn *bool `json:"spam_autolearn,omitempty"` // the spam filter learns from imports and read mail

	// See SendLimits.
	HourlySendLimit *int `json:"hourly_send_limit,omitempty"`
	DailySendLimit  *int `json:"daily_send_limit,omitempty"`
	BounceLimit     *int `json:"bounce_limit,omitempty"`

	ClientHostname *string `json:"client_hostname,omitempty"` // the name that mail clients connect to; empty for each node's own
	MTASTS         *string `json:"mta_sts,omitempty"`         // mode of the MTA-STS policy: testing, enforce or none
	WebmailURL     *string `json:"webmail_url,omitempty"`     // the start of invitation links; empty to derive it from the listeners

	QueueLifetime *int64 `json:"queue_lifetime,omitempty"` // seconds for which new outbound mail is retried
	DelayWarning  *int64 `json:"delay_warning,omitempty"`  // seconds until the sender of queued mail is warned; 0 for never

	MXHostnames *string `json:"mx_hostnames,omitempty"` // the names in MX records, separated by commas; empty for the nodes' own
	SPFInclude  *string `json:"spf_include,omitempty"`  // the SPF record that domains include; empty to list the nodes in each

	AdvertiseSCRAM *bool `json:"advertise_scram,omitempty"` // SMTP and ManageSieve list SCRAM among their mechanisms

	BrandName *string `json:"brand_name,omitempty"` // shown instead of Covey in webmail and the console
	Logo      *string `json:"logo,omitempty"`       // a PNG file in a data URL
	HelpURL   *string `json:"help_url,omitempty"`   // where users get help

	TimeZone        *string `json:"time_zone,omitempty"`        // of dates in Sieve scripts: an IANA name or a POSIX TZ rule; empty for UTC
	SieveExtensions string  `json:"sieve_extensions,omitempty"` // in a response: those that all nodes support, separated by spaces
}

// JunkStatus describes the cluster's spam settings.
type JunkStatus struct {
	Filing bool   `json:"filing"`
	Expiry bool   `json:"expiry"`
	Advice string `json:"advice,omitempty"` // set until the operator of an upgraded cluster has decided

	SignalsUndecided bool `json:"signals_undecided,omitempty"` // spam signals are off because the cluster was upgraded
}

// Secrets lists the cluster secrets that a node accepts. The first is the one that it uses.
type Secrets struct {
	Node    string   `json:"node"`
	Secrets []string `json:"secrets"`         // fingerprints
	Error   string   `json:"error,omitempty"` // why the node's secrets are unknown
}

// A Peer is a cluster member, as seen by the responding node.
type Peer struct {
	Node        string    `json:"node"`
	Hostname    string    `json:"hostname"` // empty if unknown
	Address     string    `json:"address"`  // address of its peer listener
	Zone        string    `json:"zone,omitempty"`
	Version     string    `json:"version"`
	State       string    `json:"state"` // alive, dead, left, refused (its disk was rolled back), removed (only for the responding node) or unknown
	Since       time.Time `json:"since"` // when the responding node saw this state begin
	Role        string    `json:"role"`  // active, standby or draining
	Leads       int       `json:"leads"` // number of shards that it leads, including the directory
	Replicas    int       `json:"replicas"`
	DiskFree    int64     `json:"disk_free"`
	LogBytes    int64     `json:"log_bytes"`
	Connections int64     `json:"connections"`         // client connections
	DiskFull    bool      `json:"disk_full,omitempty"` // it accepts no mail, and other nodes lead its shards

	Unresponsive bool      `json:"unresponsive,omitempty"` // its state is alive, but it did not answer this request within a second
	NotReady     string    `json:"not_ready,omitempty"`    // why another node fails /readyz; empty if it did not respond or runs an older release
	Move         *NodeMove `json:"move,omitempty"`         // the progress of a draining node
	Removing     bool      `json:"removing,omitempty"`     // the responding node will remove it when it is drained

	Level     uint32 `json:"level,omitempty"`      // the highest cluster level that it supports; 0 if the responding node runs an older release
	HoldsBack bool   `json:"holds_back,omitempty"` // another node supports a higher level, which the cluster cannot reach until this one is upgraded

	LacksJoin bool `json:"lacks_join,omitempty"` // with an empty disk, it would create a new cluster; false if unknown

	Main    bool     `json:"main,omitempty"`    // it is the main node of a pair
	Standby *Standby `json:"standby,omitempty"` // the state of its copy, if it is a standby

	Disk *DiskUsage `json:"disk,omitempty"` // nil if it did not respond or runs an older release

	Packing *Packing `json:"packing,omitempty"` // nil if it has no such work, or did not respond

	WithoutChecksums int    `json:"databases_without_checksums,omitempty"` // 0 also if it did not respond or runs an older release
	ChecksumsDetail  string `json:"checksums_detail,omitempty"`            // what their conversion is doing or waiting for
}

// Replica is one member of a Raft group.
type Replica struct {
	Node    string `json:"node"`
	Learner bool   `json:"learner,omitempty"`
	Standby bool   `json:"standby,omitempty"` // a learner that stays one, because its node is a standby
	Lag     uint64 `json:"lag"`               // committed entries that it lacks, according to the leader
	Silent  bool   `json:"silent,omitempty"`  // not responding to the leader
	Copying bool   `json:"copying,omitempty"` // receiving a snapshot
	Stopped bool   `json:"stopped,omitempty"` // the group no longer runs on that node: see Shard.Stopped
	Damaged bool   `json:"damaged,omitempty"` // its database is damaged: see Shard.Repairs

	// Behind is when the replica began to lack committed entries, according to the leader. It is
	// set only after the lag has lasted several seconds.
	Behind *time.Time `json:"behind_since,omitempty"`

	Copy CopyProgress `json:"copy,omitzero"` // set once the leader has begun to send the snapshot
}

// CopyProgress describes a snapshot that is being sent to a replica.
type CopyProgress struct {
	Sent      int64 `json:"sent_bytes"`
	Size      int64 `json:"total_bytes"`
	Remaining int64 `json:"remaining_seconds,omitempty"` // an estimate; 0 if it is not known yet
}

// Status is the state of a node.
type Status struct {
	Node     string    `json:"node"`
	Version  string    `json:"version"`
	Hostname string    `json:"hostname"`
	Started  time.Time `json:"started"`
	Ready    bool      `json:"ready"`
	Reason   string    `json:"reason,omitempty"` // why it is not ready
	Data     string    `json:"data"`
	DiskFree int64     `json:"disk_free"`
	DiskFull bool      `json:"disk_full"`
	LogBytes int64     `json:"log_bytes"`
	Segments int       `json:"segments"`
	Domains  int       `json:"domains"`
	Accounts int64     `json:"accounts"`
	Cluster  string    `json:"cluster"`
	Listen   []Listen  `json:"listen"`
	Peers    []Peer    `json:"nodes"`
	Shards   []Shard   `json:"shards"`

	ClusterLevel uint32 `json:"cluster_level,omitempty"` // the level in use; 0 if the responding node runs an older release

	Upgrade *Upgrade `json:"upgrade,omitempty"` // omitted unless an upgrade has yet to be finalized

	Migrating *Migrating `json:"migrating,omitempty"` // omitted if no account is being migrated

	NearlyFull *NearlyFull `json:"nearly_full,omitempty"` // omitted if no account uses 80% of its quota

	Junk *JunkStatus `json:"junk,omitempty"`

	TimeZone string `json:"time_zone,omitempty"` // see Settings

	CompressionAdvice string `json:"compression_advice,omitempty"` // set until the operator of an upgraded cluster has decided on compression

	ShardAdvice string `json:"shard_advice,omitempty"` // set if there are more nodes than shards

	FilterNotices []string `json:"filter_notices,omitempty"` // that the spam filter or its automatic learning is off, with advice
	SendingAdvice string   `json:"sending_advice,omitempty"` // set until the operator of an upgraded cluster has decided on sending limits

	AccountsProblem string `json:"accounts_problem,omitempty"` // why the account database cannot be used

	OutboundHold *OutboundHold `json:"outbound_hold,omitempty"` // set while all outbound mail is held
	Pauses       []Pause       `json:"pauses,omitempty"`        // of outbound mail, on the nodes that respond

	Recovered  bool            `json:"recovered,omitempty"`   // the cluster was once recovered from a lost majority
	LostShards []covey.ShardID `json:"lost_shards,omitempty"` // shards without a survivor, until they are restored or given up
	Renewing   []covey.ShardID `json:"renewing,omitempty"`    // shards that have yet to renew their UIDVALIDITY values

	Backup     *BackupStatus `json:"backup,omitempty"`
	Redundancy *Redundancy   `json:"redundancy,omitempty"`
	EarlyPurge *EarlyPurge   `json:"early_purge,omitempty"` // the last one, for a day

	// Warnings are the findings about the three fields above, queues, clocks and certificates. Those
	// that need attention now are also in Problems.
	Warnings []Finding `json:"warnings,omitempty"`

	Repairs []Repair `json:"repairs,omitempty"` // of damaged databases, on the nodes that respond

	Certificates []Certificate `json:"certificates,omitempty"` // the one that this node presents by default comes first

	DiskFullSince *time.Time `json:"disk_full_since,omitempty"` // omitted if the disk is not full, or was already full at startup
	Problems      []string   `json:"problems,omitempty"`        // warnings such as lagging replicas, one line each with advice
}

// Listen is one listener.
type Listen struct {
	Service string `json:"service"`
	Address string `json:"address"`
}

// A Shard is one Raft group, as seen by its leader or, if the leader does not respond, by another
// node.
type Shard struct {
	ID       covey.ShardID `json:"id"`
	Leader   string        `json:"leader"` // node ID; empty if unknown
	Term     uint64        `json:"term"`
	Applied  uint64        `json:"applied"`
	Commit   uint64        `json:"commit"`
	Stopped  string        `json:"stopped,omitempty"` // why the group no longer runs, and on which nodes
	Differ   []string      `json:"differ,omitempty"`  // nodes whose replica differs from the others
	LiveData int64         `json:"live_bytes"`
	Queued   int           `json:"queued"`                 // deliveries waiting for other shards
	Oldest   *time.Time    `json:"queued_since,omitempty"` // when the oldest of them was queued
	Wanted   []string      `json:"wanted"`                 // nodes that should have a replica
	Replicas []Replica     `json:"replicas"`

	Outgoing       int        `json:"outgoing"`                 // messages in the outbound queue
	OldestOutgoing *time.Time `json:"outgoing_since,omitempty"` // when the oldest of them became due
	NoPostmaster   []string   `json:"no_postmaster,omitempty"`  // domains for which some of them wait until there is a postmaster mailbox

	JournalBacklog []string `json:"journal_backlog,omitempty"` // domains whose journal reports are overdue

	Waiting    []string `json:"waiting_for,omitempty"` // nodes that a restore from backup is waiting for
	Restoring  []string `json:"restoring,omitempty"`   // nodes whose replica has not finished a restore
	Unverified bool     `json:"unverified,omitempty"`  // the leader did not respond, so the state of the replicas is unknown

	Repairs []Repair `json:"repairs,omitempty"` // of its replicas

	// Changing is set while a replica still needs a quorum of the previous voters too.
	Changing bool `json:"changing_voters,omitempty"`
}

// A QueueRequest requests the queued local deliveries.
type QueueRequest struct {
	Limit int `json:"limit,omitempty"` // deliveries; default 1,000
}

// A QueueAnswer lists queued local deliveries, oldest first.
type QueueAnswer struct {
	Total      int             `json:"total"`
	Deliveries []Queued        `json:"deliveries"`
	Silent     []covey.ShardID `json:"silent"` // shards that are missing because their leader did not respond

	// Incomplete is set for a domain admin if the queue was too long to search all of it for their domains.
	Incomplete bool `json:"incomplete,omitempty"`
}

// Queued is a local delivery that is waiting in one shard's queue because the shards of some
// recipients have not stored it yet.
type Queued struct {
	Shard      covey.ShardID     `json:"shard"`
	Delivery   string            `json:"delivery"`
	Sender     string            `json:"sender"` // empty for <>
	Since      time.Time         `json:"since"`
	Left       int               `json:"left"` // recipients still waiting
	Recipients []QueuedRecipient `json:"recipients"`
	Tries      int               `json:"tries"` // failed attempts under the shard's current leader
	Next       *time.Time        `json:"next,omitempty"`
	Error      string            `json:"error,omitempty"` // error of the last attempt
}

// A QueuedRecipient is a recipient of a queued delivery. Long recipient lists are truncated.
type QueuedRecipient struct {
	Address string        `json:"address"`
	Shard   covey.ShardID `json:"shard"`
}

// A CheckResult is the result of an integrity check.
type CheckResult struct {
	Shards    int      `json:"shards"`
	LiveBytes int64    `json:"live_bytes"` // bytes of messages read and verified against their checksums
	Problems  []string `json:"problems"`
	Warnings  []string `json:"warnings,omitempty"` // about how the check ran, not about the data

	// Incomplete is the number of Problems that only say that something was not checked.
	Incomplete int `json:"incomplete,omitempty"`
}

// A Comparison compares the running state hashes of a shard's replicas, or the digests of their
// contents, at one log index.
type Comparison struct {
	Shard    covey.ShardID     `json:"shard"`
	Index    uint64            `json:"index"` // 0 if no replica responded
	Differ   bool              `json:"differ"`
	Replicas []ComparedReplica `json:"replicas"`

	// NoMajority is set by CompareContents if the replicas differ and it cannot tell which is wrong.
	NoMajority bool `json:"no_majority,omitempty"`
}

// A ComparedReplica is one replica in a Comparison.
type ComparedReplica struct {
	Node    string `json:"node"`
	Hash    string `json:"hash,omitempty"` // in hex
	Differs bool   `json:"differs,omitempty"`
	Error   string `json:"error,omitempty"` // why it was not compared

	// Only CompareContents sets the following.
	Hostname  string `json:"hostname,omitempty"`
	State     string `json:"state,omitempty"`      // such as ContentsOK
	DiffersIn string `json:"differs_in,omitempty"` // the kinds of data, separated by commas
	Skipped   bool   `json:"skipped,omitempty"`    // Error is not a failure, as when the node runs an older version
}

// Secret returns the password in the form that the directory accepts: either the hash, or the
// password with a {PLAIN} prefix so that it cannot be mistaken for a hash.
func (r UserRequest) Secret() (string, error) {
	switch {
	case r.NoPassword && r.Hash == nil && r.Password == nil:
		return "", nil
	case r.Hash != nil && r.Password != nil:
		return "", covey.Errorf(covey.Invalid, "specify a password or a hash, not both")
	case r.Hash != nil:
		if !strings.HasPrefix(*r.Hash, "{") {
			return "", covey.Errorf(covey.Invalid, "a hash needs a {SCHEME} prefix, as in Dovecot: {ARGON2ID}$argon2id$…")
		}
		return *r.Hash, nil
	case r.Password != nil && *r.Password != "":
		return "{PLAIN}" + *r.Password, nil
	}
	return "", covey.Errorf(covey.Invalid, "no password given")
}

// Operations on the SQL account database.
const (
	AccountsShow = "accounts.show" // Empty → Accounts
	AccountsSet  = "accounts.set"  // AccountsRequest → Accounts
	AccountsTry  = "accounts.try"  // AccountsRequest → AccountsFound
)

// Accounts holds the settings and status of the account database.
type Accounts struct {
	Setting string `json:"setting"`           // in package sqluser's format, without the password; empty if not configured
	Problem string `json:"problem,omitempty"` // why this node cannot use the database
}

// An AccountsRequest changes the database settings or looks up an address.
type AccountsRequest struct {
	Setting string `json:"setting,omitempty"` // if empty, AccountsSet removes the settings and AccountsTry uses the saved ones
	Untried bool   `json:"untried,omitempty"` // save the settings without testing them
	Address string `json:"address,omitempty"` // address to look up; @domain is a catch-all
}

// AccountsFound is the result of looking up an address in the SQL database.
type AccountsFound struct {
	Address  string   `json:"address"`
	Kind     string   `json:"kind"`               // account, alias or nothing
	Quota    int64    `json:"quota,omitempty"`    // bytes; 0 for no limit, -1 for the default
	Disabled bool     `json:"disabled,omitempty"` // login is disabled
	Password bool     `json:"password,omitempty"` // it has a password that Covey can verify
	Targets  []string `json:"targets,omitempty"`  // for an alias
	Notes    []string `json:"notes,omitempty"`    // warnings about database values that Covey cannot use as they are
}
