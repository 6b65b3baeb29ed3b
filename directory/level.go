package directory

import "github.com/covey-mail/covey/internal/feature"

// Level is the highest cluster level (feature level) that this version supports. It is incremented
// whenever commands or the protocol between nodes change in a way that earlier versions would not
// understand. A new feature is used only once Service.Level shows that every member supports it.
const Level = feature.Newest

// LevelQueues adds the cross-shard queue (storage command version 2) and the calls that query it.
const LevelQueues = feature.LevelQueues

// LevelStamps adds disk stamps, which detect a rolled-back disk (directory command version 3).
const LevelStamps = feature.LevelStamps

// LevelOutgoing adds the outbound queue (storage command version 3) and the calls that query it.
const LevelOutgoing = feature.LevelOutgoing

// LevelKeys adds DKIM keys (directory command version 4).
const LevelKeys = feature.LevelKeys

// LevelTexts adds named configuration values (SetText, directory command version 5).
const LevelTexts = feature.LevelTexts

// LevelOutside adds account profiles, as well as accounts and aliases from an external source
// (directory command version 6).
const LevelOutside = feature.LevelOutside

// LevelSessions adds the IMAP capabilities that the first release lacked. Tying them to a level
// ensures that all nodes advertise the same capabilities.
const LevelSessions = feature.LevelSessions

// LevelHeadings adds message threading data (storage command version 4) and the IMAP capabilities
// that depend on it.
const LevelHeadings = feature.LevelHeadings

// LevelRecords adds account records (storage command version 5) and browser sessions.
const LevelRecords = feature.LevelRecords

// LevelSettings adds preference records and authenticators (directory command version 7).
const LevelSettings = feature.LevelSettings

// LevelLetters lets one command schedule a message and move its draft (storage command version 6).
const LevelLetters = feature.LevelLetters

// LevelWriting adds records for autosaved drafts and contacts.
const LevelWriting = feature.LevelWriting

// LevelFilters adds filters and vacation replies, with their records (storage command version 7).
const LevelFilters = feature.LevelFilters

// LevelOver lets nodes exchange the list of over-quota accounts without opening a bulk connection.
const LevelOver = feature.LevelOver

// LevelPolicies adds login policies for SQL accounts. From this level on, disabling such an account
// revokes its app passwords and browser sessions.
const LevelPolicies = feature.LevelPolicies

// LevelReserve adds the ability to skip account IDs (directory command version 8).
const LevelReserve = feature.LevelReserve

// LevelRecordLimits adds a separate limit for each kind of account record (storage command version
// 8).
const LevelRecordLimits = feature.LevelRecordLimits

// LevelBackup adds what backup, restore, undelete, import and export need (storage command version
// 9 and directory command version 9).
const LevelBackup = feature.LevelBackup

// LevelInbound adds spam filtering, forwarding, large and restricted aliases, domain aliases and
// ACME certificates (storage command version 10 and directory command version 11).
const LevelInbound = feature.LevelInbound

// LevelGrow adds new shards, account moves and quiet Raft groups.
const LevelGrow = feature.LevelGrow

// LevelAdmin adds roles, API tokens, the audit log, and LDAP and OpenID Connect logins.
const LevelAdmin = feature.LevelAdmin

// LevelTeam adds shared mailboxes, Sieve and storage.Deliver.Abandoned (storage command version 12).
const LevelTeam = feature.LevelTeam

// LevelOwners ties aliases, forwarding, queued mail and bounces to accounts instead of addresses, so
// that the next owner of an address inherits none of them.
const LevelOwners = feature.LevelOwners

// LevelLDAP adds the FreeIPA preset, the members of LDAP primary groups, and an LDAP account's previous
// password.
const LevelLDAP = feature.LevelLDAP

// LevelReject adds Sieve's reject and ereject actions, with their pending notices.
const LevelReject = feature.LevelReject

// LevelTimeZone adds the cluster's time zone, in which Sieve scripts compare dates.
const LevelTimeZone = feature.LevelTimeZone

// LevelProtection adds what protects against spam and stolen accounts beyond LevelInbound.
const LevelProtection = feature.LevelProtection

// LevelStandby adds pairs, permanent standbys and the leader zone (directory command version 16).
const LevelStandby = feature.LevelStandby

// LevelCompression adds compressed log segments.
const LevelCompression = feature.LevelCompression

// LevelPeople adds invitations, the password policy, lists of everyone in a domain, lists with named
// senders, and snoozed mail.
const LevelPeople = feature.LevelPeople

// LevelLineage requires nodes to compare their histories before they link.
const LevelLineage = feature.LevelLineage

// LevelPooledSessions lets a connection between nodes carry one relayed session after another.
const LevelPooledSessions = feature.LevelPooledSessions

// LevelOffice adds exceptions to lists of everyone, quota warnings, and holds that cover forwarded mail.
const LevelOffice = feature.LevelOffice

// LevelRoutes adds the route table, accounts on the old server of a split domain, and journal entries.
const LevelRoutes = feature.LevelRoutes

// LevelCollections adds calendars and address books.
const LevelCollections = feature.LevelCollections

// LevelDomainSettings stores the settings of each domain in a row of their own (directory command version 20).
const LevelDomainSettings = feature.LevelDomainSettings

// LevelScheduling plans the messages of a meeting by account, and extends its private data.
const LevelScheduling = feature.LevelScheduling

// LevelRooms adds rooms, default reminders, and calendars that are shared with all colleagues.
const LevelRooms = feature.LevelRooms

// LevelFinalize adds the finalization of upgrades, after which older versions reject the data (directory
// command version 21 and database format 15). Reaching it removes secrets from the stored audit log.
const LevelFinalize = feature.LevelFinalize

// LevelPacking lets each node convert its shards from schema 10, and pack old messages. Older versions
// can neither open such a database nor install a snapshot of it.
const LevelPacking = feature.LevelPacking

// LevelReceivers adds limits for receivers, new meanings of replies, and the settings for outbound mail
// that came with them. Older versions would ignore them.
const LevelReceivers = feature.LevelReceivers

// LevelPush adds push subscriptions, and meeting messages that go only to rooms. Older versions would
// send those to the guests too.
const LevelPush = feature.LevelPush

// LevelOptions adds the named options of domains and accounts, and application routes (directory command
// version 22). It also adds the login domain, yescrypt hashes and Sieve's include extension.
const LevelOptions = feature.LevelOptions

// LevelHosting adds plans, pending and suspended domains (directory command version 23), and the other
// settings for hosting customers. Older versions would not enforce them.
const LevelHosting = feature.LevelHosting

// LevelRules adds the rules for incoming and outgoing mail (directory command version 24), and the
// removal of messages across accounts.
const LevelRules = feature.LevelRules

// LevelRepair adds checksums to the pages of the databases, which an older version would leave stale,
// and the automatic repair of a damaged replica.
const LevelRepair = feature.LevelRepair
