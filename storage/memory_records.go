package storage

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/covey-mail/covey"
)

func (t *memory) record(id recordID, now int64) *Record {
	r, ok := t.notes[id]
	if !ok || r.expired(now) {
		return nil
	}
	r.Value = bytes.Clone(r.Value)
	return &r
}

func (t *memory) records(behind recordID, now int64, most int) []Record {
	var list []Record
	for id := range t.notes {
		if id.account != behind.account || id.kind != behind.kind || id.key <= behind.key {
			continue
		}
		if r := t.record(id, now); r != nil {
			list = append(list, *r)
		}
	}
	slices.SortFunc(list, func(a, b Record) int { return cmp.Compare(a.Key, b.Key) })
	return list[:min(most, len(list))]
}

func (t *memory) countRecords(account covey.AccountID, kind RecordKind, now int64) (n int) {
	for id, r := range t.notes {
		if id.account == account && (kind == 0 || id.kind == kind) && !r.expired(now) {
			n++
		}
	}
	return n
}

func (t *memory) owed(behind recordID, now int64, most int) []Owed {
	var list []Owed
	for id := range t.notes {
		if id.account < behind.account || id.account == behind.account && id.key <= behind.key {
			continue
		}
		if r := t.record(id, now); r != nil && r.Kind == ReplyRecord && len(r.Value) > 0 {
			list = append(list, Owed{id.account, *r})
		}
	}
	slices.SortFunc(list, func(a, b Owed) int {
		return cmp.Or(cmp.Compare(a.Account, b.Account), cmp.Compare(a.Key, b.Key))
	})
	return list[:min(most, len(list))]
}

func (t *memory) putRecord(account covey.AccountID, r *Record) {
	own := *r
	own.Value = bytes.Clone(r.Value)
	if len(own.Value) == 0 {
		own.Value = nil // as it comes from a database
	}
	t.notes[recordID{account, r.Kind, r.Key}] = own
}

func (t *memory) dropRecord(id recordID) { delete(t.notes, id) }

func (t *memory) dropRecords(account covey.AccountID, kind RecordKind) {
	maps.DeleteFunc(t.notes, func(id recordID, _ Record) bool {
		return id.account == account && (kind == 0 || id.kind == kind)
	})
}

func (t *memory) expireRecords(now int64, most int) {
	var old []recordID
	for id, r := range t.notes {
		if r.expired(now) {
			old = append(old, id)
		}
	}
	slices.SortFunc(old, func(a, b recordID) int {
		return cmp.Or(t.notes[a].Expires.Compare(t.notes[b].Expires),
			cmp.Compare(a.account, b.account), cmp.Compare(a.kind, b.kind), cmp.Compare(a.key, b.key))
	})
	for _, id := range old[:min(most, len(old))] {
		delete(t.notes, id)
	}
}
