// Package dryrun marks a context in which the directory validates a change but does not propose it.
// Checks that a command makes when it is applied are not covered, and nothing but the directory
// honors the mark.
package dryrun

import (
	"context"
	"errors"
	"fmt"
)

// ErrValid is returned in place of proposing a command, so that the caller takes no further steps.
var ErrValid = errors.New("dry run: the change is valid")

// ErrUnchanged is the ErrValid of a change that is known to have no effect.
var ErrUnchanged = fmt.Errorf("%w, but has no effect", ErrValid)

type key struct{}

// With returns a context for a dry run.
func With(ctx context.Context) context.Context { return context.WithValue(ctx, key{}, key{}) }

// Is reports whether ctx comes from With.
func Is(ctx context.Context) bool { return ctx.Value(key{}) != nil }
