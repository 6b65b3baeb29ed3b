package storage

import (
	"bytes"
	"crypto/sha512"
	"fmt"
	"net/mail"
	"os"
	"reflect"
	"strings"
	"testing"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/message"
	"github.com/covey-mail/covey/storage/seglog"
)

// newShardWithBodies returns a packed shard with checksums, whose n messages are in a log. A pack takes several pages.
func newShardWithBodies(t *testing.T, n int) *damagedShard {
	log, err := seglog.Open(seglog.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	p := newDamagedShard(t, Config{Log: log, Checksums: true})
	var bodies [][]byte
	for i := range n {
		body := fmt.Appendf(nil, "Subject: %x\r\n\r\ntext\r\n", sha512.Sum512([]byte{byte(i)}))
		bodies = append(bodies, body)
		summary, err := message.Parse(bytes.NewReader(body))
		p.must(err)
		p.apply(Deliver{
			ID: covey.DeliveryID{Node: 1, Seq: uint64(i + 1)}, Time: noon, Summary: summary.Encode(), Heading: summary.Heading.Encode(),
			Body:       Body{Inline: body, Size: int64(len(body))},
			Recipients: []Recipient{{Account: 1, Mailbox: Inbox, Prefix: []byte("Return-Path: <a@example.org>\r\n")}},
		})
	}
	hold := log.Hold()
	defer hold.Release()
	places, err := hold.Append(bodies)
	p.must(err)
	for i := range places {
		from, err := p.s.Body(covey.BodyID(i + 1))
		p.must(err)
		p.must(p.s.Move([]Move{{Resident: Resident{Body: covey.BodyID(i + 1), Extents: from}, To: places[i : i+1]}}))
	}
	p.must(p.tryPack(PackOptions{}))
	return p
}

// flipPack damages an overflow page of the first pack.
func (p *damagedShard) flipPack() {
	p.restart()
	file, err := os.ReadFile(p.s.cfg.Path)
	p.must(err)
	for q := p.db().query("SELECT substr(data, -100, 32) FROM pack_data WHERE id = 1"); q.next(); {
		defer p.flip(int64(bytes.Index(file, q.blobAt(0))/pageSize + 1))
	}
}

func TestRebuildPacks(t *testing.T) {
	t.Parallel()
	for name, spoil := range map[string]func(*damagedShard){
		"bad pack": func(p *damagedShard) { p.db().change("UPDATE pack_data SET data = x'01' WHERE id = 1").run() },
		"bad page": (*damagedShard).flipPack,
		"interrupted": func(p *damagedShard) {
			p.flipPack()
			r := packRebuilder{upkeep: upkeep{p.s}, unreadable: map[packID]bool{1: true}}
			p.must(r.write(r.abandonPages))
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := newShardWithBodies(t, 96)
			p.apply(Expunge{Account: 1, Mailbox: 1, UIDs: []UIDRange{{1, 1}}, Retain: Retention{Time: noon}})
			spoil(p)
			p.restart()
			rebuilt, err := RebuildPacks(t.Context(), p.s)
			if err != nil || len(rebuilt) != 1 || !strings.Contains(rebuilt[0], `folder "INBOX", UIDs 1 to 64`) {
				t.Fatalf("got %q and error %v, want the first pack", rebuilt, err)
			}
			p.restart()
			q := Query{Mailbox: 1, Summary: true, Heading: true}
			want, _ := p.query(p.ref, q)
			for i := range want[:63] {
				want[i].Prefix = []byte("X-Covey-Lost: the delivery h\r\n")
			}
			for range 2 { // before and after the Packer rewrites it
				if got, err := p.query(p.s, q); err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("more than the prefixes changed; error %v", err)
				}
				if found := p.s.Check(t.Context()); found != nil {
					t.Error(found)
				}
				p.must(p.tryPack(PackOptions{}))
			}
			p.apply(Copy{Account: 1, Mailbox: 1, UIDs: []UIDRange{{2, 9}}, To: "Archive", Time: noon})
			if got, want := fmt.Sprint(p.s.Hash()), fmt.Sprint(p.ref.Hash()); got != want {
				t.Errorf("got hash %s, want %s", got, want)
			}
		})
	}
}

func TestRebuildPacksNeverGuesses(t *testing.T) {
	t.Parallel()
	for sql, want := range map[string]string{
		fmt.Sprintf("UPDATE mailbox SET use = %d", Collection): "calendar events",
		"UPDATE message SET prefix_size = 31 WHERE uid = 2":    "damaged too",
		"UPDATE body SET extents = x'63010101' WHERE id = 2":   "body 2",
	} {
		p := newShardWithBodies(t, 32)
		p.db().change("UPDATE pack_data SET data = x'01'").run()
		p.db().change(sql).run()
		p.restart()
		if rebuilt, err := RebuildPacks(t.Context(), p.s); rebuilt != nil || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %q and error %v, want %q", sql, rebuilt, err, want)
		}
		if n := p.db().query("SELECT total_changes()").scalar(); n != 0 {
			t.Errorf("%s: %d rows changed", sql, n)
		}
	}
}

func TestLostPrefixIsOneField(t *testing.T) {
	t.Parallel()
	for size := 4; size <= maxPrefix; size++ {
		field, _ := lostPrefix(size)
		m, err := mail.ReadMessage(strings.NewReader(string(field) + "Subject: x\r\n\r\n"))
		if len(field) != size || err != nil || len(m.Header) != 2 || bytes.IndexByte(field, '\r') > 998 {
			t.Fatalf("size %d: got %q and error %v", size, field, err)
		}
	}
}
