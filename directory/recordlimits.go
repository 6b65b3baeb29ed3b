package directory

// LevelRecordLimits is the level from which each kind of record of an account has a limit of its
// own: commands of version 8 of shards.
const LevelRecordLimits = 15
