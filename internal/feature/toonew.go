package feature

import (
	"fmt"

	"github.com/covey-mail/covey"
)

// ErrTooNew matches the errors of CheckSupport, with errors.Is.
var ErrTooNew = covey.Errorf(covey.Denied, "this version of Covey is too old for the cluster's data")

// CheckSupport returns an error that says what to install if the cluster's level is above the supported
// one. version names a release that supports it, or is empty.
func CheckSupport(supported, cluster uint32, version string) error {
	if cluster <= supported {
		return nil
	}
	install := "the version that the cluster was upgraded to"
	if version != "" {
		install = fmt.Sprintf("version %.64q", version)
	}
	return fmt.Errorf("%w: it supports cluster level %d, but an upgrade to level %d has been finalized; install %s, or a newer one",
		ErrTooNew, supported, cluster, install)
}
