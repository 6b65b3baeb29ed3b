package settings

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/covey-mail/covey/internal/bytesize"
)

const unlimited = "unlimited"

// countLimit is a number of objects, or -1 for no limit. Unlike in a size, 0 is a limit: a plan can
// allow no aliases.
func countLimit() Type {
	return newType(Type{JSON: "integer", Placeholder: "N|unlimited"}, parseCount, formatCount)
}

// rateLimit is a countLimit that cannot be 0, which would defer mail until it expires.
func rateLimit() Type {
	return newType(countLimit(), func(s string) (int64, error) {
		n, err := parseCount(s)
		if err == nil && n == 0 {
			return 0, errors.New("0 is not a limit: use unlimited (-1 in the API), or suspend the domain to stop its mail")
		}
		return n, err
	}, formatCount)
}

func parseCount(s string) (int64, error) {
	switch strings.ToLower(s) {
	case unlimited, "none", "off", "-1":
		return -1, nil
	}
	n, err := strconv.ParseUint(s, 10, 31)
	if err != nil {
		return 0, fmt.Errorf("%.64q: expected a number up to 2147483647, or unlimited", s)
	}
	return int64(n), nil
}

func formatCount(n int64) string {
	if n < 0 {
		return unlimited
	}
	return strconv.FormatInt(n, 10)
}

// planSize is a sizeLimit that has no level above it, so that "default" is the same as "none".
func planSize() Type {
	return newType(sizeLimit(), func(s string) (int64, error) {
		switch s {
		case unlimited, "default", "none", "-1":
			return 0, nil
		}
		return bytesize.ParseDecimal(s) // the console shows "5.0 GiB" for editing
	}, FormatQuota)
}
