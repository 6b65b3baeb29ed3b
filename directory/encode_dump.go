package directory

import (
	"maps"
	"slices"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/wire"
)

// Limits of a LoadPage command.
const (
	maxLoadEntries = 2048 // per list

	// maxDumpedAuthenticators leaves room for those of kind SourceState, which do not count toward
	// MaxAuthenticators.
	maxDumpedAuthenticators = 1024
)

func readKeepDeleted(r *wire.Reader) time.Duration {
	n := r.Int()
	if n < 0 || n > int64(MaxKeepDeleted/time.Second) {
		r.Fail("invalid time to keep deleted mail")
	}
	return time.Duration(n) * time.Second
}

// appendDumpHead encodes the fields that LoadPage uses. Texts are loaded with SetText.
func appendDumpHead(b []byte, h DumpHead) []byte {
	b = appendDumpedAddress(wire.AppendInt(wire.AppendUint(b, uint64(h.NextAccount)), h.Quota), h.Postmaster)
	return wire.AppendInt(wire.AppendInt(appendInt(b, h.Replicas), h.RebuildAfter), h.KeepDeleted)
}

func readDumpHead(r *wire.Reader) DumpHead {
	return DumpHead{
		NextAccount: readDumpedID(r), Quota: readDumpedQuota(r), Postmaster: readDumpedAddress(r), Replicas: readReplicas(r),
		RebuildAfter: int64(readRebuildAfter(r) / time.Second), KeepDeleted: int64(readKeepDeleted(r) / time.Second),
	}
}

func readDumpedID(r *wire.Reader) covey.AccountID {
	id := r.Uint()
	if id == 0 || id > maxReservedID+maxReservedID/2 {
		r.Fail("invalid account ID")
	}
	return covey.AccountID(id)
}

func readDumpedQuota(r *wire.Reader) int64 {
	n := r.Int()
	if n < 0 {
		r.Fail("negative quota")
	}
	return n
}

func appendDumpedAddress(b []byte, a DumpedAddress) []byte { return appendAddress(b, a.Address()) }

func readDumpedAddress(r *wire.Reader) DumpedAddress { return DumpedAddress(readAddress(r)) }

func appendDumpedDomain(b []byte, d DumpedDomain) []byte {
	return wire.AppendList(appendTime(wire.AppendBytes(b, d.Name), d.Created), d.Keys, func(b []byte, k DumpedKey) []byte {
		b = appendTime(appendTime(wire.AppendBytes(b, k.Selector), k.Made), k.Signs)
		return wire.AppendBytes(wire.AppendBytes(b, k.Secret), k.Sealed)
	})
}

func readDumpedDomain(r *wire.Reader) DumpedDomain {
	return DumpedDomain{Name: readText(r, covey.MaxDomain), Created: readTime(r), Keys: readList(r, 5, MaxKeys, func(r *wire.Reader) DumpedKey {
		return DumpedKey{Selector: readText(r, maxSelector), Made: readTime(r), Signs: readTime(r), Secret: readText(r, maxSecret), Sealed: readSealed(r)}
	})}
}

// appendDumpedAccount encodes an account. The retained table uses this encoding too.
func appendDumpedAccount(b []byte, a DumpedAccount) []byte {
	b = appendDumpedAddress(wire.AppendUint(wire.AppendUint(b, uint64(a.ID)), uint64(a.Shard)), a.Address)
	b = appendTime(appendTime(b, a.Created), a.Removed)
	b = wire.AppendInt(wire.AppendBytes(wire.AppendBytes(b, a.Hash), a.Verifier), a.Quota)
	b = append(wire.AppendBool(b, a.Disabled), byte(a.Account().migrationStage()), byte(a.Origin))
	b = wire.AppendList(b, slices.Sorted(maps.Keys(a.Info)), func(b []byte, key string) []byte {
		return wire.AppendBytes(wire.AppendBytes(b, key), a.Info[key])
	})
	return wire.AppendList(b, a.Authenticators, func(b []byte, o DumpedAuthenticator) []byte {
		return wire.AppendBytes(wire.AppendBytes(append(b, byte(o.Kind)), o.Name), o.Value)
	})
}

func readDumpedAccount(r *wire.Reader) DumpedAccount {
	a := DumpedAccount{
		ID: readDumpedID(r), Shard: covey.ShardID(readUint32(r)), Address: readDumpedAddress(r), Created: readTime(r), Removed: readTime(r),
		Hash: readHash(r), Verifier: readHash(r), Quota: readDumpedQuota(r), Disabled: r.Bool(),
	}
	stage := r.Byte()
	if stage > stageOnOldServer {
		r.Fail("invalid migration stage")
	}
	a.Migrating = stage != stageOpen
	a.OnOldServer = stage == stageOnOldServer
	a.Origin = Origin(r.Byte())
	if a.Origin > Withdrawn {
		r.Fail("invalid origin")
	}
	fields := readList(r, 2, MaxFields, readField)
	for i, f := range fields {
		if i == 0 {
			a.Info = make(map[string]string, len(fields))
		} else if f.Key <= fields[i-1].Key {
			r.Fail("profile fields are not sorted")
		}
		a.Info[f.Key] = f.Value
	}
	if list := readList(r, 3, maxDumpedAuthenticators, readDumpedAuthenticator); len(list) > 0 {
		a.Authenticators = list
	}
	return a
}

func readDumpedAuthenticator(r *wire.Reader) DumpedAuthenticator {
	a := DumpedAuthenticator{Kind: AuthenticatorKind(r.Byte()), Name: readText(r, MaxAuthenticatorName), Value: []byte(readText(r, maxAuthenticator))}
	if a.Kind == 0 || a.Kind >= lastAuthenticatorKind || len(a.Value) == 0 {
		r.Fail("invalid authenticator")
	}
	return a
}

func appendDumpedAlias(b []byte, a DumpedAlias) []byte {
	return append(wire.AppendList(appendDumpedAddress(b, a.Address), a.Targets, appendDumpedAddress), byte(a.Origin))
}

func readDumpedAlias(r *wire.Reader) DumpedAlias {
	a := DumpedAlias{Address: readDumpedAddress(r), Targets: readList(r, 2, MaxTargets, readDumpedAddress), Origin: Origin(r.Byte())}
	if len(a.Targets) == 0 || a.Origin > FromOutside {
		r.Fail("invalid alias")
	}
	return a
}
