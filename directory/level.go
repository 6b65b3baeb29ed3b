package directory

// Level is the highest cluster level that this version supports. It is incremented for every change
// to commands or to the protocol between nodes that earlier versions would not understand. A new
// feature is used only once Service.Level shows that every member supports it.
const Level = 15

// LevelQueues adds the cross-shard queue (storage command version 2) and the methods with which
// nodes report on it.
const LevelQueues = 2

// LevelStamps adds disk stamps (directory command version 3).
const LevelStamps = 3

// LevelOutgoing adds the outbound queue (storage command version 3) and its queries.
const LevelOutgoing = 4

// LevelKeys adds DKIM keys (directory command version 4).
const LevelKeys = 5

// LevelTexts adds configuration texts (directory command version 5).
const LevelTexts = 6

// LevelOutside adds account profiles and external accounts and aliases (directory command version
// 6).
const LevelOutside = 7

// LevelSessions adds the IMAP capabilities that the first release lacked. It ensures that all nodes
// advertise the same ones.
const LevelSessions = 7

// LevelHeadings adds message headings (storage command version 4) and the IMAP capabilities that
// depend on them.
const LevelHeadings = 8

// LevelRecords adds account records (storage command version 5) and browser sessions.
const LevelRecords = 9

// LevelSettings adds preference records and authenticators (directory command version 7).
const LevelSettings = 10

// LevelLetters adds the atomic filing of a scheduled message's draft (storage command version 6).
const LevelLetters = 11

// LevelWriting adds records for autosaved drafts and contacts.
const LevelWriting = 12

// LevelFilters adds filters and vacation replies, with their records (storage command version 7).
const LevelFilters = 13

// LevelOver lets nodes exchange the list of over-quota accounts without opening a bulk connection.
const LevelOver = 14

// LevelPolicies adds login policies for SQL accounts, and revokes their app passwords and browser
// sessions when they are disabled.
const LevelPolicies = 15

// LevelReserve adds the ability to skip account IDs (directory command version 8).
const LevelReserve = 15

// LevelRecordLimits adds a separate limit for each kind of account record (storage command version
// 8).
const LevelRecordLimits = 15
