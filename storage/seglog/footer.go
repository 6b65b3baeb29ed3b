package seglog

import (
	"errors"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
)

// readItems lists the entry records of a sealed segment. It reads the footer, or scans the records
// if the footer is corrupt.
func (l *Log) readItems(s *segment, next *header) ([]item, error) {
	f, err := l.open(s)
	if err != nil {
		return nil, err
	}
	end, items, err := readFooter(f, s)
	if err == nil {
		return items, nil
	}
	if isDiskError(err) {
		return nil, err
	}
	l.cfg.Logger.Warn("footer is corrupt; reading the whole segment", "segment", s.number, "reason", err)
	if end == 0 && next != nil && next.number == s.number+1 {
		end = next.prevEnd
	}
	return scanItems(f, s, end)
}

// readFooter reads a sealed segment's footer. end is the end of the records, or 0 if the trailer is
// corrupt too.
func readFooter(f durable.File, s *segment) (end int64, items []item, err error) {
	sc, err := newScanner(f, s.salt, s.size-recordHeader)
	if err != nil {
		return 0, nil, err
	}
	if sc.off < s.start || sc.off%align != 0 {
		return 0, nil, errShort
	}
	t, err := sc.head()
	if err != nil {
		return 0, nil, err
	}
	if t.kind != kindTrailer || int64(t.index) < s.start || int64(t.index) > sc.off-recordHeader {
		return 0, nil, errFields
	}
	end = int64(t.index)
	sc.off = end
	r, err := sc.head()
	if err != nil {
		return end, nil, err
	}
	if r.kind != kindFooter || end+r.size() != s.size-recordHeader {
		return end, nil, errFields
	}
	p, err := sc.window(end+recordHeader, int(r.length))
	if err != nil {
		return end, nil, err
	}
	items, err = parseFooter(r, p, s.start, end)
	return end, items, err
}

// scanItems lists a segment's entry records by reading all record headers up to end, or up to the
// footer if end is 0.
func scanItems(f durable.File, s *segment, end int64) ([]item, error) {
	sc, err := newScanner(f, s.salt, s.start)
	if err != nil {
		return nil, err
	}
	var items []item
	for end == 0 || sc.off < end {
		r, err := sc.head()
		switch {
		case isDiskError(err):
			return nil, err
		case err == nil && r.kind == kindFooter && end == 0:
			return items, nil
		case err != nil || r.kind >= kindFooter:
			return nil, covey.Errorf(covey.Corrupt, "corruption at offset %d: %w, and the footer is corrupt too. "+
				"Entries are lost: do not delete the file; replace this node, or restore from a backup if it has the only replica",
				sc.off, errors.Join(err, errNoRecord("no record")))
		case r.kind == kindEntry:
			items = append(items, itemOf(&r, sc.off))
		}
		sc.off += r.size()
	}
	return items, nil
}
