package imapd

import (
	"fmt"
	"strconv"
	"strings"
)

// An objectKind is the first letter of an object ID (RFC 8474). Each kind has its own number space.
type objectKind byte

const (
	mailboxObject objectKind = 'f'
	emailObject   objectKind = 'm'
	threadObject  objectKind = 't' // a conversation
)

// appendObject appends an object ID in parentheses. IDs are stable, because numbers are never
// reused within a shard and accounts never change shards.
func (s *session) appendObject(b []byte, kind objectKind, n uint64) []byte {
	return fmt.Appendf(b, "(%c%x-%x)", kind, s.login.Account.Shard, n)
}

// object returns the number in an object ID, or 0 if the ID is not valid for this shard.
func (s *session) object(kind objectKind, id string) uint64 {
	hex, ok := strings.CutPrefix(id, fmt.Sprintf("%c%x-", kind, s.login.Account.Shard))
	n, err := strconv.ParseUint(hex, 16, 64)
	if !ok || err != nil || strconv.FormatUint(n, 16) != hex { // IDs are case-sensitive
		return 0
	}
	return n
}
