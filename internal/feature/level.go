package feature

// Newest is the highest cluster level that this version supports. Add a level whenever commands or
// the protocol between nodes change in a way that earlier versions would not understand.
const Newest = LevelRepair

// The cluster levels. Package directory publishes them, and describes what each adds to the formats.
// All other code names a Feature.
const (
	LevelQueues         = 2
	LevelStamps         = 3
	LevelOutgoing       = 4
	LevelKeys           = 5
	LevelTexts          = 6
	LevelOutside        = 7
	LevelSessions       = 7
	LevelHeadings       = 8
	LevelRecords        = 9
	LevelSettings       = 10
	LevelLetters        = 11
	LevelWriting        = 12
	LevelFilters        = 13
	LevelOver           = 14
	LevelPolicies       = 15
	LevelReserve        = 15
	LevelRecordLimits   = 15
	LevelBackup         = 16
	LevelInbound        = 17
	LevelGrow           = 18
	LevelAdmin          = 18
	LevelTeam           = 19
	LevelOwners         = 20
	LevelLDAP           = 20
	LevelReject         = 20
	LevelTimeZone       = 20
	LevelProtection     = 21
	LevelStandby        = 22
	LevelCompression    = 23
	LevelPeople         = 24
	LevelLineage        = 25
	LevelPooledSessions = 26
	LevelOffice         = 27
	LevelRoutes         = 28
	LevelCollections    = 29
	LevelDomainSettings = 30
	LevelScheduling     = 31
	LevelRooms          = 32
	LevelFinalize       = 33
	LevelPacking        = 34
	LevelReceivers      = 35
	LevelPush           = 36
	LevelOptions        = 37
	LevelHosting        = 38
	LevelRules          = 39
	LevelRepair         = 40
)
