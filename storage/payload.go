package storage

// PayloadSize returns the bytes of message data and summary that a command carries, which is
// nearly all of its encoding; 0 for commands that carry none.
func PayloadSize(cmd Command) int {
	switch c := cmd.(type) {
	case Chunk:
		return len(c.Data)
	case Deliver:
		return len(c.Body.Inline) + len(c.Summary)
	case Append:
		return len(c.Body.Inline) + len(c.Summary)
	}
	return 0
}
