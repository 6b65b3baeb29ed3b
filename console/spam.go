package console

import (
	"cmp"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

type spamPage struct {
	admin.SpamFilter
	Tab      string
	Hidden   int // accounts that have lessons and are not listed
	Settings []settingField
}

func (v *request) showSpam() error {
	filter, err := call(v, ops.SpamStatus, admin.Empty{})
	if err != nil {
		return err
	}
	current, err := call(v, ops.ClusterSet, admin.Settings{}) // an empty request changes nothing
	if err != nil {
		return err
	}
	// An account that teaches the wrong thing is the one to look for.
	slices.SortStableFunc(filter.Accounts, func(a, b admin.SpamTeacher) int {
		return cmp.Or(b.Disputed-a.Disputed, b.Used.Good+b.Used.Spam-a.Used.Good-a.Used.Spam)
	})
	page := spamPage{SpamFilter: filter, Tab: "filter", Hidden: max(0, len(filter.Accounts)-pageSize)}
	page.Accounts = page.Accounts[:len(page.Accounts)-page.Hidden]
	values := settings.ValuesOf(current)
	for _, s := range settings.Cluster() {
		if strings.HasPrefix(s.Name, "junk_") || strings.HasPrefix(s.Name, "spam_") {
			page.Settings = append(page.Settings, settingField{s, s.Type.Format(values[s.Field()])})
		}
	}
	return v.show("spam", "Spam", page)
}

func (v *request) trainFromAccount() error {
	address := v.field("account")
	if address == "" {
		return invalid("Enter the address of an account.")
	}
	n, err := call(v, ops.SpamTrain, admin.Name{Name: address})
	if err != nil {
		return err
	}
	return v.done("/spam", "The filter learned "+lessonsText(n)+" from "+address+".")
}

func (v *request) trainFromAll() error {
	n, err := call(v, ops.SpamLearn, admin.SpamLearnRequest{All: true})
	if err != nil {
		return err
	}
	return v.done("/spam", "The filter learned "+lessonsText(n)+" from all accounts.")
}

func (v *request) resetSpam() error {
	req := admin.SpamResetRequest{Name: v.field("address"), All: v.checked("all")}
	if !v.confirmed() {
		return v.confirm(confirmation{
			Title: "Forget what the filter learned from " + cmp.Or(req.Name, "all accounts") + "?", Button: "Forget", Cancel: "/spam",
			Effects: []string{"If too few lessons remain, the filter is off until it has learned enough again.", "No mail is changed."},
		})
	}
	n, err := call(v, ops.SpamReset, req)
	if err != nil {
		return err
	}
	return v.done("/spam", "The filter forgot "+lessonsText(n)+".")
}

func lessonsText(n admin.Lessons) string {
	return formatNumber(int64(n.Good)) + " good and " + formatNumber(int64(n.Spam)) + " spam messages"
}
