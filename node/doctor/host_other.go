//go:build !linux

package doctor

import "errors"

func clockSynchronized() (bool, error) { return false, errors.ErrUnsupported }

func unsafeFileSystem(string) string { return "" }

func runAs(unixUser, func()) bool { return false }
