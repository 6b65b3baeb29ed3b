package pickup

import "github.com/covey-mail/covey/directory"

// SendsAs reports whether host mail is enabled with this account.
func SendsAs(dir *directory.Service, a directory.Account) bool {
	h := readSetting(dir)
	return h.Enabled && h.Account == a.ID && h.Created.Equal(a.Created)
}
