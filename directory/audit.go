package directory

import (
	"context"
	"errors"
	"sync"
	"time"

	"zombiezen.com/go/sqlite"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/wire"
)

// Limits of the audit log. They are part of what the commands do, so changing them requires a new
// cluster level.
const (
	AuditRetention  = 400 * 24 * time.Hour
	MaxAuditField   = 400  // bytes in each text field of an entry, except Request
	MaxAuditRequest = 2048 // bytes
	maxAuditEntries = 100_000

	auditPruned  = 8   // the most entries that one new entry deletes, so that a wrong clock cannot empty the log
	auditPerPage = 512 // a range of IDs in a dump, and the entries in one RecordAudit
)

// Outcomes of an audit entry. AuditOutcome returns the others.
const (
	AuditStarted = "started"
	AuditOK      = "ok"
)

// An AuditEntry records one administrative operation. Backups store the JSON encoding.
type AuditEntry struct {
	ID        uint64    `json:"-"`    // assigned by the directory, in ascending order
	Call      int64     `json:"call"` // random; recording the same call again changes only the outcome
	Time      time.Time `json:"time"`
	Who       string    `json:"who"`
	Role      string    `json:"role"`
	Via       string    `json:"via"`
	Remote    string    `json:"remote,omitempty"`
	Node      string    `json:"node"`
	Operation string    `json:"operation"`
	Target    string    `json:"target,omitempty"`
	Request   string    `json:"request,omitempty"`
	Outcome   string    `json:"outcome"`
}

// texts returns the text fields in the order of the table's columns.
func (e *AuditEntry) texts() []*string {
	return []*string{&e.Who, &e.Role, &e.Via, &e.Remote, &e.Node, &e.Operation, &e.Target, &e.Request, &e.Outcome}
}

// AuditOutcome returns the outcome of an operation that returned err. It names only the kind of an
// error, because the text may quote a secret.
func AuditOutcome(err error) string {
	if err == nil {
		return AuditOK
	}
	if errors.Is(err, context.Canceled) && !errors.Is(err, covey.Unknown) {
		return "failed: interrupted"
	}
	return "failed: " + covey.KindOf(err).String()
}

// RecordAudit adds entries to the audit log.
type RecordAudit struct{ Entries []AuditEntry }

func (RecordAudit) format() commandFormat { return commandFormat{version12, typeRecordAudit} }

func (RecordAudit) changes() dumpChange { return dumpChange{} }

func (c RecordAudit) encode(b []byte) []byte { return wire.AppendList(b, c.Entries, appendAuditEntry) }

func readRecordAudit(r *wire.Reader) RecordAudit {
	return RecordAudit{readList(r, 11, auditPerPage, readAuditEntry)}
}

func (c RecordAudit) apply(s *State) (any, error) {
	return nil, s.putAudit(c.Entries...)
}

func appendAuditEntry(b []byte, e AuditEntry) []byte {
	b = appendTime(wire.AppendInt(b, e.Call), e.Time)
	for _, text := range e.texts() {
		b = wire.AppendBytes(b, *text)
	}
	return b
}

func readAuditEntry(r *wire.Reader) AuditEntry {
	e := AuditEntry{Call: r.Int(), Time: readTime(r)}
	for _, text := range e.texts() {
		limit := MaxAuditField
		if text == &e.Request {
			limit = MaxAuditRequest
		}
		*text = readText(r, limit)
	}
	return e
}

// Audited applies a command and records an audit entry for it, in one step. If the entry has no
// outcome, it gets that of the command. The result is the command's.
type Audited struct {
	Entry        AuditEntry
	RolesVersion uint64  // see Actor
	Command      Command // nil only records the entry
}

func (Audited) format() commandFormat { return commandFormat{version12, typeAudited} }

func (c Audited) changes() dumpChange {
	var d dumpChange
	if c.Command != nil {
		d = c.Command.changes()
	}
	d.headOnly = false // the audit log has pages too
	return d
}

func (c Audited) encode(b []byte) []byte {
	b = wire.AppendUint(appendAuditEntry(b, c.Entry), c.RolesVersion)
	if c.Command != nil {
		b = append(b, Encode(c.Command)...)
	}
	return b
}

func readAudited(r *wire.Reader) Audited {
	c := Audited{Entry: readAuditEntry(r), RolesVersion: r.Uint()}
	if inner := r.Raw(r.Len()); len(inner) > 1 && inner[1] == typeAudited {
		r.Fail("nested audit entry")
	} else if len(inner) > 0 {
		var err error
		if c.Command, err = Decode(inner); err != nil {
			r.Fail(err.Error())
		}
	}
	return c
}

func (c Audited) apply(s *State) (result any, err error) {
	switch {
	case c.RolesVersion != 0 && c.RolesVersion != s.admins.version:
		result = ErrRolesChanged
	case c.Command != nil:
		if result, err = c.Command.apply(s); err != nil {
			return nil, err
		}
	}
	c.Entry.Outcome = c.outcome(result)
	return result, s.putAudit(c.Entry)
}

// ErrRolesChanged rejects a change that was authorized by roles that have changed since.
var ErrRolesChanged = covey.Errorf(covey.Conflict, "roles or tokens were changed during the request; try again")

// An Actor attributes the changes that are made with a context to one audit entry; see WithActor.
type Actor struct {
	Entry AuditEntry // its text fields must be within the limits

	// RolesVersion, unless it is 0, is the result of Service.RolesVersion from before the operation
	// was authorized. If the version differs when a change is applied, the change fails with
	// ErrRolesChanged. This covers both the caller losing a role and the target gaining one, even if
	// this node's replica was behind.
	RolesVersion uint64

	mu       sync.Mutex // guards the fields below, and Entry once it is in use
	recorded string     // the outcome that was last committed
	ended    bool
}

type actorKey struct{}

// WithActor returns a context in which each change is committed together with a's entry, until
// a.End is called. The cluster level must be at least LevelAdmin.
func WithActor(ctx context.Context, a *Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, a)
}

// End stops attributing changes to the entry, in case the context outlives the operation. It
// returns the outcome that is known to be committed, or "" if there is none.
func (a *Actor) End() string {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ended = true
	return a.recorded
}

// attribute wraps a command in Audited if ctx has an Actor. It also returns a function to call with
// the result once the command has been applied.
func attribute(ctx context.Context, c Command) (Command, func(result any)) {
	a, _ := ctx.Value(actorKey{}).(*Actor)
	switch c.(type) {
	case SyncAccount, SyncAlias, Withdraw, Audited, RecordAudit: // a lookup's side effects are not the caller's changes
		a = nil
	}
	if a == nil {
		return c, func(any) {}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.ended {
		return c, func(any) {}
	}
	wrapped := Audited{Entry: a.Entry, RolesVersion: a.RolesVersion, Command: c}
	return wrapped, func(result any) {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.recorded = wrapped.outcome(result)
	}
}

func (c Audited) outcome(result any) string {
	if c.Entry.Outcome != "" {
		return c.Entry.Outcome
	}
	if added, ok := result.([]AddResult); ok && len(added) == 1 {
		result = added[0].Err
	}
	err, _ := result.(error)
	return AuditOutcome(err)
}

// RecordAudit adds an entry to the audit log, or updates its outcome. It returns ErrRolesChanged,
// after recording the entry, if rolesVersion is neither 0 nor current.
func (s *Service) RecordAudit(ctx context.Context, e AuditEntry, rolesVersion uint64) error {
	return s.submit(ctx, Audited{Entry: e, RolesVersion: rolesVersion})
}

// AuditLog returns up to limit entries with IDs below before, newest first. It can return expired
// entries, because they are deleted only when new ones are added.
func (s *Service) AuditLog(before uint64, limit int) ([]AuditEntry, error) {
	s.state.mu.Lock()
	defer s.state.mu.Unlock()
	if err := s.state.checkOpen(); err != nil {
		return nil, err
	}
	list, err := s.state.db.auditEntries("WHERE id < ?+0 ORDER BY id DESC LIMIT ?+0", int64(min(before, 1<<62)), int64(limit))
	return redactEntries(list), err
}

func (s *State) putAudit(entries ...AuditEntry) error {
	if feature.RedactedAudit.On(s.meta.level) { // until then, older replicas store entries as they are
		entries = redactEntries(entries)
	}
	for _, e := range entries {
		args := []any{e.Call, e.Time.Unix()}
		for _, text := range e.texts() {
			args = append(args, *text)
		}
		err := s.db.exec(`INSERT INTO audit VALUES ((SELECT coalesce(max(id), 0) + 1 FROM audit), ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)
			ON CONFLICT (call) DO UPDATE SET outcome = excluded.outcome`, args...)
		if err == nil {
			err = s.db.exec(`DELETE FROM audit WHERE id IN (SELECT id FROM audit ORDER BY id LIMIT ?+0)
				AND (time < ?+0 OR id <= (SELECT max(id) FROM audit) - ?)`, int64(auditPruned), e.Time.Add(-AuditRetention).Unix(), int64(maxAuditEntries))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// auditEntries returns the rows of the audit table that the SQL clauses select. They are not redacted.
func (db *database) auditEntries(clauses string, args ...any) (list []AuditEntry, err error) {
	err = db.query("SELECT * FROM audit "+clauses, args, func(q *sqlite.Stmt) error {
		e := AuditEntry{ID: uint64(q.ColumnInt64(0)), Call: q.ColumnInt64(1), Time: unixTime(q.ColumnInt64(2))}
		for i, text := range e.texts() {
			*text = q.ColumnText(3 + i)
		}
		list = append(list, e)
		return nil
	})
	return list, err
}

// beginAudit notes the end of the audit log, so that the dump leaves out later entries.
func (d *dumper) beginAudit() error {
	last, err := d.db.auditEntries("ORDER BY id DESC LIMIT 1")
	if len(last) > 0 {
		d.endAudit = last[0].ID
	}
	return err
}

// readAudit reads the next page of the audit log. An entry may have an outcome that was recorded
// after the dump began.
func (d *dumper) readAudit(page *Dump) (more bool, err error) {
	list, err := d.db.auditEntries("WHERE id > ?+0 AND id <= ?+0 ORDER BY id LIMIT ?+0", int64(d.lastAudit), int64(d.endAudit), int64(auditPerPage))
	for _, e := range list {
		if e.ID/auditPerPage == list[0].ID/auditPerPage {
			d.lastAudit, page.Audit = e.ID, append(page.Audit, e.Redacted())
		}
	}
	return len(list) > 0, err
}
