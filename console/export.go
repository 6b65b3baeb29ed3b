package console

import (
	"encoding/csv"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/userfile"
)

func (v *request) exportAccounts() error {
	known := func(n int64) string { // negative if the account's shard is unreachable
		if n < 0 {
			return ""
		}
		return strconv.FormatInt(n, 10)
	}
	header := []string{"address", "disabled", "quota_bytes", "used_bytes", "messages", "created", "name"}
	read := func(after string) ([]admin.UserMatch, string, error) {
		found, err := call(v, ops.UserSearch, admin.SearchRequest{Text: v.field("q"), After: after})
		return found.Users, found.Next, err
	}
	return exportCSV(v, read, "accounts.csv", header, func(u admin.UserMatch) []string {
		return []string{u.Address, strconv.FormatBool(u.Disabled), known(u.Quota), known(u.Bytes), known(u.Messages), u.Created.UTC().Format(time.RFC3339), u.Info[nameField]}
	})
}

func (v *request) exportAliases() error {
	read := func(after string) ([]admin.Alias, string, error) {
		list, err := call(v, ops.AliasList, admin.Page{Prefix: v.searchPrefix(), After: after})
		if len(list) == 0 {
			return nil, "", err
		}
		return list, list[len(list)-1].Address, err
	}
	header := []string{"address", "targets", "list", "members_only", "named_senders", "senders", "except"}
	return exportCSV(v, read, "aliases.csv", header, func(a admin.Alias) []string {
		return []string{
			a.Address, strings.Join(a.Targets, " "), strconv.FormatBool(isTrue(a.List)), strconv.FormatBool(isTrue(a.MembersOnly)),
			strconv.FormatBool(isTrue(a.NamedSenders)), strings.Join(a.Senders, " "), strings.Join(a.Except, " "),
		}
	})
}

// exportCSV sends a list as a download. read returns the page after a cursor, and the cursor of the next
// page, which is empty at the end.
func exportCSV[T any](v *request, read func(after string) ([]T, string, error), file string, header []string, row func(T) []string) error {
	page, next, err := read("")
	if err != nil {
		return err
	}
	v.setHeaders("text/csv; charset=utf-8")
	v.w.Header().Set("Content-Disposition", `attachment; filename="`+file+`"`)
	out := csv.NewWriter(v.w)
	out.UseCRLF = true
	_ = out.Write(header) // out.Error reports a failed write
	for out.Error() == nil {
		for _, item := range page {
			cells := row(item)
			for i := range cells {
				cells[i] = userfile.SpreadsheetText(cells[i])
			}
			_ = out.Write(cells)
		}
		if next == "" {
			break
		}
		if page, next, err = read(next); err != nil {
			v.s.log.Warn("export failed", "file", file, "err", err)
			panic(http.ErrAbortHandler) // the browser must not mistake a part of the list for all of it
		}
	}
	out.Flush()
	return nil
}
