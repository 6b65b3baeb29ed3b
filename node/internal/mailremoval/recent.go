package mailremoval

import (
	"sync"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/storage"
)

// maxSkips limits the folders in a skipCache, which then takes about 10 MB.
const maxSkips = 1 << 17

// A skipCache remembers where the recent messages of folders begin, because an admin usually searches
// several times before removing mail. Like an IMAP client's cache, it relies on dates never changing, and
// on new messages getting higher UIDs while UIDVALIDITY is the same. The zero value is ready for use.
type skipCache struct {
	mu    sync.Mutex // guards skips
	skips map[folderKey]skip
}

type folderKey struct {
	era      uint64 // a recovery may assign IDs again
	folder   covey.MailboxID
	shard    covey.ShardID
	validity uint32
}

// A skip says that all messages below a UID arrived before a time.
type skip struct {
	below  covey.UID
	before int64 // Unix time
}

// firstSince returns the UID at which a search for the messages that arrived at or after a time can start.
// It is box.UIDNext if there are none.
func (c *skipCache) firstSince(r storage.Reader, key folderKey, box *storage.Mailbox, since time.Time) (covey.UID, error) {
	c.mu.Lock()
	known, cached := c.skips[key]
	c.mu.Unlock()
	if !cached || since.Unix() < known.before {
		known.below = 1
	}
	if known.below == box.UIDNext {
		return known.below, nil
	}
	first, err := storage.SkipOlder(r, box, known.below, since)
	if err != nil {
		return 0, err
	}
	if first == 0 {
		first = box.UIDNext
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.skips == nil || len(c.skips) == maxSkips {
		c.skips = make(map[folderKey]skip)
	}
	c.skips[key] = skip{first, since.Unix()}
	return first, nil
}
