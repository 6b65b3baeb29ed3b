package pickup

import (
	"fmt"
	"math/big"
	"regexp"

	"github.com/covey-mail/covey/internal/drop"
)

// progressBase makes the bits of drop.MaxRecipients fit into a file name, in 168 digits.
const progressBase = 62

var validName = regexp.MustCompile(`^([\w-]{1,64})(?:\.([0-9a-zA-Z]{1,168}))?\.\w+$`)

// A name is the parsed name of a message file: ID.SUFFIX or ID.PROGRESS.SUFFIX. The node cannot write
// to the file itself. An owner who changes the name affects only their own message.
type name struct {
	id       string
	progress *big.Int // has a bit set for each recipient that has the message or has bounced
}

func parseName(text string) (name, error) {
	m := validName.FindStringSubmatch(text)
	if m == nil {
		return name{}, fmt.Errorf("%w: malformed file name", drop.ErrInvalid)
	}
	progress, _ := new(big.Int).SetString("0"+m[2], progressBase) // the pattern allows only digits
	return name{m[1], progress}, nil
}

func (n name) isDone(recipient int) bool { return n.progress.Bit(recipient) == 1 }

func (n name) markDone(recipient int) { n.progress.SetBit(n.progress, recipient, 1) }

// deferred returns the name under which the file waits for the next attempt.
func (n name) deferred() string {
	if n.progress.Sign() == 0 {
		return n.id + deferredSuffix
	}
	return n.id + "." + n.progress.Text(progressBase) + deferredSuffix
}
