package recovery

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/durable"
	"github.com/covey-mail/covey/node/folder"
)

// Files in the data directory.
const (
	planFile     = "recovery.json" // a Record
	renewalFile  = "renewal.json"  // a Renewal
	excludedFile = "excluded.json" // an Exclusion
	contactFile  = "contact.json"  // a Contact
)

// A Stage says how far a node has come with a Plan. See the package comment.
type Stage string

// The stages, in order.
const (
	Prepared  Stage = "prepared"
	Committed Stage = "committed"
	Applied   Stage = "applied"
)

// A Record is a stored Plan.
type Record struct {
	Stage Stage `json:"stage"`
	Plan  Plan  `json:"plan"`
}

// Active reports whether the record holds a plan that the node must carry out. r may be nil.
func (r *Record) Active() bool { return r != nil && r.Stage != Prepared }

// LoadRecord returns the plan in a data directory, or nil.
func LoadRecord(f *folder.Folder) (*Record, error) {
	r, err := load[Record](f, planFile)
	if r == nil {
		return nil, err
	}
	if r.Stage != Prepared && r.Stage != Committed && r.Stage != Applied {
		return nil, fmt.Errorf("%s: unknown stage %.20q", f.Path(planFile), r.Stage)
	}
	if err := r.Plan.check(f.ID, f.Self.Shards); err != nil {
		return nil, fmt.Errorf("%s: %w", f.Path(planFile), err)
	}
	return r, nil
}

// Advance durably moves the record to a stage.
func (r *Record) Advance(f *folder.Folder, to Stage) error {
	if err := save(f, planFile, &Record{to, r.Plan}); err != nil {
		return err
	}
	r.Stage = to
	return nil
}

// Finish deletes the stored plan.
func (*Record) Finish(f *folder.Folder) error { return remove(f, planFile) }

// A Renewal is a request, left in the data directory of a stopped node, to renew every UIDVALIDITY
// before the node serves mail again.
type Renewal struct {
	Requested time.Time `json:"requested"`
	Hold      bool      `json:"hold"` // hold outbound mail too
}

// LoadRenewal returns the request in a data directory, or nil.
func LoadRenewal(f *folder.Folder) (*Renewal, error) { return load[Renewal](f, renewalFile) }

// Save stores the request.
func (r *Renewal) Save(f *folder.Folder) error { return save(f, renewalFile, r) }

// Finish deletes the stored request.
func (*Renewal) Finish(f *folder.Folder) error { return remove(f, renewalFile) }

// An Exclusion records that the cluster was recovered without this node.
type Exclusion struct {
	Node    string `json:"node"`    // the survivor that this node met
	Cluster string `json:"cluster"` // its new cluster ID

	Takeover bool `json:"takeover,omitempty"` // the survivor was this node's standby
}

// Save stores the exclusion, so that CheckExcluded fails from now on.
func (e *Exclusion) Save(f *folder.Folder) error { return save(f, excludedFile, e) }

// Err explains the exclusion to the operator.
func (e *Exclusion) Err() error {
	if e.Takeover {
		return covey.Errorf(covey.Denied, "the standby has taken over (node %s now belongs to cluster %s), so this node must not serve mail: "+
			"run covey cluster rejoin here to merge the mail that only this node has and to join as a new node", e.Node, e.Cluster)
	}
	return covey.Errorf(covey.Denied, "the cluster was recovered without this node (node %s now belongs to cluster %s), so this node must not serve mail: "+
		"run covey cluster rejoin here to merge the mail that only this node has and to join as a new node", e.Node, e.Cluster)
}

// CheckExcluded returns an error if the data directory has an Exclusion.
func CheckExcluded(f *folder.Folder) error {
	e, err := load[Exclusion](f, excludedFile)
	if e == nil {
		return err
	}
	return e.Err()
}

// file is the set of types that are stored in the data directory.
type file interface {
	Record | Renewal | Exclusion | Contact
}

// load returns nil if the file does not exist.
func load[T file](f *folder.Folder, name string) (*T, error) {
	const maxSize = 4 << 20
	b, err := durable.ReadFile(f.FS, f.Path(name), maxSize)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	v := new(T)
	if err == nil {
		err = json.Unmarshal(b, v)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", f.Path(name), err)
	}
	return v, nil
}

func save[T file](f *folder.Folder, name string, v *T) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return durable.WriteFile(f.FS, f.Path(name), append(b, '\n'), 0o600)
}

func remove(f *folder.Folder, name string) error {
	if err := f.FS.Remove(f.Path(name)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return f.FS.SyncDir(f.Dir)
}
