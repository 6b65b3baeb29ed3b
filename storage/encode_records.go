package storage

import "github.com/covey-mail/covey/internal/wire"

func (r decoder) commandV5(typ byte) Command {
	if typ != typeChangeRecords {
		r.Fail("unknown command type for version 5")
		return nil
	}
	c := ChangeRecords{Account: r.account(), Time: r.time()}
	if n := r.Count(7); n > 0 {
		c.Changes = make([]RecordChange, n)
		for i := range c.Changes {
			c.Changes[i] = r.recordChange()
		}
	}
	return c
}

func (r decoder) recordChange() RecordChange {
	return RecordChange{
		Op: RecordOp(r.Byte()), Kind: RecordKind(r.Byte()), Key: r.String(), Value: r.Bytes(), Expires: r.optionalTime(),
		Conditional: r.Bool(), Version: r.Uint(),
	}
}

func (c ChangeRecords) encode(b []byte) []byte {
	b = appendTime(wire.AppendUint(b, uint64(c.Account)), c.Time)
	b = wire.AppendUint(b, uint64(len(c.Changes)))
	for i := range c.Changes {
		b = c.Changes[i].encode(b)
	}
	return b
}

func (c *RecordChange) encode(b []byte) []byte {
	b = wire.AppendBytes(append(b, byte(c.Op), byte(c.Kind)), c.Key)
	b = appendOptionalTime(wire.AppendBytes(b, c.Value), c.Expires)
	return wire.AppendUint(wire.AppendBool(b, c.Conditional), c.Version)
}
