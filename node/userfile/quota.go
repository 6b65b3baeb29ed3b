package userfile

import (
	"strings"

	"github.com/covey-mail/covey/internal/bytesize"
)

// parseQuota returns the quota in a row. An ambiguous value is treated as unspecified, unless the
// operator specified the column.
func parseQuota(r row, c columns) (int64, error) {
	if r.passwd() {
		var extra []string
		for _, cell := range r.cells[min(c.quota, len(r.cells)):] {
			extra = append(extra, cell.text)
		}
		return dovecotQuota(strings.Join(extra, ":")), nil
	}
	text := strings.TrimSpace(r.at(c.quota).text)
	if text == "" {
		return NoQuota, nil
	}
	n, err := bytesize.Parse(text)
	bare := strings.Trim(text, "0123456789_") == ""
	if bare && c.unit != "" {
		n, err = bytesize.Parse(text + c.unit)
	}
	switch {
	case c.explicit:
		return n, err
	case err != nil, n != 0 && bare && c.unit == "": // the unit is unknown
		return NoQuota, nil
	}
	return n, nil
}

// dovecotQuota parses the extra fields of a passwd-file: userdb_quota_rule=*:storage=2G or, since
// Dovecot 2.4, userdb_quota_storage_size=2G.
func dovecotQuota(extra string) int64 {
	for field := range strings.FieldsSeq(extra) {
		key, value, _ := strings.Cut(strings.TrimPrefix(field, "userdb_"), "=")
		switch key {
		case "quota_rule":
			rule, all := strings.CutPrefix(value, "*:")
			size, ok := strings.CutPrefix(rule, "storage=")
			if !all || !ok {
				continue
			}
			if strings.Trim(size, "0123456789") == "" {
				size += "K" // the default unit of storage=
			}
			if n, err := bytesize.Parse(size); err == nil {
				return n
			}
		case "quota_storage_size":
			if n, err := bytesize.Parse(value); err == nil {
				return n
			}
		}
	}
	return NoQuota
}
