package webmail

import (
	"io"
	"net/http"
	"net/url"
	"strings"
)

// maxPhotoBytes leaves space for the rest of a card after the photo is encoded.
const maxPhotoBytes = 2 << 20

// A contactPost is a submitted contact form.
type contactPost struct {
	url.Values
	photo []byte // cut off after maxPhotoBytes+1
}

// readPost reads the form in either encoding. A photo that is too large is not an error here, so that
// the form can be shown again with the user's text.
func (v contactsHandler) readPost() (*contactPost, error) {
	if !strings.HasPrefix(v.r.Header.Get("Content-Type"), "multipart/") {
		err := v.parseForm()
		return &contactPost{Values: v.r.PostForm}, err
	}
	v.limitBody(max(v.s.cfg.MaxMessageBytes, maxForm+2*maxPhotoBytes))
	parts, err := v.r.MultipartReader()
	if err != nil {
		return nil, bodyError(err)
	}
	post := &contactPost{Values: make(url.Values)}
	const fieldOverhead = 64
	for space := maxForm; space >= 0; {
		part, err := parts.NextPart()
		if err == io.EOF || err != nil && len(post.photo) > maxPhotoBytes { // the photo is the form's last input
			return post, nil
		}
		if err != nil {
			return nil, bodyError(err)
		}
		data, err := io.ReadAll(io.LimitReader(part, max(maxForm, maxPhotoBytes)+1))
		if err != nil {
			return nil, bodyError(err)
		}
		if name := part.FormName(); name == "photo" {
			post.photo = data
		} else {
			post.Add(strings.Clone(name), string(data))
			space -= fieldOverhead + len(name) + len(data)
		}
	}
	return nil, bodyError(&http.MaxBytesError{Limit: maxForm})
}

// rows returns what was entered in a field, including the empty rows.
func (p *contactPost) rows(field *contactField) []fieldRow {
	rows := make([]fieldRow, 2*maxFieldRows) // more than a form has
	for n := range rows {
		rows[n].Label = p.nth(field.label, n)
		for i, name := range field.inputs {
			rows[n].Text[i] = p.nth(name, n)
		}
	}
	return rows
}

func (p *contactPost) nth(name string, n int) string {
	if values := p.Values[name]; n < len(values) {
		return values[n]
	}
	return ""
}
