package route

import (
	"github.com/covey-mail/covey/internal/wire"
	"github.com/covey-mail/covey/storage"
)

// appendClaims appends the recipients claimed by a storage.Attempt to its reply. Replies to other
// commands are unchanged, because earlier versions reject trailing bytes. Those versions never
// forward an Attempt.
func appendClaims(reply, command []byte, res *storage.Result) []byte {
	if len(res.Outgoing) == 0 {
		return reply
	}
	cmd, _ := storage.Decode(command) // cannot fail: it was just applied
	if _, ok := cmd.(storage.Attempt); !ok {
		return reply
	}
	for _, s := range res.Outgoing {
		reply = wire.AppendUint(wire.AppendUint(reply, s.Message), uint64(len(s.Recipients)))
		for _, n := range s.Recipients {
			reply = wire.AppendUint(reply, uint64(n))
		}
	}
	return reply
}

// readClaims decodes the output of appendClaims, which extends to the end of the reply.
func readClaims(r *wire.Reader) (list []storage.Selection) {
	for r.Len() > 0 && r.Err() == nil {
		s := storage.Selection{Message: r.Uint()}
		for range r.Count(1) {
			s.Recipients = append(s.Recipients, uint32(r.Uint()))
		}
		list = append(list, s)
	}
	return list
}
