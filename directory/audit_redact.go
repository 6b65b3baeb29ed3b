package directory

import "github.com/covey-mail/covey/internal/redact"

// Redacted returns the entry without the secrets that earlier versions recorded: the credentials of a
// restored account, and those in a URL. Service.AuditLog and dumps return entries in this form.
func (e AuditEntry) Redacted() AuditEntry {
	e.Request = redact.Request(e.Request, MaxAuditRequest)
	e.Target = redact.URL(e.Target)
	if len(e.Target) > MaxAuditField { // the mark can be longer than what it replaces
		e.Target = redact.Mark
	}
	return e
}

func redactEntries(entries []AuditEntry) (list []AuditEntry) {
	for _, e := range entries {
		list = append(list, e.Redacted())
	}
	return list
}

// redactAudit rewrites the stored entries that have secrets. Their old bytes can stay in unused parts of
// the database and in the Raft log until the operator erases those.
func (db *database) redactAudit() error {
	var last int64
	for {
		list, err := db.auditEntries("WHERE id > ?+0 ORDER BY id LIMIT ?+0", last, int64(auditPerPage))
		if err != nil || len(list) == 0 {
			return err
		}
		for _, stored := range list {
			last = int64(stored.ID)
			e := stored.Redacted()
			if e == stored {
				continue
			}
			if err := db.exec("UPDATE audit SET target = ?, request = ? WHERE id = ?+0", e.Target, e.Request, last); err != nil {
				return err
			}
		}
	}
}
