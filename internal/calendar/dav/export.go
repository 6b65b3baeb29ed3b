package dav

import (
	"bytes"
	"net/http"

	"github.com/covey-mail/covey/internal/calendar/ical"
)

// sendCollection responds with all objects of a collection as one file. A corrupt object makes it fail,
// because the file has no way to say that it is incomplete.
func sendCollection(q *request, r *resource) error {
	q.out.Header().Set("Content-Type", r.tree.contentType())
	q.out.Header().Set("ETag", r.etag())
	if q.Method == http.MethodHead {
		return nil
	}
	if r.tree == calendars {
		return sendCalendar(q, r)
	}
	return q.eachObject(r, func(card *resource) error {
		if err := q.load(card); err != nil {
			return err
		}
		_, err := q.out.Write(bytes.Trim(card.data, "\ufeff \t\r\n"))
		q.out.print("\r\n")
		return err
	})
}

func sendCalendar(q *request, r *resource) error {
	p, err := q.properties(r)
	if err != nil {
		return err
	}
	file := ical.NewWriter(q.out, p.Title, p.Color)
	err = q.eachObject(r, func(object *resource) error {
		if err := q.load(object); err != nil {
			return err
		}
		if err := q.memory.borrow(q.Context(), 2*parseMemory(object.data)); err != nil {
			return err
		}
		return file.Add(object.data)
	})
	if err != nil {
		return err
	}
	return file.Close()
}
