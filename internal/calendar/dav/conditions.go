package dav

import (
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/collection"
)

const maxIfTerms = 64

var (
	errNotModified = errors.New("not modified")

	entityTag = regexp.MustCompile(`(W/)?"[^"]*"|[^\s,]+`)
	ifHead    = regexp.MustCompile(`^\s*(?:<([^>]+)>)?\s*\(`)
	ifTerm    = regexp.MustCompile(`^\s*((?i)not)?\s*(?:<([^>]+)>|\[\s*((?:W/)?"[^"]*")\s*\])\s*(\))?`)
)

// An ifList is one alternative of an If header (RFC 4918 section 10.4). All its terms must hold.
type ifList struct {
	at    location
	terms []term
}

// A term has an entity tag or a state token. The only state tokens are sync tokens (RFC 6578 section 5).
type term struct {
	not         bool
	token, etag string
}

func parseIf(q *request) (lists []ifList, _ error) {
	at, count := q.target, 0
	for rest := q.Header.Get("If"); rest != ""; {
		head := ifHead.FindStringSubmatch(rest)
		if head == nil {
			return nil, badRequest("invalid If header")
		}
		rest = rest[len(head[0]):]
		if head[1] != "" {
			at = q.target.locate(head[1])
		}
		// This must not wait until the store is locked, because a conversion writes to it.
		if _, err := q.open(at); err != nil {
			return nil, err
		}
		list := ifList{at: at}
		for closed := false; !closed; count++ {
			match := ifTerm.FindStringSubmatch(rest)
			if match == nil || count == maxIfTerms {
				return nil, badRequest("invalid If header")
			}
			rest = rest[len(match[0]):]
			list.terms = append(list.terms, term{not: match[1] != "", token: match[2], etag: match[3]})
			closed = match[4] != ""
		}
		lists = append(lists, list)
	}
	return lists, nil
}

// holds evaluates t for a resource, which is nil if it does not exist.
func (t term) holds(r *resource) bool {
	switch {
	case r == nil:
		return t.not
	case t.etag != "":
		return (t.etag == r.etag()) != t.not
	}
	return (r.is(atCollection) && t.token == r.folder.Token()) != t.not
}

func checkIf(q *request, target *resource) error {
	if len(q.ifLists) == 0 {
		return nil
	}
	for _, list := range q.ifLists {
		r := target
		if list.at != q.target {
			var err error
			r, err = q.resolve(list.at)
			if isMissing(err) {
				r = nil
			} else if err != nil {
				return err
			}
		}
		if !slices.ContainsFunc(list.terms, func(t term) bool { return !t.holds(r) }) {
			return nil
		}
	}
	return collection.ErrCondition
}

// listsETag compares r with a list of entity tags. Weak ones never match. Some clients omit the quotes.
func listsETag(list string, r *resource) bool {
	return r != nil && slices.ContainsFunc(entityTag.FindAllString(list, -1), func(etag string) bool {
		return etag == "*" || etag == r.etag() || `"`+etag+`"` == r.etag()
	})
}

// modifiedSince compares r with the date in a header, if both have one.
func modifiedSince(r *resource, header string) (modified, known bool) {
	if header == "" || r == nil || r.entry == nil {
		return false, false
	}
	date, err := http.ParseTime(header)
	return r.entry.Modified().After(date), err == nil
}

func hasScheduleTag(r *resource, value string) bool {
	return value != "" && r != nil && r.entry != nil && r.entry.ScheduleTag() == value
}

// checkConditions evaluates the conditional headers (RFC 9110 section 13.2.2) for the target, which is
// nil if it does not exist. Only GET and HEAD can give errNotModified.
func checkConditions(q *request, r *resource) error {
	if list := q.list("If-Match"); list != "" {
		if !listsETag(list, r) {
			return collection.ErrCondition
		}
	} else if modified, known := modifiedSince(r, q.Header.Get("If-Unmodified-Since")); known && modified {
		return collection.ErrCondition
	}
	if q.Header.Get("If-Schedule-Tag-Match") != "" && !hasScheduleTag(r, q.expectedScheduleTag()) {
		return collection.ErrCondition
	}
	if err := checkIf(q, r); err != nil {
		return err
	}
	list := q.list("If-None-Match")
	listed := listsETag(strings.ReplaceAll(list, `W/"`, `"`), r)
	if q.Method == http.MethodGet || q.Method == http.MethodHead {
		modified, known := modifiedSince(r, q.Header.Get("If-Modified-Since"))
		if listed || list == "" && known && !modified {
			return errNotModified
		}
	} else if listed {
		return collection.ErrCondition
	}
	return nil
}

// resolveTarget returns the target if it exists and meets the conditions.
func (q *request) resolveTarget() (*resource, error) {
	r, err := q.resolve(q.target)
	if err != nil {
		return nil, err
	}
	return r, checkConditions(q, r)
}

// A guard evaluates the conditions on an object inside the store's transaction.
type guard struct {
	q   *request
	err error // why they did not hold; takes precedence over the store's error
}

func (g *guard) holds(current *collection.Entry) bool {
	var r *resource
	if current != nil {
		r = &resource{location: g.q.target, entry: current}
	}
	g.err = checkConditions(g.q, r)
	return g.err == nil
}
