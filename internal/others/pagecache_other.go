//go:build !linux

package others

// InMemory reports whether a directory is on a tmpfs. That is detected only on Linux.
func InMemory(string) bool { return false }

// DropCache does nothing on this platform.
func Forget(string) error { return nil }
