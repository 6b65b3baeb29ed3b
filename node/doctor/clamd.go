package doctor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/covey-mail/covey/internal/bytesize"
	"github.com/covey-mail/covey/internal/service/clamd"
	"github.com/covey-mail/covey/internal/textclean"
	"github.com/covey-mail/covey/internal/virus"
	"github.com/covey-mail/covey/node/admin"
)

// CheckClamd checks that the virus scanner responds, has recent signatures, and finds a test file in
// a message of the largest size. It reports nothing if no scanner is configured.
func (d *Doctor) CheckClamd(ctx context.Context) {
	const versionTimeout = 10 * time.Second
	client, err := clamd.NewClient(d.Host.Clamd)
	if err != nil { // not set; the check of the configuration reports an invalid address
		return
	}
	limited, cancel := context.WithTimeout(ctx, versionTimeout)
	defer cancel()
	date, err := client.SignatureDate(limited)
	if err != nil {
		d.Add("clamd", admin.FindingProblem, fmt.Sprintf("clamd does not respond at %s: %v", d.Host.Clamd, err),
			"start clamd, and check that [inbound] clamd matches LocalSocket or TCPSocket in clamd.conf")
		return
	}
	d.checkSignatures(date)
	d.checkDetection(ctx, client)
}

func (d *Doctor) checkSignatures(date time.Time) {
	const day = 24 * time.Hour
	const maxAge = 3 * day // ClamAV publishes signatures daily
	const fix = "check that freshclam is running and can download signatures"
	switch age := d.Now.Sub(date); {
	case date.IsZero():
		d.Add("clamd", admin.FindingWarning, "clamd does not report the date of its signatures, so it may lack the official ones", fix)
	case age > maxAge:
		d.Add("clamd", admin.FindingProblem, "clamd's signatures are "+textclean.Plural(int(age/day), "day")+" old", fix)
	default:
		d.Add("clamd", admin.FindingOK, "clamd's signatures are from "+date.Format(time.DateOnly), "")
	}
}

// checkDetection uses infected messages, because clamd reports a message above MaxFileSize as clean.
func (d *Doctor) checkDetection(ctx context.Context, client clamd.Client) {
	const headerMargin = 64 << 10 // for the fields that Covey adds
	scan := func(size int64) (found bool, err error) {
		ctx, cancel := context.WithTimeout(ctx, clamd.Timeout)
		defer cancel()
		err = client.Scan(ctx, virus.TestMessage(size))
		return errors.As(err, new(*virus.Error)), err
	}
	switch found, err := scan(0); {
	case err == nil:
		d.Add("clamd", admin.FindingProblem, "clamd does not find the EICAR test file in a message", "install the official signatures with freshclam, and set ScanMail yes in clamd.conf")
		return
	case !found:
		d.Add("clamd", admin.FindingProblem, "clamd cannot scan a message: "+err.Error(), "see clamd's log")
		return
	}
	largest, megabytes := "a message of the maximum size ("+bytesize.Format(d.Host.MessageSize)+")", d.Host.MessageSize>>20+2
	raise := fmt.Sprintf("in clamd.conf, set StreamMaxLength and MaxFileSize to at least %dM and MaxScanSize to at least %dM, and restart clamd", megabytes, 4*megabytes)
	switch found, err := scan(d.Host.MessageSize + headerMargin); {
	case found:
		d.Add("clamd", admin.FindingOK, "clamd finds a test virus in "+largest, "")
	case err == nil:
		d.Add("clamd", admin.FindingProblem, "clamd reports "+largest+" as clean without scanning all of it", raise+"; MaxScanTime may also be too short")
	case errors.Is(err, virus.ErrOverLimit):
		d.Add("clamd", admin.FindingProblem, fmt.Sprintf("clamd does not scan %s: %v", largest, err), raise)
	default:
		d.Add("clamd", admin.FindingProblem, fmt.Sprintf("clamd failed to scan %s: %v", largest, err), "see clamd's log, or lower [limits] message_size")
	}
}
