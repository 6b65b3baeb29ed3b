package console

import (
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// The number of accounts that a picker offers.
const (
	maxSuggestions = 8  // while typing
	maxChoices     = 20 // on the page that pick shows
)

// A picker is a form field for the address or name of an account; see the template "picker". With
// JavaScript it suggests accounts. The form's handler must call pick.
type picker struct {
	Name, Label, Hint, Value string
	IsRequired, IsMultiple   bool

	view view
}

// Picker returns the picker for a field of a form.
func (p view) Picker(name, label string) picker {
	return picker{Name: name, Label: label, Hint: "Enter a name or an address.", Value: p.Value(name, ""), view: p}
}

// Required makes the field mandatory.
func (p picker) Required() picker {
	p.IsRequired = true
	return p
}

// Multiple lets the field hold several entries.
func (p picker) Multiple() picker {
	p.IsMultiple, p.Hint = true, "Enter names or addresses, separated by commas."
	return p
}

// WithHint replaces the text below the field.
func (p picker) WithHint(text string) picker {
	p.Hint = text
	return p
}

// WithValue sets the initial content of the field.
func (p picker) WithValue(text string) picker {
	p.Value = p.view.Value(p.Name, text)
	return p
}

// A choice is an account that a picker offers.
type choice struct {
	Address  string `json:"address"`
	Name     string `json:"name,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`
	Value    string `json:"-"` // the content of the field if this account is chosen
}

// findChoices returns the first accounts that match a text, and whether there may be more.
func (v *request) findChoices(text string, limit int) (list []choice, more bool, err error) {
	found, err := call(v, ops.UserSearch, admin.SearchRequest{Text: text, Limit: limit})
	list = make([]choice, len(found.Users))
	for i, u := range found.Users {
		list[i] = choice{Address: u.Address, Name: u.Info[nameField], Disabled: u.Disabled}
	}
	return list, found.Next != "", err
}

// suggestAccounts responds to the script of a picker.
func (v *request) suggestAccounts() error {
	list, _, err := v.findChoices(v.field("q"), maxSuggestions)
	if err != nil {
		return err
	}
	v.setHeaders("application/json")
	_ = json.NewEncoder(v.w).Encode(list) // the browser may have disconnected
	return nil
}

// pick resolves the names in a picker's field. For the first entry that is not an address, it shows a
// page that offers the matching accounts and submits the same form again, and reports that it asked. It
// asks even if only one account matches, because a guess could give mail to the wrong person. Like
// confirm, it writes the form's fields into that page, so they must not include a password.
func (v *request) pick(field, cancel string) (asked bool, err error) {
	text := v.field(field)
	if strings.ContainsAny(text, `"<`) { // pasted from a mail client, so a comma may be part of a name
		return false, nil
	}
	entries := strings.FieldsFunc(text, func(c rune) bool { return strings.ContainsRune(",;\r\n", c) })
	at := slices.IndexFunc(entries, func(e string) bool { return strings.TrimSpace(e) != "" && !strings.Contains(e, "@") })
	if at < 0 {
		return false, nil
	}
	page := struct {
		Field, Text, Action, Cancel string
		Fields                      url.Values // includes the CSRF token
		Choices                     []choice
		More                        bool
	}{Field: field, Text: strings.TrimSpace(entries[at]), Action: v.r.URL.RequestURI(), Cancel: cancel, Fields: maps.Clone(v.r.PostForm)}
	page.Choices, page.More, err = v.findChoices(page.Text, maxChoices)
	switch {
	case err != nil:
		return false, err
	case len(page.Choices) == 0 && page.More:
		return false, invalid("There are too many accounts to search them all for “" + page.Text + "”. Add the domain after the name, or enter the address.")
	case len(page.Choices) == 0:
		return false, invalid("No account matches “" + page.Text + "”.")
	}
	page.Fields.Del(field)
	for i := range page.Choices {
		entries[at] = page.Choices[i].Address
		page.Choices[i].Value = strings.Join(entries, ",")
	}
	v.render(http.StatusOK, "pick", "Choose an account", page)
	return true, nil
}
