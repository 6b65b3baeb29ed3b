package dav

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/calendar/collection"
)

// A tree is one of the collections directly below Path. Apart from the segment, its fields hold the
// differences between CalDAV and CardDAV.
type tree struct {
	segment      string
	kind         collection.Kind
	prefix       string // of its XML namespace
	resourceType string
	dataName     string   // the pseudo-property with an object's content
	unsupported  string   // the precondition that another media type violates
	mediaTypes   []string // the first is used in responses
	versions     []string

	badFilter       string // the precondition that an invalid filter violates
	collation, test string // the defaults of these attributes in a filter
}

var (
	principals = &tree{segment: "principals"}
	calendars  = &tree{
		segment:      "calendars",
		kind:         collection.Calendar,
		prefix:       "C:",
		resourceType: "C:calendar",
		dataName:     "C:calendar-data",
		unsupported:  "C:supported-calendar-data",
		mediaTypes:   []string{"text/calendar"},
		versions:     []string{"2.0"},
		badFilter:    "C:valid-filter",
		collation:    "i;ascii-casemap",
		test:         "allof",
	}
	addressBooks = &tree{
		segment:      "addressbooks",
		kind:         collection.AddressBook,
		prefix:       "CR:",
		resourceType: "CR:addressbook",
		dataName:     "CR:address-data",
		unsupported:  "CR:supported-address-data",
		mediaTypes:   []string{"text/vcard", "text/x-vcard", "text/directory"},
		versions:     []string{"3.0", "4.0"},
		badFilter:    "CR:supported-filter",
		collation:    "i;unicode-casemap",
		test:         "anyof",
	}
	trees = []*tree{principals, calendars, addressBooks}
)

func (t *tree) contentType() string { return t.mediaTypes[0] + "; charset=utf-8" }

// checkType checks a media type, which may be missing.
func (t *tree) checkType(contentType string) error {
	mediaType, _, _ := strings.Cut(strings.ToLower(contentType), ";")
	if mediaType == "" || slices.Contains(t.mediaTypes, strings.TrimSpace(mediaType)) {
		return nil
	}
	return violates(t.unsupported, "the media type must be "+t.mediaTypes[0])
}

// A level is a position in the hierarchy of URLs, or a set of them.
type level uint8

const (
	atRoot level = 1 << iota
	atTree
	atPrincipal
	atHome
	atCollection
	atObject
	nowhere // nothing can exist at the URL

	anyLevel = ^level(0)
	owned    = atPrincipal | atHome | atCollection | atObject
)

// A scope says which resources have a property or support a report.
type scope struct {
	levels level
	tree   *tree // nil for all
	roles  role  // 0 for all
}

func (s scope) has(l location) bool {
	return l.is(s.levels) && (s.tree == nil || s.tree == l.tree) && (s.roles == 0 || l.plays(s.roles))
}

// A location is a parsed URL. The fields below its level are zero.
type location struct {
	level      level
	tree       *tree
	account    covey.AccountID
	collection string
	object     string
}

// parsePath parses an escaped path. A trailing slash makes no difference.
func parsePath(path string) location {
	rest, ok := strings.CutPrefix(strings.TrimRight(path, "/")+"/", Path)
	if !ok {
		return location{level: nowhere}
	}
	l := location{level: atRoot}
	for escaped := range strings.FieldsFuncSeq(rest, func(r rune) bool { return r == '/' }) {
		segment, err := url.PathUnescape(escaped)
		if err != nil {
			return location{level: nowhere}
		}
		l = l.child(segment)
	}
	return l
}

// locate parses a reference, which may be relative to l. It ignores the host, which a proxy may change.
func (l location) locate(reference string) location {
	// With an unescaped space, package url would also unescape %2F.
	u, err := url.Parse(strings.ReplaceAll(reference, " ", "%20"))
	if err != nil {
		return location{level: nowhere}
	}
	base := &url.URL{}
	if !strings.HasPrefix(u.Path, "/") {
		base, _ = url.Parse(l.path()) // path escapes every segment
	}
	return parsePath(base.ResolveReference(u).EscapedPath())
}

func (l location) child(segment string) location {
	parent := l.level
	l.level = nowhere
	switch parent {
	case atRoot:
		if i := slices.IndexFunc(trees, func(t *tree) bool { return t.segment == segment }); i >= 0 {
			l.level, l.tree = atTree, trees[i]
		}
	case atTree:
		if id, err := strconv.ParseUint(segment, 10, 64); err == nil && id != 0 {
			return l.tree.of(covey.AccountID(id))
		}
	case atHome:
		l.level, l.collection = atCollection, segment
	case atCollection:
		l.level, l.object = atObject, segment
	}
	return l
}

// of returns the location of an account's principal or home.
func (t *tree) of(id covey.AccountID) location {
	if t == principals {
		return location{level: atPrincipal, tree: t, account: id}
	}
	return location{level: atHome, tree: t, account: id}
}

// parent returns the collection of an object.
func (l location) parent() location { return l.tree.of(l.account).child(l.collection) }

func (l location) is(levels level) bool { return l.level&levels != 0 }

func (l location) key() collection.Key {
	if l.plays(inbox) {
		return collection.Key{Kind: collection.Inbox, Name: collection.DefaultName}
	}
	return collection.Key{Kind: l.tree.kind, Name: l.collection}
}

// Apple's apps store the user's own card and default alarms as dead properties of a home. These are
// kept with those of its default collection, which cannot be deleted, under keys with this prefix.
const homePrefix = "home"

// propertyHolder returns the collection that stores the properties of a home or collection.
func (l location) propertyHolder() collection.Key {
	l.collection = cmp.Or(l.collection, collection.DefaultName)
	return l.key()
}

// propertyKey returns the key of a property in the holder's Properties.Other.
func (l location) propertyKey(name string) string {
	if l.is(atHome) {
		return homePrefix + storedName(name)
	}
	return storedName(name)
}

func (l location) path() string {
	path := Path
	if l.tree != nil {
		path += l.tree.segment + "/"
	}
	if l.account != 0 {
		path += strconv.FormatUint(uint64(l.account), 10) + "/"
	}
	if l.collection != "" {
		path += url.PathEscape(l.collection) + "/"
	}
	return path + url.PathEscape(l.object)
}
