package webmail

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/mailbox"
	"github.com/covey-mail/covey/mailbox/conversation"
	"github.com/covey-mail/covey/mailbox/search"
	"github.com/covey-mail/covey/mailbox/uidset"
	"github.com/covey-mail/covey/storage"
)

const (
	bulkSearchTimeout = 30 * time.Second // for which a search looks for what is to be acted on
	searchTimeSlice   = time.Second      // after which it lets another search read
)

// A folderSelection is messages of one folder.
type folderSelection struct {
	view *mailbox.View
	uids []storage.UIDRange
	to   string // the folder to which a move takes them
}

// A selection is the messages to which a form has something done: those of a folder, hits of a search from
// several folders, or all that a search finds.
type selection struct {
	v          *request
	parts      []folderSelection
	fromSearch bool      // they come from a search
	since      time.Time // older messages were not looked at, as time was up; zero: all were
	closers    []func()  // close what was opened
}

func (s *selection) close() {
	for _, end := range s.closers {
		end()
	}
}

// parse finds out which messages a form means. There are no parts if it means none.
func (s *selection) parse(form url.Values) error {
	if form.Has("folder") {
		return s.fromFolder(form)
	}
	s.fromSearch = true
	if all := form.Get("all"); all != "" {
		return s.fromQuery(form.Get("q"), all)
	}
	to := form["to"]
	if form.Get("do") != "back" {
		to = nil
	} else if len(to) != len(form["uid"]) {
		return covey.Errorf(covey.Invalid, "%d folders for %d moves", len(to), len(form["uid"]))
	}
	return s.fromHits(form["uid"], to)
}

// fromFolder takes messages of a folder that is open, or all that its page knew of.
func (s *selection) fromFolder(form url.Values) error {
	uids, threads, err := parseSelection(form["uid"])
	all := form.Get("all") // the last message that the page knew of
	if err != nil || len(uids)+len(threads) == 0 && all == "" {
		return err
	}
	view, err := s.open(form.Get("folder"), form.Get("box"))
	if err != nil {
		return err
	}
	if all != "" {
		uids, err = upTo(view, form.Get("box"), all)
	} else if uids, err = s.withThreads(view, uids, threads); countUIDs(uids) > maxUncheckedUIDs {
		uids = view.Within(uids) // which may name more than there are
	}
	s.parts = []folderSelection{{view: view, uids: uids}}
	return err
}

// open opens a folder that had an id when its page was made; empty: whatever it had.
func (s *selection) open(folder, box string) (*mailbox.View, error) {
	view, err := s.v.mail.Open(s.v.r.Context(), folder)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, view.Close)
	if box != "" && box != decimal(view.Mailbox().ID) {
		return nil, covey.Errorf(covey.Conflict, "another folder has that name now")
	}
	return view, nil
}

// fromHits takes messages that are named as partText does. to has the folder to which each part goes, if they go to
// several.
func (s *selection) fromHits(parts, to []string) error {
	all, err := s.v.mailboxes()
	if err != nil {
		return err
	}
	ranges, known := 0, make(map[string]int) // index of a part by its folders
	for i, text := range parts {
		id, uids, err := parsePart(text)
		if err != nil {
			return err
		}
		if ranges += len(uids); ranges > maxRanges {
			return covey.Errorf(covey.Limit, "%w", covey.Boundf("too many messages at a time"))
		}
		p, key := folderSelection{}, decimal(id)
		if to != nil {
			p.to = to[i]
			key += " " + p.to
		}
		at, ok := known[key]
		if !ok {
			f := slices.IndexFunc(all, func(f mailbox.Folder) bool { return f.ID == id })
			if f < 0 {
				return covey.Errorf(covey.NotFound, "folder %d", id)
			}
			if p.view, err = s.open(all[f].Name, decimal(id)); err != nil {
				return err
			}
			at = len(s.parts)
			known[key], s.parts = at, append(s.parts, p)
		}
		s.parts[at].uids = append(s.parts[at].uids, uids...)
	}
	for i := range s.parts {
		s.parts[i].uids = s.parts[i].view.Within(uidset.Normalize(s.parts[i].uids)) // which may name more than there are
	}
	return nil
}

// fromQuery takes all that a search finds among the messages that its page knew of, which are named as hunt.all does.
// It goes on for as long as people wait, and reads in turns with other searches.
func (s *selection) fromQuery(text, among string) error {
	v := searchHandler{s.v}
	q, err := v.parse(text)
	if q == nil {
		return cmp.Or(err, covey.Errorf(covey.Invalid, "cannot select all results of an empty search"))
	}
	scope := make(map[covey.MailboxID][]storage.UIDRange)
	for part := range strings.FieldsSeq(among) {
		id, uids, err := parsePart(part)
		if err != nil {
			return err
		}
		scope[id] = uids
	}
	results, err := v.start(q, scope)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, results.Close)
	for _, view := range results.Views {
		s.parts = append(s.parts, folderSelection{view: view})
	}
	deadline := time.Now().Add(v.s.bulkSearchTimeout)
	slice := search.FindOptions{Budget: min(searchTimeSlice, v.s.bulkSearchTimeout)}
	for list := results.Candidates; len(list) > 0; {
		n, err := results.Find(v.r.Context(), list, slice, func(c search.Candidate, _ *storage.Message) bool {
			s.parts[c.Folder].uids = uidset.Append(s.parts[c.Folder].uids, c.UID)
			return true
		})
		if err != nil {
			return err
		}
		last := list[n-1]
		if list = list[n:]; len(list) > 0 && time.Now().After(deadline) {
			s.since = time.Unix(last.Date, 0)
			break
		}
	}
	for i := range s.parts {
		s.parts[i].uids = uidset.Normalize(s.parts[i].uids)
	}
	return nil
}

// threadPrefix and a UID name that message and the earlier ones of its conversation in the folder.
const threadPrefix = "t"

// selectionText names the messages that a conversation has in a folder, for chosen. Those of a long
// one can be too scattered to list in a form.
func selectionText(uids []storage.UIDRange) string {
	if len(uids) > maxRanges/pageRows {
		return threadPrefix + decimal(uids[len(uids)-1].Last)
	}
	return rangesText(uids)
}

// parseSelection reads the values of selectionText in a form. threads has the UIDs that stand for conversations.
func parseSelection(values []string) (uids, threads []storage.UIDRange, err error) {
	for _, text := range values {
		text, isThread := strings.CutPrefix(text, threadPrefix)
		some, err := parseRanges(text)
		if err != nil {
			return nil, nil, err
		}
		if isThread {
			threads = append(threads, some...)
		} else {
			uids = append(uids, some...)
		}
		if len(uids) > maxRanges || countUIDs(threads) > pageRows {
			return nil, nil, covey.Errorf(covey.Limit, "%w", covey.Boundf("too many messages at a time"))
		}
	}
	return uidset.Normalize(uids), uidset.Normalize(threads), nil
}

// withThreads adds the messages of conversations to uids; see threadPrefix. Mail that arrived after the
// page was rendered has a higher UID, and is left alone.
func (s *selection) withThreads(view *mailbox.View, uids, threads []storage.UIDRange) ([]storage.UIDRange, error) {
	if len(threads) == 0 {
		return uids, nil
	}
	expanded, err := conversation.Expand(s.v.r.Context(), view, threads)
	return uidset.Union(uids, expanded), err
}

// partText names messages of a folder where there may be those of others: 12:3,5-9, the first number being the id of
// the folder.
func partText(box uint64, uids []storage.UIDRange) string {
	return decimal(box) + ":" + rangesText(uids)
}

// parsePart reads what partText writes.
func parsePart(s string) (covey.MailboxID, []storage.UIDRange, error) {
	box, text, _ := strings.Cut(s, ":")
	id, err := strconv.ParseUint(box, 10, 64)
	if err != nil || id == 0 {
		return 0, nil, covey.Errorf(covey.Invalid, "messages of a folder: want such as 12:3,5-9")
	}
	uids, err := parseRanges(text)
	return covey.MailboxID(id), uids, err
}
