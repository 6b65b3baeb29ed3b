package webmail

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage"
)

// rowAuthors names the authors of a list row.
type rowAuthors struct{ *folderView }

// show sets the names in the row for the messages in list, and the warning about their senders.
func (s rowAuthors) show(r *row, list []*brief) {
	for _, b := range list {
		b.isSuspicious = s.senders.isSuspicious(s.v.r.Context(), &b.msg, b.From, func() bool { return s.isListPost(b) })
		r.Suspicious = r.Suspicious || b.isSuspicious
	}
	// If the user is the only author, the row keeps showing the recipients.
	if r.Suspicious || len(list) > 1 && slices.ContainsFunc(list, s.namesOtherAuthor) {
		r.Names = s.participants(list)
	}
}

func (s rowAuthors) isListPost(b *brief) bool {
	return s.cachedFact(b, listPostFact, func(o *openMessage) (bool, error) {
		header, err := o.header()
		return isListPost(header), err
	})
}

// participants lists the authors of a conversation in order of first appearance. A single author is not
// abbreviated, or anyone could pass for a colleague as "Bob Office via X".
func (s rowAuthors) participants(list []*brief) string {
	var authors, names []string
	full := ""
	for _, b := range list {
		name := s.authorName(b)
		if name == "" {
			continue
		}
		full = name
		if !b.isSuspicious {
			name = withoutList(name, b.listName)
		}
		if !slices.Contains(authors, name) {
			authors = append(authors, name)
			names = append(names, givenName(name))
		}
	}
	if len(names) < 2 {
		return full
	}
	if len(names) > maxRowNames { // keep the first and the most recent
		names = append([]string{names[0], "…"}, names[len(names)-maxRowNames+1:]...)
	}
	return strings.ReplaceAll(strings.Join(names, ", "), ", …, ", " … ")
}

// namesOtherAuthor reports whether authorName shows something other than the user for a message.
func (s rowAuthors) namesOtherAuthor(b *brief) bool {
	return s.use(b.Mailbox) == storage.Drafts || !s.isFromUser(b) && s.authorName(b) != ""
}

// authorName returns the name shown for a message's author in a conversation.
func (s rowAuthors) authorName(b *brief) string {
	switch {
	case b.isSuspicious:
		return bareAddress(b.From)
	case s.use(b.Mailbox) == storage.Drafts:
		return s.v.lang.T("Draft")
	case s.isFromUser(b):
		return s.v.lang.T("sender::me")
	case len(b.From) == 0:
		return ""
	}
	return displayName(&b.From[0])
}

// bareAddress returns the first address without its display name.
func bareAddress(from []message.Address) string {
	if len(from) == 0 {
		return ""
	}
	return displayName(&message.Address{Mailbox: from[0].Mailbox, Host: from[0].Host})
}

// listNameOf returns the local part of From if the message is also addressed to it, as it is after a
// mailing list has rewritten From. Otherwise it returns "".
func listNameOf(h *message.Envelope) string {
	isFrom := func(a message.Address) bool {
		return len(h.From) > 0 && strings.EqualFold(a.Mailbox, h.From[0].Mailbox) && strings.EqualFold(a.Host, h.From[0].Host)
	}
	if !slices.ContainsFunc(h.To, isFrom) && !slices.ContainsFunc(h.Cc, isFrom) {
		return ""
	}
	return strings.Clone(h.From[0].Mailbox)
}

var (
	quotedAuthor = regexp.MustCompile(`^['"](.+)['"] \S+ \S`)     // Google Groups, in any language: 'Pat' via Growers
	viaAuthor    = regexp.MustCompile(`^(.+?)(?:---)? \(?via \S`) // Mailman puts dashes in place of a domain
)

// withoutList returns the author in a name that a mailing list has rewritten: "Pat via Growers" becomes
// "Pat". So does "Pat über Growers" if listName is "growers".
func withoutList(name, listName string) string {
	for _, form := range []*regexp.Regexp{quotedAuthor, viaAuthor} {
		if m := form.FindStringSubmatch(name); m != nil {
			return strings.Trim(m[1], `'"`)
		}
	}
	words := strings.Fields(name)
	if len(words) < 3 || !strings.EqualFold(words[len(words)-1], listName) {
		return name
	}
	end := len(words) - 1
	for end > 1 && !strings.ContainsFunc(words[end-1], unicode.IsUpper) { // "a través de"
		end--
	}
	if end == len(words)-1 {
		return name
	}
	return strings.Join(words[:end], " ")
}

var (
	nameNote  = regexp.MustCompile(` [(\[][^()\[\]]*[)\]]$`)                             // "Jo Doe (Sales)"
	nameTitle = regexp.MustCompile(`^(?:Inc|Ltd|GmbH|Ph\.?D|[JS]r|Esq|[A-Z.]{2,4})\.?$`) // "Jo Doe, MBA"
)

// givenName is like shortName, but also shortens "Doe, Jo" to "Jo". Its comma would look like two authors.
func givenName(name string) string {
	name = nameNote.ReplaceAllString(name, "")
	before, after, _ := strings.Cut(name, ", ")
	after, _, _ = strings.Cut(after, ",")
	given, middle, _ := strings.Cut(after, " ")
	isTitle := nameTitle.MatchString(given) && before != strings.ToUpper(before)
	isAffiliation := strings.Contains(before, " ") && len(middle) > len("M.") // "Jo Doe, Garden Shop"
	if given == "" || isTitle || isAffiliation {
		return shortName(before)
	}
	return given
}

// shortName returns the first name if name looks like "First Last", and otherwise the whole name.
func shortName(name string) string {
	first, last, _ := strings.Cut(name, " ")
	if last == "" || strings.Contains(last, " ") || strings.ContainsAny(first, ",.@") || utf8.RuneCountInString(first) < 3 {
		return name
	}
	return first
}
