// Package feature names what a cluster can use only once all of its nodes have been upgraded.
//
// Each node reports the highest level that its version supports, and the cluster level rises to the
// lowest of those when the upgrade is finalized. It never falls. Code does not compare levels: it asks
// whether a feature is on,
//
//	if feature.Compression.On(dir.Level()) {
//
// or requires it:
//
//	if err := feature.Invitations.Require(dir.Level()); err != nil {
//
// The package keeps no state. The directory stores the levels.
package feature

import "github.com/covey-mail/covey"

// A Feature is something that nodes support from a certain level on. The zero Feature is always on.
type Feature struct {
	level  uint32
	name   string // what users call it; completes "cannot use …"
	advice string // what to do in the meantime, if anything
}

// ErrUpgrading matches the error of every feature that is not on, with errors.Is.
var ErrUpgrading = covey.Errorf(covey.Unavailable, "not available until all nodes are upgraded")

// On reports whether f can be used at a level, which is the cluster's or that of one node.
func (f Feature) On(level uint32) bool { return level >= f.level }

// Require returns f.Err unless f is on at the cluster's level.
func (f Feature) Require(level uint32) error {
	if f.On(level) {
		return nil
	}
	return f.Err()
}

// Err returns the error that says that f is not on yet. Its kind is Unavailable, and its text is a
// covey.Bound. The errors of one feature are equal.
func (f Feature) Err() error { return offError{f} }

// Denied is like Err, but has the kind Denied and does not match ErrUpgrading. It is for callers that
// would retry Unavailable for as long as the upgrade takes.
func (f Feature) Denied() error { return covey.Errorf(covey.Denied, "%w", f.message()) }

// Level returns the lowest level at which f is on, to be shown or stored.
func (f Feature) Level() uint32 { return f.level }

func (f Feature) message() covey.Bound {
	text := "cannot use " + f.name + " while some nodes run an older version of Covey or the upgrade is not finalized; " +
		"finish the upgrade first (see `covey status` and `covey cluster finalize`)"
	if f.advice != "" {
		text += "; " + f.advice
	}
	return covey.Bound(text)
}

type offError struct{ feature Feature }

// Error implements error.
func (e offError) Error() string { return string(e.feature.message()) }

// Unwrap provides the kind, and the text that users may see.
func (e offError) Unwrap() []error { return []error{ErrUpgrading, e.feature.message()} }
