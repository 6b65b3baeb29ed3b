package mtasts

import (
	"crypto/x509"
	"errors"
	"syscall"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/outbound/mx"
)

// CheckRoots returns an error if this process has no root certificates to verify servers with.
func CheckRoots() error {
	pool, err := x509.SystemCertPool()
	if err != nil {
		return covey.Errorf(covey.Unavailable, "load root certificates: %w", err)
	}
	if pool.Equal(x509.NewCertPool()) {
		return covey.Errorf(covey.Unavailable, "no root certificates found: install ca-certificates or set SSL_CERT_FILE")
	}
	return nil
}

// failedLocally reports whether a lookup or fetch failed because this host ran out of a resource.
// Such a failure says nothing about the domain, so it must not count as "no policy".
func failedLocally(err error) bool {
	for _, local := range []error{mx.ErrBusy, syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EAGAIN} {
		if errors.Is(err, local) {
			return true
		}
	}
	return false
}
