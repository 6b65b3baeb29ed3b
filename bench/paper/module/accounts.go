package module

import (
	"fmt"
	"path/filepath"
	"strconv"
)

// An Account identifies a user and the node that holds the user's mailbox.
type Account struct {
	Name   string
	Serial int
	Node   int
}

// buckets is the number of directories over which a node spreads its users.
const buckets = 300

// Dir returns the mailbox directory, relative to the node's home directory.
func (a Account) Dir() string {
	return filepath.Join(fmt.Sprintf("%02d", a.Node), strconv.Itoa(a.Serial%buckets), a.Name)
}

// Accounts is the authentication subsystem's in-memory user table.
type Accounts map[string]Account
