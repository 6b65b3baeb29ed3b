package directory

import (
	"fmt"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// encodeKeyCommand encodes the DKIM key commands, added in version 4 of the command format.
func encodeKeyCommand(c Command, b []byte) (byte, []byte) {
	switch c := c.(type) {
	case AddKey:
		b = appendTime(appendTime(appendKeyName(b, c.Domain, c.Selector), c.Made), c.Signs)
		return typeAddKey, wire.AppendBool(wire.AppendBytes(wire.AppendBytes(b, c.Secret), c.Sealed), c.Only)
	case SealKeys:
		b = wire.AppendUint(wire.AppendBytes(b, c.Secret), uint64(len(c.Keys)))
		for _, k := range c.Keys {
			b = wire.AppendBytes(wire.AppendBytes(appendKeyName(b, k.Domain, k.Selector), k.Was), k.Sealed)
		}
		return typeSealKeys, b
	case StartKey:
		return typeStartKey, appendTime(appendKeyName(b, c.Domain, c.Selector), c.Signs)
	case RemoveKey:
		return typeRemoveKey, appendKeyName(b, c.Domain, c.Selector)
	}
	panic(fmt.Errorf("directory: encode %T", c))
}

func appendKeyName(b []byte, domain, selector string) []byte {
	return wire.AppendBytes(wire.AppendBytes(b, domain), selector)
}

func decodeKeyCommand(kind byte, r *wire.Reader) Command {
	switch kind {
	case typeAddKey:
		return AddKey{
			Key: Key{
				Domain: readText(r, covey.MaxDomain), Selector: readText(r, maxSelector), Made: readTime(r), Signs: readTime(r), Secret: readText(r, maxSecret),
			},
			Sealed: readSealed(r), Only: r.Bool(),
		}
	case typeSealKeys:
		return readSealKeys(r)
	case typeStartKey:
		return StartKey{Domain: readText(r, covey.MaxDomain), Selector: readText(r, maxSelector), Signs: readTime(r)}
	case typeRemoveKey:
		return RemoveKey{Domain: readText(r, covey.MaxDomain), Selector: readText(r, maxSelector)}
	}
	r.Fail("unknown type")
	return nil
}

func readSealKeys(r *wire.Reader) Command {
	return SealKeys{Secret: readText(r, maxSecret), Keys: readList(r, 4, MaxResealed, readResealed)}
}

func readResealed(r *wire.Reader) Resealed {
	return Resealed{Domain: readText(r, covey.MaxDomain), Selector: readText(r, maxSelector), Was: readSealed(r), Sealed: readSealed(r)}
}

func readSealed(r *wire.Reader) []byte { return []byte(readText(r, maxSealed)) }
