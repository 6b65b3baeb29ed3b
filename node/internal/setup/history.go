package setup

import (
	"encoding/json"
	"errors"
	"math"
	"slices"
	"strings"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/routing"
	"github.com/covey-mail/covey/node/admin"
)

// firstCaller is the first set-up's name in the audit log. No Unix user, account or token can have it.
const firstCaller = "setup file"

// A history is what has happened in a cluster whose first set-up is not finished. It comes from the
// audit log, whose entries are committed together with their changes, so no crash can separate the two.
//
// A nil history is that of covey apply, which overrides earlier changes.
type history struct {
	accounts  map[string]bool // those that the set-up has created
	byHand    map[string]bool // domains, accounts, aliases, routes and rules that anybody else has changed
	settings  map[string]bool // settings that anybody else has changed, by field
	backupSet bool            // somebody else has changed the backup setting
}

func (h *history) createdAccount(address string) bool { return h != nil && h.accounts[address] }

func (h *history) changedByHand(name string) bool { return h != nil && h.byHand[name] }

func (h *history) settingChangedByHand(field string) bool { return h != nil && h.settings[field] }

// errNotNew ends the first set-up of a cluster whose history is unknown.
var errNotNew = errors.New("the cluster was restored, or its audit log no longer goes back to its founding")

// readHistory reads the whole audit log.
func readHistory(d *directory.Service) (*history, error) {
	const batchSize = 200 // a read blocks changes to the directory
	h := &history{accounts: make(map[string]bool), byHand: make(map[string]bool), settings: make(map[string]bool)}
	oldest := uint64(math.MaxUint64)
	for {
		entries, err := d.AuditLog(oldest, batchSize)
		if err != nil {
			return nil, err
		}
		if len(entries) == 0 {
			break
		}
		for _, e := range entries {
			if e.Operation == admin.ClusterRestored {
				return nil, errNotNew
			}
			h.add(d, e)
			oldest = e.ID
		}
	}
	if oldest != 1 && oldest != math.MaxUint64 {
		return nil, errNotNew
	}
	return h, nil
}

func (h *history) add(d *directory.Service, e directory.AuditEntry) {
	succeeded := e.Outcome == directory.AuditOutcome(nil)
	if !succeeded && e.Outcome != directory.AuditStarted {
		return
	}
	if e.Who == firstCaller {
		if e.Operation == admin.UserAdd {
			h.accounts[e.Target] = true
		}
		return
	}
	var request map[string]string
	_ = json.Unmarshal([]byte(e.Request), &request) // an entry may have no fields
	switch {
	case e.Operation == admin.BackupSet:
		h.backupSet = true
	case e.Operation == admin.ClusterSet:
		for field := range request {
			h.settings[field] = true
		}
	case e.Operation == admin.RouteAdd || e.Operation == admin.RouteRemove:
		kind, match, _ := strings.Cut(e.Target, " ")
		match, _ = routing.NormalizeMatch(routing.Kind(kind), match) // the operation has accepted it
		h.byHand[admin.RouteKey{Kind: kind, Match: match}.Name()] = true
	case e.Operation == admin.RuleAdd || e.Operation == admin.RuleRemove:
		h.byHand[ruleKey(e.Target)] = true
	case strings.HasPrefix(e.Operation, "mail."): // a search, a removal, an undo or its result changes no account
	case strings.Contains(e.Target, "@"):
		h.byHand[nameOf(canonical(d.DomainName, e.Target))] = true
	case slices.Contains([]string{admin.DomainRemove, admin.DomainRequire, admin.DomainLanguage, admin.DomainColleagues, admin.DomainSet}, e.Operation):
		h.byHand[d.DomainName(e.Target)] = true
	}
}
