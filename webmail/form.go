package webmail

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/covey-mail/covey"
)

func (v *request) limitBody(limit int64) {
	v.r.Body = http.MaxBytesReader(v.w, v.r.Body, limit)
}

// bodyError converts an error from reading the request body to covey.TooBig or covey.Invalid.
func bodyError(err error) error {
	var big *http.MaxBytesError
	if errors.As(err, &big) {
		return covey.Errorf(covey.TooBig, "%w", covey.Boundf("The request is too large. The limit is %s.", limitSize(big.Limit)))
	}
	return covey.Errorf(covey.Invalid, "form: %w", err)
}

// limitSize formats a limit in units of 1,024, as the documentation does.
func limitSize(n int64) string {
	switch {
	case n%(1<<20) == 0:
		return fmt.Sprintf("%d MB", n>>20)
	case n < 1<<20 && n%(1<<10) == 0:
		return fmt.Sprintf("%d KB", n>>10)
	}
	return formatSize(n)
}

// parseForm parses a form that has no file uploads.
func (v *request) parseForm() error {
	v.limitBody(maxForm)
	if err := v.r.ParseForm(); err != nil {
		return bodyError(err)
	}
	return nil
}

// href builds a URL from a path and alternating parameter names and values. It omits parameters
// whose value is "" or "0".
func href(path string, params ...string) string {
	q := make(url.Values)
	for i := 0; i < len(params); i += 2 {
		if params[i+1] != "" && params[i+1] != "0" {
			q.Set(params[i], params[i+1])
		}
	}
	if len(q) == 0 {
		return path
	}
	return path + "?" + q.Encode()
}

// uidParam returns the UID in a request parameter, or 0 if the parameter is missing.
func (v *request) uidParam(name string) (covey.UID, error) {
	text := v.r.FormValue(name)
	if text == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return 0, covey.Errorf(covey.Invalid, "%s: %w", name, err)
	}
	return covey.UID(n), nil
}

func decimal[T ~uint32 | ~uint64](n T) string { return strconv.FormatUint(uint64(n), 10) }
