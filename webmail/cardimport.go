package webmail

import (
	"context"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"slices"

	"github.com/covey-mail/covey/account"
	"github.com/covey-mail/covey/internal/calendar/collection"
	"github.com/covey-mail/covey/internal/calendar/vcard"
	"github.com/covey-mail/covey/internal/textclean"
)

// An uploadedFile is held in chunks, so that memory is reserved as it arrives.
type uploadedFile [][]byte

func (f uploadedFile) reader() io.Reader { return new(net.Buffers(slices.Clone(f))) }

// importCards imports vCard or CSV files into the default address book; see account.CardImport. Nothing is
// stored unless every file can be read.
func (v contactsHandler) importCards(parts *multipart.Reader) error {
	files, size, err := v.readFiles(parts)
	if err != nil {
		return err
	}
	size += cardFactor * min(size, vcard.MaxSize)
	if err := v.reserve(size); err != nil {
		return err
	}
	cards, err := countCards(files)
	if err != nil {
		return importError(v.lang, err)
	}
	books, err := v.openBooks(size + min(cards, collection.MaxObjects)*listedContactMemory)
	if err != nil {
		return err
	}
	// Finish the import even if the user closes the window now.
	ctx, cancel := context.WithTimeout(v.s.baseCtx, importTimeout)
	defer cancel()
	in, err := books.NewImport(ctx)
	if err != nil {
		return err
	}
	result := newContactImport(v.lang, nil)
	for i := 0; i < len(files) && err == nil; i++ {
		var report vcard.Report
		report, err = in.Read(ctx, files[i].reader())
		result.addReport(in, report)
	}
	if err != nil {
		problem := userError{Status: http.StatusServiceUnavailable}
		if ctx.Err() == nil {
			problem = explainError(v.request, err)
		}
		problem.Text = result.String() + " " + v.lang.T("The import stopped before the end. Import the same file again to continue.") + " " + problem.Text
		return problem
	}
	v.flash(notice{Text: result.String()})
	v.redirect("/contacts")
	return nil
}

func (v contactsHandler) readFiles(parts *multipart.Reader) (files []uploadedFile, size int64, _ error) {
	const chunkSize, chunkOverhead = 1 << 20, 1 << 10
	for {
		part, err := parts.NextPart()
		if err == io.EOF { // a wrapped io.EOF means that the form was cut off
			return files, size, nil
		} else if err != nil {
			return nil, 0, bodyError(err)
		}
		if part.FormName() != "file" && part.FileName() == "" {
			continue
		}
		var file uploadedFile
		for more := true; more; {
			chunk, err := io.ReadAll(io.LimitReader(part, chunkSize))
			if err != nil {
				return nil, 0, bodyError(err)
			}
			file = append(file, chunk)
			more = len(chunk) == chunkSize
			size += int64(cap(chunk)) + chunkOverhead
			if err := v.reserve(size); err != nil {
				return nil, 0, err
			}
		}
		files = append(files, file)
	}
}

// countCards fails if a file cannot be read, or if there is nothing to import or report.
func countCards(files []uploadedFile) (cards int64, _ error) {
	for _, file := range files {
		report, err := vcard.Split(file.reader(), func(vcard.Item) error {
			cards++
			return nil
		})
		if err != nil {
			return 0, err
		}
		cards += int64(len(report.Problems))
	}
	if cards == 0 {
		return 0, vcard.FormatError("The file has no contacts.")
	}
	return cards, nil
}

// addReport records the counts so far, and what was left out of one file.
func (in *contactImport) addReport(counts *account.CardImport, report vcard.Report) {
	in.Added = counts.Added
	in.Updated = counts.Updated
	in.Unchanged = counts.Unchanged
	in.keptAddress = counts.BadAddress
	in.assumedCharset = in.assumedCharset || report.AssumedCharset
	in.strayLines += report.StrayLines
	names := report.OmittedColumns
	for _, p := range report.Problems {
		what := textclean.Line(p.Detail, 40)
		switch label, known := propertyLabels[p.Detail]; {
		case p.Cause == vcard.CardOmitted:
			what = in.lang.T("contact field::all fields")
		case p.Cause == vcard.CardCutOff:
			what = in.lang.T("contact field::the end of the card")
		case known:
			what = in.lang.T(label)
		}
		names = append(names, what+" ("+textclean.Line(p.Card, 60)+")")
	}
	if report.MoreProblems > 0 {
		names = append(names, "…")
	}
	in.omit(names)
}
