package webmail

import "github.com/covey-mail/covey/internal/i18n"

// A moveCount is the number of messages or conversations that an action has moved.
type moveCount struct {
	n             int
	conversations bool
}

// A moveText returns the notice that confirms a move.
type moveText func(*i18n.Language, moveCount) string

func archivedText(lang *i18n.Language, c moveCount) string {
	if c.conversations {
		return lang.N(c.n, "{n} conversation archived.", "{n} conversations archived.")
	}
	return lang.N(c.n, "{n} message archived.", "{n} messages archived.")
}

func movedBackText(lang *i18n.Language, c moveCount) string {
	if c.conversations {
		return lang.N(c.n, "{n} conversation moved back.", "{n} conversations moved back.")
	}
	return lang.N(c.n, "{n} message moved back.", "{n} messages moved back.")
}

func unsnoozedText(lang *i18n.Language, c moveCount) string {
	if c.conversations {
		return lang.N(c.n, "{n} conversation unsnoozed.", "{n} conversations unsnoozed.")
	}
	return lang.N(c.n, "{n} message unsnoozed.", "{n} messages unsnoozed.")
}

func movedToText(folder string) moveText {
	return func(lang *i18n.Language, c moveCount) string {
		if c.conversations {
			return lang.N(c.n, "{n} conversation moved to {folder}.", "{n} conversations moved to {folder}.", labelOf(lang, folder))
		}
		return lang.N(c.n, "{n} message moved to {folder}.", "{n} messages moved to {folder}.", labelOf(lang, folder))
	}
}

func snoozedText(until string) moveText {
	return func(lang *i18n.Language, c moveCount) string {
		if c.conversations {
			return lang.N(c.n, "{n} conversation snoozed until {time}.", "{n} conversations snoozed until {time}.", until)
		}
		return lang.N(c.n, "{n} message snoozed until {time}.", "{n} messages snoozed until {time}.", until)
	}
}
