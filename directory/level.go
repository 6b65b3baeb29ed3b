package directory

// Level is the highest cluster level (feature level) that this version supports. It is incremented
// whenever commands or the protocol between nodes change in a way that earlier versions would not
// understand. A new feature is used only once Service.Level shows that every member supports it.
const Level = 26

// LevelQueues adds the cross-shard queue (storage command version 2) and the calls that query it.
const LevelQueues = 2

// LevelStamps adds disk stamps, which detect a rolled-back disk (directory command version 3).
const LevelStamps = 3

// LevelOutgoing adds the outbound queue (storage command version 3) and the calls that query it.
const LevelOutgoing = 4

// LevelKeys adds DKIM keys (directory command version 4).
const LevelKeys = 5

// LevelTexts adds named configuration values (SetText, directory command version 5).
const LevelTexts = 6

// LevelOutside adds account profiles, as well as accounts and aliases from an external source
// (directory command version 6).
const LevelOutside = 7

// LevelSessions adds the IMAP capabilities that the first release lacked. Tying them to a level
// ensures that all nodes advertise the same capabilities.
const LevelSessions = 7

// LevelHeadings adds message threading data (storage command version 4) and the IMAP capabilities
// that depend on it.
const LevelHeadings = 8

// LevelRecords adds account records (storage command version 5) and browser sessions.
const LevelRecords = 9

// LevelSettings adds preference records and authenticators (directory command version 7).
const LevelSettings = 10

// LevelLetters lets one command schedule a message and move its draft (storage command version 6).
const LevelLetters = 11

// LevelWriting adds records for autosaved drafts and contacts.
const LevelWriting = 12

// LevelFilters adds filters and vacation replies, with their records (storage command version 7).
const LevelFilters = 13

// LevelOver lets nodes exchange the list of over-quota accounts without opening a bulk connection.
const LevelOver = 14

// LevelPolicies adds login policies for SQL accounts. From this level on, disabling such an account
// revokes its app passwords and browser sessions.
const LevelPolicies = 15

// LevelReserve adds the ability to skip account IDs (directory command version 8).
const LevelReserve = 15

// LevelRecordLimits adds a separate limit for each kind of account record (storage command version
// 8).
const LevelRecordLimits = 15

// LevelBackup adds what backup, restore, undelete, import and export need (storage command version
// 9 and directory command version 9).
const LevelBackup = 16

// LevelInbound adds spam filtering, forwarding, large and restricted aliases, domain aliases and
// ACME certificates (storage command version 10 and directory command version 11).
const LevelInbound = 17

// LevelGrow adds new shards, account moves and quiet Raft groups.
const LevelGrow = 18

// LevelAdmin adds roles, API tokens, the audit log, and LDAP and OpenID Connect logins.
const LevelAdmin = 18

// LevelTeam adds shared mailboxes, Sieve and storage.Deliver.Abandoned (storage command version 12).
const LevelTeam = 19

// LevelOwners ties aliases, forwarding, queued mail and bounces to accounts instead of addresses, so
// that the next owner of an address inherits none of them.
const LevelOwners = 20

// LevelLDAP adds the FreeIPA preset, the members of LDAP primary groups, and an LDAP account's previous
// password.
const LevelLDAP = 20

// LevelReject adds Sieve's reject and ereject actions, with their pending notices.
const LevelReject = 20

// LevelTimeZone adds the cluster's time zone, in which Sieve scripts compare dates.
const LevelTimeZone = 20

// LevelProtection adds what protects against spam and stolen accounts beyond LevelInbound.
const LevelProtection = 21

// LevelStandby adds pairs, permanent standbys and the leader zone (directory command version 16).
const LevelStandby = 22

// LevelCompression adds compressed log segments.
const LevelCompression = 23

// LevelPeople adds invitations, the password policy, lists of everyone in a domain, lists with named
// senders, and snoozed mail.
const LevelPeople = 24

// LevelLineage requires nodes to compare their histories before they link.
const LevelLineage = 25

// LevelPooledSessions lets a connection between nodes carry one relayed session after another.
const LevelPooledSessions = 26
