package webmail

import (
	"slices"

	"github.com/covey-mail/covey/internal/i18n"
)

// A listFilter limits a folder's list to some messages. Its value is the URL parameter "only".
type listFilter string

const (
	allMessages     listFilter = ""
	onlyUnread      listFilter = "unread"
	onlyStarred     listFilter = "starred"
	onlyAttachments listFilter = "attachments"
)

// A listOrder is the order of a folder's list. Its value is the URL parameter "sort".
type listOrder string

const (
	newestFirst  listOrder = ""
	oldestFirst  listOrder = "oldest"
	bySender     listOrder = "sender" // by recipient in Sent and Drafts, like the names in the rows
	largestFirst listOrder = "size"
)

var (
	listFilters = []listFilter{allMessages, onlyUnread, onlyStarred, onlyAttachments}
	listOrders  = []listOrder{newestFirst, oldestFirst, bySender, largestFirst}

	filterLabels = map[listFilter]i18n.Text{
		allMessages:     i18n.Text("show only::All"),
		onlyUnread:      i18n.Text("show only::Unread"),
		onlyStarred:     i18n.Text("show only::Starred"),
		onlyAttachments: i18n.Text("show only::Attachments"),
	}
	orderLabels = map[listOrder]i18n.Text{
		newestFirst:  i18n.Text("Newest first"),
		oldestFirst:  i18n.Text("Oldest first"),
		bySender:     i18n.Text("By sender"),
		largestFirst: i18n.Text("Largest first"),
	}
)

// listOptions are the choices in the menu above a folder's list. They exist only in URLs.
type listOptions struct {
	Filter listFilter
	Order  listOrder
}

// listOptionsOf returns the options in a request. An unknown value means the default.
func listOptionsOf(v *request) (o listOptions) {
	if filter := listFilter(v.r.FormValue("only")); slices.Contains(listFilters, filter) {
		o.Filter = filter
	}
	if order := listOrder(v.r.FormValue("sort")); slices.Contains(listOrders, order) {
		o.Order = order
	}
	return o
}

// IsDefault reports whether the list has all messages, newest first.
func (o listOptions) IsDefault() bool { return o == listOptions{} }

// params returns the options as arguments for href.
func (o listOptions) params() []string {
	return []string{"only", string(o.Filter), "sort", string(o.Order)}
}

// listURL returns the URL of a folder's list with these options and some more parameters.
func (o listOptions) listURL(folder string, more ...string) string {
	return href("/", slices.Concat([]string{"folder", folder}, o.params(), more)...)
}

// A menuChoice is a link in the menu above a list.
type menuChoice struct {
	Label   i18n.Text
	URL     string
	Current bool
}

// FilterChoices returns the menu's links to each filter, which keep the order.
func (p listPage) FilterChoices() (choices []menuChoice) {
	for _, filter := range listFilters {
		link := listOptions{filter, p.Options.Order}.listURL(p.Folder)
		choices = append(choices, menuChoice{filterLabels[filter], link, filter == p.Options.Filter})
	}
	return choices
}

// OrderChoices returns the menu's links to each order, which keep the filter.
func (p listPage) OrderChoices() (choices []menuChoice) {
	for _, order := range listOrders {
		link := listOptions{p.Options.Filter, order}.listURL(p.Folder)
		choices = append(choices, menuChoice{p.orderLabel(order), link, order == p.Options.Order})
	}
	return choices
}

func (p listPage) orderLabel(order listOrder) i18n.Text {
	if order == bySender && p.namesRecipients {
		return i18n.Text("By recipient")
	}
	return orderLabels[order]
}

// Chosen returns the labels of the options that differ from the default.
func (p listPage) Chosen() (labels []i18n.Text) {
	if p.Options.Filter != allMessages {
		labels = append(labels, filterLabels[p.Options.Filter])
	}
	if p.Options.Order != newestFirst {
		labels = append(labels, p.orderLabel(p.Options.Order))
	}
	return labels
}

// Unfiltered returns the URL of the list without its filter.
func (p listPage) Unfiltered() string { return listOptions{Order: p.Options.Order}.listURL(p.Folder) }
