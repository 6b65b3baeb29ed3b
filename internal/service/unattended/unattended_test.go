package unattended

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

func hostRules() Rules {
	return Rules{
		Account:   directory.Account{Address: covey.Address{Local: "host", Domain: "a.test"}},
		MaySendAs: ownsShop,
		Local:     func(domain string) bool { return domain == "hosted.test" },
		Hostnames: []string{"MX.a.test", "hosted.test"},
	}
}

// lookups records the addresses that are added.
type lookups []string

func (l *lookups) Add(_ context.Context, to covey.Address) (int, error) {
	*l = append(*l, to.String())
	return len(*l), map[string]error{"root": covey.NotFound, "busy": covey.Unavailable}[to.Local]
}

func TestOnlyUnknownUsersOfTheHostBecomeThePostmaster(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]struct {
		lookups string
		err     error
	}{
		"ann":                       {"ann@a.test", nil},
		"ann@mx":                    {"ann@a.test", nil},
		"ann@localhost":             {"ann@a.test", nil},
		"ann@localhost.localdomain": {"ann@a.test", nil},
		"ann@mx.b.test":             {"ann@mx.b.test", nil},
		"root":                      {"root@a.test postmaster@a.test", nil},
		"root@mx.a.test":            {"root@a.test postmaster@a.test", nil},
		"root@a.test":               {"root@a.test", covey.NotFound},
		"root@hosted.test":          {"root@hosted.test", covey.NotFound},
		"busy":                      {"busy@a.test", covey.Unavailable},
		"a..b":                      {"", covey.Invalid},
		"a@@mx":                     {"", covey.Invalid},
	} {
		var got lookups
		i, err := hostRules().AddRecipient(t.Context(), &got, text)
		if strings.Join(got, " ") != want.lookups || i != len(got) || !errors.Is(err, want.err) {
			t.Errorf("%s: got %q, %d, %v; want %v", text, got, i, err, want)
		}
	}
}

func TestFailuresAreNotRewrittenAway(t *testing.T) {
	t.Parallel()
	r := hostRules()
	r.MaySendAs = func(context.Context, covey.AccountID, covey.Address) (bool, error) { return false, covey.Unavailable }
	for _, data := range []io.Reader{strings.NewReader("From: shop\r\n"), iotest.ErrReader(covey.Unavailable)} {
		if _, err := r.Rewrite(t.Context(), data); !errors.Is(err, covey.Unavailable) {
			t.Errorf("got %v, want the failure of the lookup or the read", err)
		}
	}
}

func TestHeaderLimit(t *testing.T) {
	t.Parallel()
	const end = "\r\n\r\n"
	for excess, want := range []error{nil, covey.TooBig} {
		text := "X:" + strings.Repeat("x", 260<<10-len("X:"+end)+excess) + end
		if _, _, err := cutHeader(strings.NewReader(text)); !errors.Is(err, want) {
			t.Errorf("%d bytes: got %v, want %v", len(text), err, want)
		}
	}
}

func TestQualifierFoldsAndKeepsItsBudget(t *testing.T) {
	t.Parallel()
	full := "To: " + strings.Repeat("a", 60) // 78 bytes with its domain
	for _, c := range []struct {
		left        int
		field, want string
	}{
		{19, "To: a", "To: a@"},
		{18, "To: a", "To: a"},
		{999, full + ", b, c, d", full + "@, b@,\r\n c@, d@"},
		{999, full + ", b, C <c>", full + "@, b@, C <c@>"},
	} {
		q := qualifier{domain: "thirteen.test", left: c.left}
		if got, want := q.qualify(c.field), strings.ReplaceAll(c.want, "@", "@"+q.domain); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
