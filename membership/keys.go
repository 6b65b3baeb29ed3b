package membership

import (
	"bytes"
	"slices"

	"github.com/hashicorp/memberlist"

	"github.com/covey-mail/covey"
)

const keySize = 32

func validateKeys(keys [][]byte) error {
	if len(keys) == 0 || len(keys) > 2 {
		return covey.Errorf(covey.Invalid, "gossip: %d keys, want one or two", len(keys))
	}
	for _, k := range keys {
		if len(k) != keySize {
			return covey.Errorf(covey.Invalid, "gossip: key of %d bytes, want %d", len(k), keySize)
		}
	}
	return nil
}

// install replaces the contents of ring with keys. It removes keys only from the end, because
// RemoveKey otherwise overwrites a list that memberlist is using to decrypt. The second key may be
// missing for a moment, which can lose a packet.
func install(ring *memberlist.Keyring, keys [][]byte) error {
	if err := validateKeys(keys); err != nil {
		return err
	}
	first := bytes.Clone(keys[0])
	if err := ring.AddKey(first); err != nil {
		return err
	}
	if err := ring.UseKey(first); err != nil {
		return err
	}
	for _, k := range slices.Backward(ring.GetKeys()[1:]) {
		if err := ring.RemoveKey(k); err != nil {
			return err
		}
	}
	for _, k := range keys[1:] {
		if err := ring.AddKey(bytes.Clone(k)); err != nil {
			return err
		}
	}
	return nil
}
