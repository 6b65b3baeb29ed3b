package control

import (
	"context"
	"errors"
	"regexp"
	"strings"

	"github.com/covey-mail/covey"
)

// commandAdvice matches the end of an error message that recommends a command or a flag.
var commandAdvice = regexp.MustCompile("[;:,] [^;:]*(`|\\bcovey [a-z]| --[a-z]).*$")

// Message returns a text for an error from Call that may be shown to any admin. Errors in the
// request are described, without advice that applies only to the command line. Failures of the
// cluster get a fixed text, because their details can name files, nodes and other domains.
func Message(err error) string {
	if errors.As(err, new(covey.Bound)) {
		return covey.BoundOf(err, "")
	}
	switch covey.KindOf(err) {
	case covey.Invalid, covey.NotFound, covey.Exists, covey.Denied,
		covey.OverQuota, covey.TooBig, covey.Limit, covey.InUse, covey.Conflict, covey.Loop:
		text, _, _ := strings.Cut(err.Error(), "\n")
		return commandAdvice.ReplaceAllString(text, "")
	case covey.Unavailable:
		return "The cluster cannot do this right now. Try again shortly."
	case covey.Unknown:
		return "The cluster did not confirm the change. Check whether it took effect before you try again."
	case covey.DiskFull:
		return "The server is out of disk space."
	}
	return "Internal error. The server's log has the details."
}

// explain returns the text of an error for the caller. Only the CLI gets all of it.
func explain(ctx context.Context, err error) string {
	if CallerOf(ctx).Via == ViaCLI {
		return err.Error()
	}
	return Message(err)
}
