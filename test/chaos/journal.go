package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

const archiveAddress = "archive@" + remoteDomain

// A journal compares the acknowledged messages with the reports that reach the smarthost. Its keys
// are a subject and a recipient.
type journal struct {
	mu       sync.Mutex         // guards the following fields
	missing  map[[2]string]bool // nil unless the domain is journaled
	reported map[[2]string]bool
}

// start journals the users' domain. It asks every host, so that each has the route before mail arrives.
func (j *journal) start(ctx context.Context, hosts []*host) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.missing = make(map[[2]string]bool)
	j.reported = make(map[[2]string]bool)
	for _, h := range hosts {
		_, err := h.covey(ctx, "", "route", "add", "journal", "example.org", "--to", archiveAddress, "--replace")
		if err != nil {
			return err
		}
	}
	return nil
}

// expect records that a message was acknowledged for a recipient.
func (j *journal) expect(subject, to string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	key := [2]string{subject, to}
	if j.missing != nil && !j.reported[key] {
		j.missing[key] = true
	}
}

// receive records a report.
func (j *journal) receive(report string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	envelope, original, _ := strings.Cut(report, "Content-Type: message/rfc822")
	for line := range strings.SplitSeq(envelope, "\r\n") {
		if to, ok := strings.CutPrefix(line, "Recipient: "); ok {
			key := [2]string{tokenOf(original), to}
			j.reported[key] = true
			delete(j.missing, key)
		}
	}
}

// check reports a violation if more messages lack a report than there were entries in the queue, which
// does not show subjects. Messages stay on the list, so a backlog can only postpone the violation.
func (j *journal) check(l *ledger, queued int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	subjects := make(map[string]bool)
	for key := range j.missing {
		subjects[key[0]] = true
	}
	if len(subjects) > queued {
		l.report(lost, "only %d journal entries are queued, but these messages have no report: %q", queued, slices.Sorted(maps.Keys(subjects)))
		clear(j.missing)
	}
	if j.missing != nil {
		fmt.Printf("journal: %d recipients reported, %d messages outstanding\n", len(j.reported), len(subjects))
	}
}
