package console

import (
	"maps"
	"net/mail"
	"regexp"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/listfile"
	"github.com/covey-mail/covey/node/admin"
)

// pageSize is the number of rows on a page of a list.
const pageSize = 50

// A pager holds the URLs of the first and the next page. Each is empty if there is no such page.
type pager struct{ First, Next string }

// pager returns the links of a list that is paged with the query parameter "after".
func (v *request) pager(path, next string) (p pager) {
	query := v.r.URL.Query()
	if query.Has("after") {
		query.Del("after")
		p.First = strings.TrimSuffix(path+"?"+query.Encode(), "?")
	}
	if next != "" {
		query = maps.Clone(query)
		query.Set("after", next)
		p.Next = path + "?" + query.Encode()
	}
	return p
}

// A listPage is a page of a list that is sorted by address and can be searched by prefix.
type listPage[T any] struct {
	pager
	Rows []T
}

// loadList fetches the requested page of a list.
func loadList[T any](v *request, op ops.Op[admin.Page, []T], path string, address func(T) string) (page listPage[T], err error) {
	page.Rows, err = call(v, op, admin.Page{Prefix: v.searchPrefix(), After: v.cursor(), Limit: pageSize + 1, Names: true})
	next := ""
	if len(page.Rows) > pageSize {
		page.Rows = page.Rows[:pageSize]
		next = address(page.Rows[pageSize-1])
	}
	page.pager = v.pager(path, next)
	return page, err
}

// cursor returns the last name of the previous page. It is not trimmed, because a name can start
// with a Unicode space.
func (v *request) cursor() string { return v.r.Form.Get("after") }

func (v *request) searchPrefix() string { return strings.ToLower(v.field("q")) }

// splitList splits addresses or domains that are separated by commas, semicolons or white space. Those
// characters do not end a quoted local part.
func splitList(text string) []string { return append([]string{}, listItem.FindAllString(text, -1)...) }

var listItem = regexp.MustCompile(`(?:"(?:[^"\\\n]|\\.)*"@)?[^,;\s\v\x{85}\p{Z}]+`)

// splitAddresses is like splitList, but also accepts addresses with names, as copied from a mail client.
func splitAddresses(text string) []string {
	list := []string{}
	for line := range strings.Lines(text) {
		named, err := mail.ParseAddressList(strings.ReplaceAll(strings.TrimSpace(line), ";", ","))
		if err != nil || !strings.Contains(line, "<") {
			for _, item := range splitList(line) { // a spreadsheet may add quotes and invisible characters
				if item = listfile.Address(item); item != "" {
					list = append(list, item)
				}
			}
			continue
		}
		for _, a := range named {
			a.Name = ""
			list = append(list, strings.Trim(a.String(), "<>")) // String quotes the local part if necessary
		}
	}
	return list
}

// summarize joins the first few items of a list, and counts the others.
func summarize(items []string, shown int) string {
	if len(items) <= shown {
		return strings.Join(items, ", ")
	}
	return strings.Join(items[:shown], ", ") + " and " + formatNumber(int64(len(items)-shown)) + " more"
}
