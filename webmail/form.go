package webmail

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/covey-mail/covey"
)

// limitBody bounds the body of the request.
func (v *visit) limitBody(most int64) {
	v.r.Body = http.MaxBytesReader(v.w, v.r.Body, most)
}

// bodyError returns the error of a body that could not be read.
func bodyError(err error) error {
	var big *http.MaxBytesError
	if errors.As(err, &big) {
		return covey.Errorf(covey.TooBig, "%w", covey.Boundf("too large, at most %s", limitSize(big.Limit)))
	}
	return covey.Errorf(covey.Invalid, "form: %w", err)
}

// limitSize writes a limit as the documentation does, in units of 1,024.
func limitSize(n int64) string {
	switch {
	case n%(1<<20) == 0:
		return fmt.Sprintf("%d MB", n>>20)
	case n < 1<<20 && n%(1<<10) == 0:
		return fmt.Sprintf("%d KB", n>>10)
	}
	return size(n)
}
