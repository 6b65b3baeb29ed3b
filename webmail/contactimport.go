package webmail

import (
	"context"
	"errors"
	"io"
	"mime/multipart"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/i18n"
	"github.com/covey-mail/covey/submission"
	"github.com/covey-mail/covey/webmail/vcard"
)

// importTimeout limits how long storing imported contacts may take.
const importTimeout = time.Minute

// importContacts imports vCard or CSV files.
func (v contactsHandler) importContacts() error {
	v.limitBody(v.s.cfg.MaxMessageBytes)
	parts, err := v.r.MultipartReader()
	if err != nil {
		return covey.Errorf(covey.Invalid, "import contacts: %w", err)
	}
	if v.user().AddressBooks().Enabled() {
		return v.importCards(parts)
	}
	return v.importRecords(parts)
}

// importRecords imports contacts until every node is upgraded; see account.Import. Nothing is stored
// unless every file can be read and all contacts fit within the limit.
func (v contactsHandler) importRecords(parts *multipart.Reader) error {
	list, err := v.user().Contacts(v.r.Context())
	if err != nil {
		return err
	}
	in := newContactImport(v.lang, list)
	for {
		part, err := parts.NextPart()
		if err == io.EOF { // a wrapped io.EOF means that the form was cut off
			break
		}
		if err == nil && (part.FormName() == "file" || part.FileName() != "") {
			err = in.read(part)
		}
		if err != nil {
			return importError(v.lang, err)
		}
	}
	if in.cards == 0 {
		return importError(v.lang, vcard.FormatError("The file has no contacts."))
	}
	// Finish the import even if the user closes the window now.
	ctx, cancel := context.WithTimeout(v.s.baseCtx, importTimeout)
	defer cancel()
	changed := in.Changed()
	stored, err := v.user().PutContacts(ctx, changed)
	if errors.Is(err, covey.Limit) {
		text := v.lang.N(len(changed), "The import stopped after {stored} of {n} contact because your account has reached a limit.",
			"The import stopped after {stored} of {n} contacts because your account has reached a limit.", strconv.Itoa(stored))
		return userError{Status: http.StatusTooManyRequests, Text: text + " " + v.lang.Error(err, "There are too many records.")}
	}
	if err != nil {
		return err
	}
	v.flash(notice{Text: in.String()})
	v.redirect("/contacts")
	return nil
}

// These entries translate a vcard.FormatError, which is finished English text like a covey.Bound.
const (
	_ = i18n.Text("error::The file has no contacts.")
	_ = i18n.Text("error::The file has no vCards, and no CSV header row with an email column. Export your contacts as vCard (.vcf) or CSV.")
	_ = i18n.Text("error::Line {0} of the file has a quotation mark that is not closed.")
)

// importError explains an error that occurred before anything was stored.
func importError(lang *i18n.Language, err error) error {
	nothing := " " + lang.T("Nothing was imported.")
	var format vcard.FormatError
	switch {
	case errors.As(err, &format):
		return userError{Status: http.StatusBadRequest, Text: lang.Error(covey.Bound(format), "") + nothing}
	case errors.Is(err, covey.Invalid):
		return userError{Status: http.StatusBadRequest, Text: lang.Error(err, "The request is not valid.") + nothing}
	case errors.Is(err, account.ErrContactsFull):
		return userError{Status: http.StatusTooManyRequests, Text: lang.Error(err, "") + nothing}
	}
	return bodyError(err)
}

// A contactImport reads vCard and CSV files into an account.Import.
type contactImport struct {
	*account.Import
	lang           *i18n.Language
	cards          int
	assumedCharset bool     // see vcard.Report
	omitted        []string // the fields that were not imported, as shown to the user
	keptAddress    string   // the first invalid address that was imported as written
	strayLines     int
}

func newContactImport(lang *i18n.Language, existing []account.Contact) *contactImport {
	return &contactImport{Import: account.NewImport(existing), lang: lang}
}

func (in *contactImport) read(r io.Reader) error {
	report, err := vcard.Import(r, in.add)
	in.assumedCharset = in.assumedCharset || report.AssumedCharset
	in.addOmitted(report)
	return err
}

func (in *contactImport) add(card vcard.Card) error {
	in.cards++
	return in.Add(account.Contact{ID: submission.NewID(), Name: card.Name, Addresses: card.Addresses, Phone: strings.Join(card.Phones, account.PhoneSeparator), Note: card.Note})
}

// String summarizes the import for the user.
func (in *contactImport) String() string {
	counts := []string{in.lang.N(in.Added, "{n} contact added", "{n} contacts added")}
	if in.Updated > 0 {
		counts = append(counts, in.lang.N(in.Updated, "contacts::{n} updated", "{n} updated"))
	}
	if in.NoAddress > 0 {
		counts = append(counts, in.lang.N(in.NoAddress, "contacts::{n} skipped (no email address)", "{n} skipped (no email address)"))
	}
	if in.Invalid > 0 {
		counts = append(counts, in.lang.N(in.Invalid, "contacts::{n} skipped (invalid address)", "{n} skipped (invalid address)"))
	}
	text := in.lang.T("import result::{counts}.", strings.Join(counts, ", "))
	if in.Unchanged > 0 {
		text += " " + in.lang.N(in.Unchanged, "contacts::{n} already in your contacts.", "{n} already in your contacts.")
	}
	if in.BadAddress != "" {
		text += " " + in.lang.T("Invalid addresses were skipped, such as “{address}”.", in.BadAddress)
	}
	if in.keptAddress != "" {
		text += " " + in.lang.T("“{address}” is not a valid email address.", in.keptAddress)
	}
	if in.strayLines > 0 {
		text += " " + in.lang.T("Text outside the vCards was skipped.")
	}
	if in.Shortened != "" {
		text += " " + in.lang.T("Contacts with too many addresses or too much text were shortened, such as “{name}”.", in.Shortened)
	}
	if len(in.omitted) > 0 {
		text += " " + in.lang.T("These fields were not imported: {fields}.", in.omittedList())
	}
	if in.assumedCharset {
		text += " " + in.lang.T("The file is not in UTF-8, so it was read as Windows-1252. If names look wrong, delete those contacts, export the file as UTF-8 and import it again.")
	}
	return text
}
