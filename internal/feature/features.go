package feature

// The features, in the order of their levels. Never change the level of one that has been released:
// old and new versions must agree on it, above all in the state machines.
var (
	LocalQueue        = Feature{level: LevelQueues, name: "the queue between shards"}
	DiskStamps        = Feature{level: LevelStamps, name: "disk stamps"}
	OutboundMail      = Feature{level: LevelOutgoing, name: "outbound mail"}
	DKIM              = Feature{level: LevelKeys, name: "DKIM keys"}
	HostNameReports   = Feature{level: LevelKeys, name: "the host names of other nodes"}
	ClusterSettings   = Feature{level: LevelTexts, name: "cluster settings"}
	ExternalAccounts  = Feature{level: LevelOutside, name: "profiles and external account sources"}
	IMAPExtensions    = Feature{level: LevelSessions, name: "the newer IMAP extensions"}
	Threading         = Feature{level: LevelHeadings, name: "message threads"}
	Webmail           = Feature{level: LevelRecords, name: "webmail"}
	Preferences       = Feature{level: LevelSettings, name: "webmail settings"}
	Authenticators    = Feature{level: LevelSettings, name: "app passwords and two-factor authentication"}
	ScheduledMail     = Feature{level: LevelLetters, name: "scheduled sending"}
	Autosave          = Feature{level: LevelWriting, name: "autosaved drafts"}
	Contacts          = Feature{level: LevelWriting, name: "contacts"}
	SentCopyOverQuota = Feature{level: LevelWriting, name: "Sent copies in a full mailbox"}
	Filters           = Feature{level: LevelFilters, name: "filters and vacation replies"}
	QuotaPolling      = Feature{level: LevelOver, name: "quota reports on the control link"}
	LoginPolicies     = Feature{level: LevelPolicies, name: "login policies"}
	ReservedIDs       = Feature{level: LevelReserve, name: "reserved account IDs"}
	RecordLimits      = Feature{level: LevelRecordLimits, name: "separate limits for each kind of record"}

	Backups             = Feature{level: LevelBackup, name: "backup and restore"}
	AccountLifecycle    = Feature{level: LevelBackup, name: "the commands that rename, migrate or restore accounts"}
	Transfer            = Feature{level: LevelBackup, name: "import, export, restore and undelete"}
	DisplayNameImport   = Feature{level: LevelBackup, name: "display names in account imports"}
	MigratingAccounts   = Feature{level: LevelBackup, name: "the migrating option"}
	KeepDeleted         = Feature{level: LevelBackup, name: "the retention of deleted mail"}
	OutboundHold        = Feature{level: LevelBackup, name: "the hold on outbound mail"}
	Recovery            = Feature{level: LevelBackup, name: "cluster recovery"}
	ScheduledMailReview = Feature{level: LevelBackup, name: "the review of scheduled mail"}

	Forwarding      = Feature{level: LevelInbound, name: "forwarding"}
	ExtendedAliases = Feature{level: LevelInbound, name: "external alias targets, domain aliases, and large or restricted aliases"}
	SpamFilter      = Feature{level: LevelInbound, name: "the spam filter"}
	ACME            = Feature{level: LevelInbound, name: "ACME certificates"}
	ClientHostname  = Feature{level: LevelInbound, name: "the host name for mail clients"}
	MTASTS          = Feature{level: LevelInbound, name: "MTA-STS"}

	NewShards      = Feature{level: LevelGrow, name: "additional shards"}
	AccountMoves   = Feature{level: LevelGrow, name: "account moves"}
	QuietGroups    = Feature{level: LevelGrow, name: "quiet Raft groups"}
	Administration = Feature{level: LevelAdmin, name: "admin roles, API tokens, additional shards and account moves"}
	AdminTwoFactor = Feature{level: LevelAdmin, name: "two-factor authentication for administrators"}
	AuditLog       = Feature{level: LevelAdmin, name: "the audit log"}
	MetricsHistory = Feature{level: LevelAdmin, name: "the history of metrics"}
	LDAP           = Feature{level: LevelAdmin, name: "LDAP"}
	OIDC           = Feature{level: LevelAdmin, name: "OpenID Connect"}
	CompanyLogins  = Feature{level: LevelAdmin, name: "accounts that log in with LDAP or OpenID Connect"}

	Sharing             = Feature{level: LevelTeam, name: "shared mailboxes"}
	Sieve               = Feature{level: LevelTeam, name: "Sieve scripts"}
	ExtendedFilters     = Feature{level: LevelTeam, name: "filters that forward, delete, or test headers, size or attachments"}
	DisableFilters      = Feature{level: LevelTeam, name: "the option to turn off an account's filters"}
	AbandonedDeliveries = Feature{level: LevelTeam, name: "the cleanup of abandoned deliveries"}

	AccountReferences = Feature{level: LevelOwners, name: "references to accounts"}
	HandOver          = Feature{level: LevelOwners, name: "the handover of an account"}
	IdenticalMessages = Feature{level: LevelOwners, name: "identical messages in one folder"}
	TokenCreators     = Feature{level: LevelOwners, name: "the creators of API tokens"}
	FreeIPA           = Feature{level: LevelLDAP, name: "the schema \"freeipa\""}
	PrimaryGroups     = Feature{level: LevelLDAP, name: "LDAP primary groups"}
	PreviousPassword  = Feature{level: LevelLDAP, name: "the previous password of an LDAP account"}
	SieveReject       = Feature{level: LevelReject, name: "Sieve's reject action"}
	TimeZone          = Feature{level: LevelTimeZone, name: "the cluster's time zone"}

	SendLimits     = Feature{level: LevelProtection, name: "sending limits and holds"}
	SecureAccount  = Feature{level: LevelProtection, name: "the command to secure an account", advice: "until then, disable the account instead"}
	QueueByAuthor  = Feature{level: LevelProtection, name: "the queue's filter by account"}
	SpamSignals    = Feature{level: LevelProtection, name: "spam signals"}
	SpamAutolearn  = Feature{level: LevelProtection, name: "automatic spam learning"}
	SpamExceptions = Feature{level: LevelProtection, name: "spam filter exceptions"}

	Standbys    = Feature{level: LevelStandby, name: "pairs and standbys"}
	LeaderZone  = Feature{level: LevelStandby, name: "the leader zone"}
	Compression = Feature{level: LevelCompression, name: "compression"}

	Invitations         = Feature{level: LevelPeople, name: "invitations"}
	PasswordPolicy      = Feature{level: LevelPeople, name: "the password policy"}
	WebmailURL          = Feature{level: LevelPeople, name: "the webmail URL"}
	Lists               = Feature{level: LevelPeople, name: "lists of everyone in a domain or with named senders"}
	Leaving             = Feature{level: LevelPeople, name: "mail copies and automatic replies for people who leave"}
	Snooze              = Feature{level: LevelPeople, name: "snoozing"}
	BodyFilters         = Feature{level: LevelPeople, name: "filters that test the body or negate a condition"}
	FormattedSignatures = Feature{level: LevelPeople, name: "formatted signatures"}
	DelegateSignatures  = Feature{level: LevelPeople, name: "signatures for shared mailboxes"}
	SharedUnreadCounts  = Feature{level: LevelPeople, name: "unread counts from other nodes"}
	UndeleteToInbox     = Feature{level: LevelPeople, name: "recovery of deleted mail to the Inbox"}
	BackupRequests      = Feature{level: LevelPeople, name: "backups on request"}
	DomainTrace         = Feature{level: LevelPeople, name: "traces of a whole domain"}
	TraceSubjects       = Feature{level: LevelPeople, name: "subjects in traces"}

	FiltersPerAddress = Feature{level: LevelOffice, name: "filters that run for each address of an account"}
	WiderHolds        = Feature{level: LevelOffice, name: "holds on queued forwards and on the mail of delegates"}

	ListExceptions  = Feature{level: LevelOffice, name: "exceptions to lists of everyone"}
	TokenCreatorIDs = Feature{level: LevelOffice, name: "the account IDs of token creators"}

	Lineage        = Feature{level: LevelLineage, name: "the comparison of node histories"}
	PooledSessions = Feature{level: LevelPooledSessions, name: "pooled connections for relayed sessions"}

	QuotaWarnings = Feature{level: LevelOffice, name: "quota warnings and the list of nearly full accounts"}

	Routes   = Feature{level: LevelRoutes, name: "routes"}
	HostMail = Feature{level: LevelRoutes, name: "host mail"}

	DomainLanguage = Feature{level: LevelRoutes, name: "the language of a domain"}
	BritishDates   = Feature{level: LevelRoutes, name: "this date format"}

	Collections = Feature{level: LevelCollections, name: "calendars and address books"}

	RouteOptions   = Feature{level: LevelDomainSettings, name: "the match-envelope and spam-header options of routes"}
	LateForwarding = Feature{level: LevelDomainSettings, name: "forwarding of queued mail after a move"}

	DomainSettings = Feature{level: LevelDomainSettings, name: "the newest settings of domains, routes and accounts"}

	Scheduling = Feature{level: LevelScheduling, name: "the newest features of meetings"}

	Rooms           = Feature{level: LevelRooms, name: "rooms"}
	OfficeCalendars = Feature{level: LevelRooms, name: "calendars shared with all colleagues"}
	Reminders       = Feature{level: LevelRooms, name: "default reminders"}

	Finalization   = Feature{level: LevelFinalize, name: "the formats of a finalized upgrade"}
	RedactedAudit  = Feature{level: LevelFinalize, name: "the removal of secrets from the audit log"}
	ContentDigests = Feature{level: LevelFinalize, name: "the comparison of contents"}

	Packing = Feature{level: LevelPacking, name: "the packed layout of shards"}

	ComposedAddresses = Feature{level: LevelReceivers, name: "the normalization of new addresses"}
	SignedForwards    = Feature{level: LevelReceivers, name: "DKIM signatures on forwards of users' own mail"}

	MailSettings = Feature{level: LevelReceivers, name: "the settings for the queue, DNS names and SCRAM"}

	CertificateUpkeep = Feature{level: LevelReceivers, name: "the kept key of the host certificate, and the newest rules for renewals"}

	ReceiverRules = Feature{level: LevelReceivers, name: "limits for receivers and the newest reply rules"}

	WebPush = Feature{level: LevelPush, name: "push notifications"}

	RoomUpdates = Feature{level: LevelPush, name: "the newest features of rooms"}

	BoundAliases = Feature{level: LevelPush, name: "the binding of an alias to the guest who answered"}

	ColleaguePhones = Feature{level: LevelPush, name: "showing a phone number to colleagues"}

	Options           = Feature{level: LevelOptions, name: "the newest options of domains and accounts"}
	ApplicationRoutes = Feature{level: LevelOptions, name: "application routes"}
	LDAPByUserName    = Feature{level: LevelOptions, name: "the LDAP settings address_domain and forward_attribute"}
	LoginDomain       = Feature{level: LevelOptions, name: "the login domain"}
	Yescrypt          = Feature{level: LevelOptions, name: "yescrypt password hashes"}
	HideClient        = Feature{level: LevelOptions, name: "the setting that hides the client's address"}
	SieveInclude      = Feature{level: LevelOptions, name: "Sieve's include extension"}
	TrashExpiry       = Feature{level: LevelOptions, name: "Trash expiry"}
	Unblock           = Feature{level: LevelOptions, name: "the command to lift login blocks"}

	Plans          = Feature{level: LevelHosting, name: "plans for domains"}
	NodePostmaster = Feature{level: LevelHosting, name: "the postmaster setting"}
	PendingDomains = Feature{level: LevelHosting, name: "pending domains"}
	Suspension     = Feature{level: LevelHosting, name: "the suspension of domains"}
	Branding       = Feature{level: LevelHosting, name: "branding"}

	MailRules   = Feature{level: LevelRules, name: "rules for incoming and outgoing mail"}
	MailRemoval = Feature{level: LevelRules, name: "searching and removing mail across accounts"}

	PageChecksums = Feature{level: LevelRepair, name: "checksums for database pages"}
	ReplicaRepair = Feature{level: LevelRepair, name: "the automatic repair of damaged databases"}
)
