package storage

// CreatesRecords reports whether an encoded command can create records and is not yet marked
// with LimitPerKind: a ChangeRecords, or a Deliver with a Draft or with Filed.
func CreatesRecords(command []byte) bool {
	return len(command) > 0 && version5 <= command[0] && command[0] <= version7
}

// WithLimitPerKind returns a copy of an encoded command for which CreatesRecords is true, with
// LimitPerKind set. The result has version 8: two bytes, and then the command as it was.
func WithLimitPerKind(command []byte) []byte {
	return append([]byte{version8, typeLimitPerKind}, command...)
}

func limitsPerKind(c Command) bool {
	switch c := c.(type) {
	case Deliver:
		return c.LimitPerKind && versionOf(c) >= version6
	case ChangeRecords:
		return c.LimitPerKind
	}
	return false
}

// command8 reads a command that needs version 8.
func (r decoder) command8(typ byte) Command {
	rest := r.Raw(r.Len())
	if typ != typeLimitPerKind || !CreatesRecords(rest) {
		r.Fail("unknown type of a command of version 8")
		return nil
	}
	c, _ := Decode(rest) // nil after an error
	switch c := c.(type) {
	case Deliver:
		c.LimitPerKind = true
		return c
	case ChangeRecords:
		c.LimitPerKind = true
		return c
	}
	r.Fail("malformed command after the limit per kind")
	return nil
}
