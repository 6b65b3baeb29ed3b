package admin

import "github.com/covey-mail/covey/internal/textclean"

// DiskUsage describes what a node's disk holds, and how fast it fills. Sizes are in bytes.
type DiskUsage struct {
	Mail       int64 `json:"mail_bytes"`         // the messages in the node's replicas, before compression
	MailOnDisk int64 `json:"mail_on_disk_bytes"` // the write-ahead log without Dead, after compression
	Dead       int64 `json:"dead_bytes"`         // the part of the log that compaction could free
	Retained   int64 `json:"retained_bytes"`     // the part of Mail that was deleted and can still be recovered
	Databases  int64 `json:"database_bytes"`     // of the shards and the directory, without search indexes

	HistoryDays   int      `json:"history_days"`              // days that Growth is based on; 0 if there are too few
	Growth        int64    `json:"growth_bytes_per_day"`      // of everything on the file system; negative if it shrinks
	DaysUntilFull *float64 `json:"days_until_full,omitempty"` // until the node stops accepting mail; nil unless it grows or is full
}

// Forecast says when the disk will be full, as in "full in 12 days".
func (u DiskUsage) Forecast() string {
	const year = 365
	switch days := u.DaysUntilFull; {
	case days == nil && u.HistoryDays == 0:
		return "needs 3 days of history"
	case days == nil:
		return "not growing"
	case *days == 0:
		return "full now"
	case *days < 1:
		return "full within a day"
	case *days < 2*year:
		return "full in " + textclean.Plural(int(*days), "day")
	case *days < 10*year:
		return "full in " + textclean.Plural(int(*days/year), "year")
	}
	return "full in over 10 years"
}
