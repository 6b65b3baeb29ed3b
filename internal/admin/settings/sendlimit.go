package settings

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/directory"
)

// limit is the type of a field of directory.SendLimits.
func limit() Type {
	return newType(Type{JSON: "integer", Placeholder: "N"}, func(s string) (int64, error) {
		n, err := ParseLimit(s)
		return int64(n), err
	}, func(n int64) string { return FormatLimit(int(n)) })
}

// ErrZeroLimit rejects the text 0, which a person may take to mean that nothing can be sent.
var ErrZeroLimit = errors.New("0 is not a limit: use none for no limit, or `covey sending hold` to stop an account's outbound mail")

// ParseLimit parses a sending limit: a positive number, "none" or "default".
func ParseLimit(s string) (int, error) {
	switch strings.ToLower(s) {
	case "none", "off":
		return 0, nil
	case "default":
		return directory.InheritLimit, nil
	}
	n, err := strconv.Atoi(s)
	switch {
	case err != nil || n < directory.InheritLimit:
		return 0, fmt.Errorf("%q: expected a number, none or default", s)
	case n == 0:
		return 0, ErrZeroLimit
	}
	return n, nil
}

// FormatLimit is the inverse of ParseLimit.
func FormatLimit(n int) string {
	switch n {
	case 0:
		return "none"
	case directory.InheritLimit:
		return "default"
	}
	return strconv.Itoa(n)
}

// sendLimit returns the accessor of one of the cluster's sending limits.
func (s Store) sendLimit(field func(*directory.SendLimits) *int) accessor {
	return stored(func() int {
		l, _ := s.Directory.ClusterSendLimits()
		return *field(&l)
	}, func(ctx context.Context, n int) error {
		return s.Directory.UpdateClusterSendLimits(ctx, func(l *directory.SendLimits) { *field(l) = n })
	})
}
