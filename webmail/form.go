package webmail

import (
	"errors"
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
		return covey.Errorf(covey.TooBig, "%w", covey.Boundf("too large, at most %s", size(big.Limit)))
	}
	return covey.Errorf(covey.Invalid, "form: %w", err)
}
