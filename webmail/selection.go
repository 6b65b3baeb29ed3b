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
	bulkSearchTimeout = 30 * time.Second // time allowed to find all results for a bulk action
	searchTimeSlice   = time.Second      // how often that deadline is checked
)

// A folderSelection is the part of a selection in one folder.
type folderSelection struct {
	view *mailbox.View
	uids []storage.UIDRange
	to   string // destination of a move
}

// A selection is the set of messages that a form acts on: messages from one folder, individual
// search results, or all results of a search.
type selection struct {
	v              *request
	parts          []folderSelection
	fromSearch     bool
	keepReplies    bool      // leave the user's replies in Sent when selecting a conversation among search results
	searchedBackTo time.Time // if set, the search timed out and skipped messages older than this
	closers        []func()
}

func (s *selection) close() {
	for _, closeView := range s.closers {
		closeView()
	}
}

// parse reads the selection from a form. If nothing is selected, s.parts stays empty.
func (s *selection) parse(form url.Values) error {
	if form.Has("folder") {
		return s.fromFolder(form)
	}
	s.fromSearch, s.keepReplies = true, slices.Contains([]string{"archive", "inbox", "move", "snooze"}, form.Get("do"))
	if all := form.Get("all"); all != "" {
		return s.fromQuery(form.Get("q"), all)
	}
	to := form["to"]
	if do := form.Get("do"); do != "back" && (do != "unsnooze" || to == nil) {
		to = nil
	} else if len(to) != len(form["uid"]) {
		return covey.Errorf(covey.Invalid, "%d folders for %d moves", len(to), len(form["uid"]))
	}
	return s.fromResults(form["uid"], to)
}

// fromFolder selects messages in one folder: either the checked ones, or all in its list that existed
// when the page was rendered.
func (s *selection) fromFolder(form url.Values) error {
	uids, threads, err := parseSelection(form["uid"])
	all := form.Get("all") // see listPage.AllValue
	if err != nil || len(uids)+len(threads) == 0 && all == "" {
		return err
	}
	view, err := s.open(form.Get("folder"), form.Get("box"))
	if err != nil {
		return err
	}
	if all != "" {
		uids, err = s.allRows(view, form.Get("box"), all)
	} else if uids, err = s.withThreads(view, uids, threads); uidset.Count(uids) > maxUncheckedUIDs {
		uids = view.Within(uids) // the ranges may include UIDs that do not exist
	}
	s.parts = []folderSelection{{view: view, uids: uids}}
	return err
}

// open opens a folder. If box is not empty, it is the ID that the folder must still have.
func (s *selection) open(folder, box string) (*mailbox.View, error) {
	view, err := s.v.mail.Open(s.v.r.Context(), folder)
	if err != nil {
		return nil, err
	}
	s.closers = append(s.closers, view.Close)
	if box != "" && box != decimal(view.Mailbox().ID) {
		return nil, covey.Errorf(covey.Conflict, "the folder was replaced by another with the same name")
	}
	return view, nil
}

// fromResults selects individual search results. Each value is from folderUIDsText or membersText.
// For an undo, to[i] is the destination folder for values[i].
func (s *selection) fromResults(values, to []string) error {
	all, err := s.v.mailboxes()
	if err != nil {
		return err
	}
	ranges, index := 0, make(map[string]int) // index into s.parts, by source and destination
	for i, value := range values {
		list, err := parseResult(value, all)
		if err != nil {
			return err
		}
		if s.keepReplies {
			list = withoutReplies(list, func(r resultPart) bool { return mailbox.LikelyUse(r.box) == storage.Sent })
		}
		for _, r := range list {
			if ranges += len(r.uids) + len(r.threads); ranges > maxRanges {
				return covey.Errorf(covey.Limit, "%w", covey.Boundf("too many messages selected"))
			}
			p, key := folderSelection{}, decimal(r.box.ID)
			if to != nil {
				p.to = to[i]
				key += " " + p.to
			}
			at, ok := index[key]
			if !ok {
				if p.view, err = s.open(r.box.Name, decimal(r.box.ID)); err != nil {
					return err
				}
				at = len(s.parts)
				index[key], s.parts = at, append(s.parts, p)
			}
			uids, err := s.withThreads(s.parts[at].view, r.uids, r.threads)
			if err != nil {
				return err
			}
			s.parts[at].uids = uidset.Union(s.parts[at].uids, uids)
		}
	}
	for i := range s.parts {
		s.parts[i].uids = s.parts[i].view.Within(s.parts[i].uids) // the ranges may include UIDs that do not exist
	}
	return nil
}

// A resultPart is the part of a search result in one folder.
type resultPart struct {
	box           *storage.Mailbox
	uids, threads []storage.UIDRange // see parseSelection
}

// parseResult decodes a value from folderUIDsText or membersText, given the account's folders.
func parseResult(value string, all []mailbox.Folder) (list []resultPart, err error) {
	for word := range strings.SplitSeq(value, " ") {
		isThread := strings.Contains(word, ":"+threadPrefix)
		id, uids, err := parseFolderUIDs(strings.Replace(word, ":"+threadPrefix, ":", 1))
		if err != nil {
			return nil, err
		}
		if len(list) == len(all) || isThread && uidset.Count(uids) > 1 {
			return nil, covey.Errorf(covey.Limit, "%w", covey.Boundf("too many messages selected"))
		}
		f := slices.IndexFunc(all, func(f mailbox.Folder) bool { return f.ID == id })
		if f < 0 {
			return nil, covey.Errorf(covey.NotFound, "folder %d", id)
		}
		r := resultPart{box: &all[f].Mailbox, uids: uids}
		if isThread {
			r.uids, r.threads = nil, uids
		}
		list = append(list, r)
	}
	return list, nil
}

// withoutReplies removes the sent mail from a conversation, unless it has nothing else. Filing a
// conversation from a folder's list leaves the user's replies in Sent too.
func withoutReplies[T any](conversation []T, isSent func(T) bool) []T {
	if rest := slices.DeleteFunc(slices.Clone(conversation), isSent); len(rest) > 0 {
		return rest
	}
	return conversation
}

// fromQuery selects all results of a search among the messages that existed when its page was
// rendered; see scopeText. If the page showed conversations, the scope starts with threadPrefix.
// It stops after bulkSearchTimeout and then sets s.searchedBackTo.
func (s *selection) fromQuery(text, scopeValue string) error {
	v := searchHandler{s.v}
	q, err := v.parse(text)
	if q == nil {
		return cmp.Or(err, covey.Errorf(covey.Invalid, "cannot select all results of an empty search"))
	}
	scopeValue, q.grouped = strings.CutPrefix(scopeValue, threadPrefix+" ")
	scope := make(map[covey.MailboxID][]storage.UIDRange)
	for part := range strings.FieldsSeq(scopeValue) {
		id, uids, err := parseFolderUIDs(part)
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
	added := make(map[search.Group]bool)
	for list := results.Candidates; len(list) > 0; {
		var addErr error
		n, err := results.Find(v.r.Context(), list, slice, func(c search.Candidate, _ *storage.Message) bool {
			addErr = s.addResult(results, c, added)
			return addErr == nil
		})
		if err = cmp.Or(err, addErr); err != nil {
			return err
		}
		last := list[n-1]
		if list = list[n:]; len(list) > 0 && time.Now().After(deadline) {
			s.searchedBackTo = time.Unix(last.Date, 0)
			break
		}
	}
	for i := range s.parts {
		s.parts[i].uids = uidset.Normalize(s.parts[i].uids)
	}
	return nil
}

// addResult selects a match, with its conversation if results are grouped. The map records the
// conversations that are already selected.
func (s *selection) addResult(results *search.Search, c search.Candidate, added map[search.Group]bool) error {
	if added[results.Group(c)] {
		return nil
	}
	members, err := results.Members(c)
	if len(members) < 2 {
		s.parts[c.Folder].uids = uidset.Append(s.parts[c.Folder].uids, c.UID)
		return err
	}
	added[results.Group(c)] = true
	partOf := func(m storage.Member) *folderSelection {
		folder, _ := results.Folder(m.Mailbox) // all members are in searched folders
		return &s.parts[folder]
	}
	if s.keepReplies {
		members = withoutReplies(members, func(m storage.Member) bool {
			box := partOf(m).view.Mailbox()
			return mailbox.LikelyUse(&box) == storage.Sent
		})
	}
	for _, m := range members {
		p := partOf(m)
		p.uids = uidset.Append(p.uids, m.UID)
	}
	return nil
}

// threadPrefix marks a UID in a form value as standing for a conversation: that message and the
// conversation's earlier messages in the same folder.
const threadPrefix = "t"

// selectionText encodes the UIDs of a conversation as a form value. If they form too many ranges,
// it writes threadPrefix and the last UID instead.
func selectionText(uids []storage.UIDRange) string {
	if len(uids) > maxRanges/pageRows {
		return threadPrefix + decimal(uids[len(uids)-1].Last)
	}
	return rangesText(uids)
}

// parseSelection decodes the form values produced by selectionText. The threads result holds the
// UIDs that had threadPrefix.
func parseSelection(values []string) (uids, threads []storage.UIDRange, err error) {
	for _, text := range values {
		text, isThread := strings.CutPrefix(text, threadPrefix)
		ranges, err := parseRanges(text)
		if err != nil {
			return nil, nil, err
		}
		if isThread {
			threads = append(threads, ranges...)
		} else {
			uids = append(uids, ranges...)
		}
		if len(uids) > maxRanges || uidset.Count(threads) > pageRows {
			return nil, nil, covey.Errorf(covey.Limit, "%w", covey.Boundf("too many messages selected"))
		}
	}
	return uidset.Normalize(uids), uidset.Normalize(threads), nil
}

// withThreads adds the messages of conversations to uids; see threadPrefix.
func (s *selection) withThreads(view *mailbox.View, uids, threads []storage.UIDRange) ([]storage.UIDRange, error) {
	if len(threads) == 0 {
		return uids, nil
	}
	expanded, err := conversation.Expand(s.v.r.Context(), view, threads)
	return uidset.Union(uids, expanded), err
}

// folderUIDsText encodes a folder ID and UIDs as a form value, such as 12:3,5-9.
func folderUIDsText(box uint64, uids []storage.UIDRange) string {
	return decimal(box) + ":" + rangesText(uids)
}

// parseFolderUIDs is the inverse of folderUIDsText.
func parseFolderUIDs(s string) (covey.MailboxID, []storage.UIDRange, error) {
	box, text, _ := strings.Cut(s, ":")
	id, err := strconv.ParseUint(box, 10, 64)
	if err != nil || id == 0 {
		return 0, nil, covey.Errorf(covey.Invalid, "invalid selection; expected a value like 12:3,5-9")
	}
	uids, err := parseRanges(text)
	return covey.MailboxID(id), uids, err
}

// maxRanges bounds the number of UID ranges in a parameter.
const maxRanges = 2000

// parseRanges parses a list of UIDs and ranges such as 3,5-9, as written by rangesText.
func parseRanges(s string) ([]storage.UIDRange, error) {
	var list []storage.UIDRange
	for item := range strings.SplitSeq(s, ",") {
		first, last, isRange := strings.Cut(item, "-")
		if !isRange {
			last = first
		}
		a, aerr := strconv.ParseUint(first, 10, 32)
		b, berr := strconv.ParseUint(last, 10, 32)
		if aerr != nil || berr != nil || a == 0 || b < a || len(list) == maxRanges {
			return nil, covey.Errorf(covey.Invalid, "invalid UID list; expected a value like 3,5-9")
		}
		list = append(list, storage.UIDRange{First: covey.UID(a), Last: covey.UID(b)})
	}
	return uidset.Normalize(list), nil
}

func rangesText(list []storage.UIDRange) string {
	var b []byte
	for i, r := range list {
		if i > 0 {
			b = append(b, ',')
		}
		if b = strconv.AppendUint(b, uint64(r.First), 10); r.Last > r.First {
			b = strconv.AppendUint(append(b, '-'), uint64(r.Last), 10)
		}
	}
	return string(b)
}
