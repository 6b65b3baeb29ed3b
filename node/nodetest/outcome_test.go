package nodetest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/testenv/mailclient"
)

// A client that is told NO sends its message again. So NO means that it is certainly
// not there, also if the leader has lost its followers while it was taken in.
func TestNoMeansNotDone(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 1, Replicas: 3})
	user := Users()[0]
	for _, cut := range []time.Duration{100 * time.Millisecond, time.Second, 5 * time.Second} {
		leader, others := leaderOf(t, c, user)
		d, err := leader.Login(user)
		if err != nil {
			t.Fatal(err)
		}
		subject := "cut for " + cut.String()
		text := "Subject: " + subject + "\r\n\r\nx\r\n"
		c.Unplug(leader)
		answer := make(chan error, 1)
		go func() {
			_, err := d.Append("INBOX", text)
			answer <- err
		}()
		<-time.After(cut)
		c.Heal()
		err = <-answer
		d.Close()
		c.Settle()
		least, most := 0, 1 // where the session ended without an answer
		switch {
		case err == nil:
			least = 1
		case mailclient.Code(err) != "":
			most = 0
		}
		if got := times(t, others[0], user, subject); got < least || got > most {
			t.Errorf("%s: %v, and %d messages are there", subject, err, got)
		}
	}
}

// Commands that change thousands of messages go in slices. Their client, and every
// node, sees one change of all.
func TestLargeFolder(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Shards: 1, Replicas: 3})
	user := Users()[0]
	leader, others := leaderOf(t, c, user)
	if err := leader.Send(user, "one of many"); err != nil {
		t.Fatal(err)
	}
	d, err := leader.Login(user)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	say := func(command string) string {
		t.Helper()
		list, err := d.IMAP(command)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		return fmt.Sprint(list)
	}
	say("SELECT INBOX")
	const doublings, all = 12, 1 << 12
	for range doublings {
		say("COPY 1:* INBOX")
	}
	say(`STORE 1:* +FLAGS.SILENT (\Flagged)`)
	if got := say("COPY 1:* Archive"); !strings.Contains(got, fmt.Sprintf(" 1:%d 1:%d]", all, all)) {
		t.Errorf("COPY of %d messages: %.200s", all, got)
	}
	say("MOVE 1:2000 Trash")
	say(`STORE 1:1500 +FLAGS.SILENT (\Deleted)`)
	say("EXPUNGE")
	say("DELETE Archive")
	for _, n := range others {
		o, err := n.Login(user)
		if err != nil {
			t.Fatal(err)
		}
		for box, want := range map[string]int{"INBOX": all - 3500, "Trash": 2000} {
			list, err := o.IMAP("STATUS " + box + " (MESSAGES)")
			if got := fmt.Sprint(list); err != nil || !strings.Contains(got, fmt.Sprintf("(MESSAGES %d)", want)) {
				t.Errorf("%s: %s, %v; want %d messages", box, got, err, want)
			}
		}
		o.Close()
	}
}
