package objectfile

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/ical"
	"github.com/covey-mail/covey/internal/calendar/vcard"
)

// An object is a valid event, task or contact from a file.
type object struct {
	uid, title string
	component  string // empty for a contact
	name       string // for its URL; optional
	data       []byte
}

func calendarObject(info ical.Info, data []byte) object {
	return object{uid: info.UID, title: cmp.Or(info.Title, info.UID), component: info.Type, data: data}
}

func contactObject(info vcard.Info, data []byte) object {
	return object{uid: info.UID, title: cmp.Or(info.Name, info.UID), data: data}
}

func describe(kind collection.Kind, data []byte) (o object, valid bool) {
	if kind == collection.Calendar {
		info, err := ical.Describe(data)
		return calendarObject(info, data), err == nil
	}
	info, err := vcard.Describe(data)
	return contactObject(info, data), err == nil && info.UID != ""
}

// objectMemory estimates the memory to parse and store the largest object in a file of some size.
func objectMemory(size int64) int64 {
	size = min(size, collection.MaxObjectSize)
	return 2*size + ical.ParseMemory(int(size))
}

type digest [16]byte

func digestOf(text string) digest {
	sum := sha256.Sum256([]byte(text))
	return digest(sum[:])
}

var unfolder = strings.NewReplacer("\r\n ", "", "\r\n\t", "", "\n ", "", "\n\t", "", "\r", "")

// fingerprint hashes an object without what differs between two exports of it: line breaks, the
// properties and time zones of the file, and DTSTAMP, which Google sets to the time of the export.
func fingerprint(kind collection.Kind, data []byte) digest {
	if kind == collection.AddressBook {
		return digestOf(strings.TrimSpace(unfolder.Replace(string(data))))
	}
	cal, err := ical.Parse(data)
	if err != nil {
		return digestOf(string(data))
	}
	var entries []string
	for c := range cal.Components("VEVENT", "VTODO", "VJOURNAL") {
		c.Remove("DTSTAMP")
		entries = append(entries, unfolder.Replace(string(c.Encode())))
	}
	slices.Sort(entries)
	return digestOf(strings.Join(entries, ""))
}
