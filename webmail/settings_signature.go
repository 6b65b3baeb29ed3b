package webmail

import (
	"html/template"
	"net/http"
	"net/url"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/submission"
)

// A signatureField is the part of a form for one signature. Without JavaScript it has only the text.
type signatureField struct {
	account.Signature
	Name, Label string

	// These are set for a signature that can replace another.
	Unsigned string // the name of the "No signature" checkbox
	Hint     string // says what applies if the field is left empty
	Own      bool   // it does replace the other
	alias    covey.Address
}

// None reports whether the user has chosen to have no signature.
func (f signatureField) None() bool { return f.Own && f.Signature == account.Signature{} }

// Rich returns the HTML for the editor.
func (f signatureField) Rich() template.HTML {
	return template.HTML(submission.EditorHTML(f.HTML, func(string) string { return "" }))
}

// MaxImageBytes returns the size to which the page reduces a logo.
func (signatureField) MaxImageBytes() int { return submission.MaxSignatureImages }

// read updates f from a posted form. An alias that is not in the form is left unchanged.
func (f *signatureField) read(form url.Values) (err error) {
	text := strings.TrimRight(textclean.Lines(form.Get(f.Name)), "\n ")
	switch {
	case f.Unsigned != "" && form.Get(f.Unsigned) != "":
		f.Signature, f.Own = account.Signature{}, true
		return nil
	case f.Unsigned != "" && !form.Has(f.Name):
		return nil
	case form.Has("html:" + f.Name):
		f.Text, f.HTML, err = submission.CleanSignature(form.Get("html:" + f.Name))
	case text != f.Text: // saving other settings without JavaScript keeps the formatting
		f.Signature = account.Signature{Text: text}
	}
	f.Own = strings.TrimSpace(f.Text) != "" || f.HTML != ""
	return err
}

func (f signatureField) baseline() baseline {
	return fieldBaseline(f.Name, f.trimmedText()) +
		fieldBaseline("html:"+f.Name, f.HTML) +
		fieldBaseline("none:"+f.Name, f.None())
}

// edited reports whether the signature, once read from a form, differs from what the form showed.
func (f signatureField) edited(form url.Values) bool {
	shown := postedBaseline(form)
	reformatted := form.Has("html:"+f.Name) && isEdited(shown, "html:"+f.Name, f.HTML)
	return reformatted || isEdited(shown, f.Name, f.trimmedText()) || isEdited(shown, "none:"+f.Name, f.None())
}

// trimmedText returns the text without the trailing white space that is never stored.
func (f signatureField) trimmedText() string { return strings.TrimRight(f.Text, "\n ") }

// signatureFields returns the fields of the mail settings form.
func (v settingsHandler) signatureFields(s account.Signatures) (main signatureField, aliases []signatureField) {
	for _, a := range v.user().Aliases() {
		f := signatureField{
			Name: "signature:" + a.String(), Label: v.lang.T("Signature for {address}", a.String()), alias: a,
			Unsigned: "unsigned:" + a.String(), Hint: v.lang.T("Leave this empty to use your main signature."),
		}
		f.Signature, f.Own = s.Alias(a)
		aliases = append(aliases, f)
	}
	return signatureField{Signature: s.Main(), Name: "signature", Label: v.lang.T("Signature")}, aliases
}

// aliasSignatures returns the signatures in the fields, by address.
func aliasSignatures(aliases []signatureField) map[covey.Address]account.Signature {
	all := make(map[covey.Address]account.Signature)
	for _, f := range aliases {
		all[f.alias] = f.Signature
	}
	return all
}

// saveSignatures stores everything but the text of the main signature, which is a preference.
func (v settingsHandler) saveSignatures(main signatureField, aliases []signatureField) error {
	var addresses []covey.Address
	texts := make(map[covey.Address]string)
	for _, f := range aliases {
		addresses = append(addresses, f.alias)
		if f.Own {
			texts[f.alias.Key()] = f.Text
		}
	}
	if err := v.user().SetSignatures(v.r.Context(), addresses, texts); err != nil {
		return err
	}
	return v.user().SetFormatting(v.r.Context(), main.Signature, aliasSignatures(aliases))
}

// A delegateSignaturePage is the form for a delegate's own signature in a shared mailbox.
type delegateSignaturePage struct {
	Field   signatureField
	Problem string // why the form was not saved
}

// delegateSignature shows and saves that form. It sends the mailbox's owner to the mail settings.
func (v settingsHandler) delegateSignature() error {
	if v.account.Delegate == nil {
		v.redirect("/settings/mail")
		return nil
	}
	signatures, err := v.user().Signatures(v.r.Context())
	if err != nil {
		return err
	}
	page := delegateSignaturePage{Field: signatureField{
		Name: "signature", Label: v.lang.T("Your signature"), Unsigned: "unsigned", Hint: v.lang.T("Leave this empty to use the mailbox's signature."),
	}}
	page.Field.Signature, page.Field.Own = signatures.Delegate()
	status := http.StatusOK
	if v.r.Method == http.MethodPost {
		if err = v.saveDelegateSignature(&page.Field); err == nil {
			return v.saved(v.lang.T("Signature saved."))
		}
		problem, ok := settingsProblem(v.lang, err)
		if !ok {
			return err
		}
		status, page.Problem = problem.Status, problem.Text
	}
	return v.render(status, "", pageData{name: "settings-signature", Title: v.lang.T("Your signature"), Page: page})
}

func (v settingsHandler) saveDelegateSignature(f *signatureField) error {
	if err := v.parseForm(); err != nil {
		return err
	}
	if err := f.read(v.r.PostForm); err != nil {
		return err
	}
	var own *account.Signature
	if f.Own {
		own = &f.Signature
	}
	// v.mail is read-only for a delegate who may send but not change mail. The signature is theirs to change.
	user := account.New(account.Config{Directory: v.s.cfg.Directory, Logger: v.s.log, Collections: v.s.cfg.Collections}, v.account, v.session.Mail)
	return user.SetDelegateSignature(v.r.Context(), own)
}
