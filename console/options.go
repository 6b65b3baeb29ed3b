package console

import (
	"cmp"
	"net/http"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

// An optionsHandler serves the forms for the options of domains and accounts.
type optionsHandler struct{ *request }

// An optionsForm shows and changes the options of one domain or account.
type optionsForm struct {
	table     settings.Table
	described admin.Options

	Action  string // the URL that saves it
	Button  string // if not the default label
	Fields  []optionField
	CanSave bool
}

type optionField struct {
	settings.Setting
	Text      string // its own value
	Effective string
	Editable  bool
}

func (v optionsHandler) domainForm(d admin.Domain) optionsForm {
	f := optionsForm{table: settings.DomainOptions(), described: d.Options.All(), Action: link("/domains/options", "name", d.Name)}
	f.addFields(v.caller.Role, v.may(admin.DomainSet))
	return f
}

func (v optionsHandler) accountForm(a accountPage) optionsForm {
	f := optionsForm{table: settings.AccountOptions(), described: a.Options, Action: link("/accounts/options", "address", a.Address)}
	f.addFields(v.caller.Role, a.Editable)
	return f
}

func (f *optionsForm) addFields(role admin.Role, mayChange bool) {
	for _, o := range f.table.Rows {
		editable := mayChange && (!o.OperatorOnly || role == admin.Operator)
		f.Fields = append(f.Fields, optionField{o, o.Type.Format(f.table.Own(o, f.described)), f.table.Effective(o, f.described), editable})
		f.CanSave = f.CanSave || editable
	}
}

// save passes the edited options to set, after a confirmation if one of them has a warning.
func (v optionsHandler) save(f optionsForm, name, back string, set func(map[string]string) error) error {
	texts := make(map[string]string)
	c := confirmation{Title: "Change these options of " + name + "?", Button: "Change options", Cancel: back}
	warn := false
	for _, field := range f.Fields {
		text := cmp.Or(v.field(field.Name), field.Default)
		if !v.r.PostForm.Has(field.Name) || !shownForm(v.r.PostForm).edited(field.Name) || text == field.Text {
			continue
		}
		if cmp.Or(v.field("shown_"+field.Name), field.Text) != field.Text {
			return userError{http.StatusConflict, "Someone else changed “" + field.Label + "” to " + field.Text + ", so nothing was saved. Open the page again to see the current values."}
		}
		value, err := field.Type.Parse(text)
		if err != nil {
			return invalid("Nothing was saved. Check “" + field.Label + "”: " + err.Error() + ".")
		}
		texts[field.Name] = text
		c.Effects = append(c.Effects, field.Label+": from "+field.Effective+" to "+field.Type.Format(value)+". "+field.Warning)
		warn = warn || field.Warning != ""
	}
	switch {
	case len(texts) == 0:
		return v.done(back, "There were no changes to save.")
	case warn && !v.confirmed():
		return v.confirm(c)
	}
	if err := set(texts); err != nil {
		return err
	}
	return v.done(back, "Changes saved.")
}

func (v optionsHandler) saveDomain() error {
	d, err := v.findDomain(ops.DomainQuery{})
	if err != nil {
		return err
	}
	return v.save(v.domainForm(d), d.Name, domainURL(d.Name), func(texts map[string]string) error {
		_, err := call(v.request, ops.DomainSet, admin.DomainRequest{Domain: d.Name, Options: texts})
		return err
	})
}

func (v optionsHandler) saveAccount() error {
	a, err := v.loadAccount("show")
	if err != nil {
		return err
	}
	return v.save(v.accountForm(a), a.Address, accountURL("show", a.Address), func(texts map[string]string) error {
		_, err := call(v.request, ops.UserSet, admin.UserRequest{Address: a.Address, Options: texts})
		return err
	})
}
