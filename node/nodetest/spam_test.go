package nodetest

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// topicMail returns message n about a topic. Messages about one topic share a vocabulary.
func topicMail(topic string, n int) string {
	random := rand.New(rand.NewPCG(uint64(n), 0))
	text := fmt.Sprintf("From: sender%d@example.net\r\nMessage-ID: <%s%d@example.net>\r\nSubject: %s\r\n\r\n", n, topic, n, topic)
	for range 15 {
		text += fmt.Sprintf("%s%d ", topic, random.IntN(60))
	}
	return text + "\r\n"
}

func appendTopic(t *testing.T, n *Node, user, topic string, count int) {
	t.Helper()
	var commands []string
	for i := range count {
		text := topicMail(topic, i)
		commands = append(commands, fmt.Sprintf("APPEND INBOX {%d+}\r\n%s", len(text), text))
	}
	runIMAP(t, n, user, commands...)
}

func waitForLessons(t *testing.T, n *Node, good, spam int) {
	t.Helper()
	WaitFor(t, fmt.Sprintf("%d good and %d spam lessons", good, spam), func() bool {
		f := MustRun(t, n, ops.SpamStatus, admin.Empty{})
		return f.Error == "" && f.Lessons == admin.Lessons{Good: good, Spam: spam}
	})
}

// wantSpamFiled sends spam and good mail to a user whose Inbox is empty.
func wantSpamFiled(t *testing.T, n *Node, user string, number int) {
	t.Helper()
	for _, topic := range []string{"casino", "agenda"} {
		d, err := n.beginData(user)
		if err == nil {
			_, err = d.Ask(topicMail(topic, number) + ".")
			d.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	wantInbox(t, n, user, "agenda")
	runIMAP(t, n, user, "SELECT Junk", "FETCH 1 FLAGS")
}

func untrustedLoopback(t *testing.T) func(*node.Config) {
	dns := dnsstub.Start(t, time.Minute)
	return func(cfg *node.Config) {
		cfg.Inbound.Trusted, cfg.Outbound = []string{}, node.OutboundConfig{Resolver: []string{dns.Addr()}}
	}
}

// What one user teaches over IMAP protects the others, after the loss of the node that learned it
// and after a restart.
func TestSpamFilterSurvivesItsTrainer(t *testing.T) {
	takesLong(t)
	c := Started(t, 3, Options{Configure: untrustedLoopback(t)})
	user := Users()[0]
	trainer, others := leaderOf(t, c, user)
	MustRun(t, trainer, ops.ClusterSet, admin.Settings{SpamAutolearn: new(false)})
	appendTopic(t, trainer, user, "casino", 110)
	appendTopic(t, trainer, user, "agenda", 110)
	runIMAP(t, trainer, user, "CREATE Work", "SELECT INBOX", "UID MOVE 1:60 Junk",
		"UID COPY 61:100 Junk", `UID STORE 61:100 +FLAGS (\Deleted)`, "EXPUNGE", "UID STORE 101:110 +FLAGS ($Junk)",
		"UID MOVE 111:170 Work", `UID STORE 171:190 +FLAGS (\Answered)`, `UID STORE 191:210 +FLAGS (\Flagged)`,
		`UID STORE 211:217 +FLAGS (\Seen)`, "UID MOVE 218 Trash", "UID MOVE 219:220 Junk")
	waitForLessons(t, trainer, 100, 112)
	runIMAP(t, trainer, user, "SELECT Junk", "MOVE 101:102 INBOX", "MOVE 1 Trash", "SELECT INBOX", "UID STORE 110 -FLAGS ($Junk)")
	waitForLessons(t, trainer, 102, 109)

	trainer.Kill()
	for i, n := range others {
		waitForLessons(t, n, 102, 109)
		wantSpamFiled(t, n, Users()[1+i], 1000+i)
	}
	trainer.Start()
	c.Settle()
	wantSpamFiled(t, trainer, Users()[3], 1002)

	if got := MustRun(t, trainer, ops.SpamReset, admin.SpamResetRequest{All: true}); got != (admin.Lessons{Good: 102, Spam: 109}) {
		t.Errorf("the reset deleted %+v; the filter's own filing must not be a lesson", got)
	}
	waitForLessons(t, others[0], 0, 0)
	for _, want := range []admin.Lessons{{Good: 107, Spam: 108}, {}} {
		if got := MustRun(t, others[0], ops.SpamTrain, admin.Name{Name: user}); got != want {
			t.Errorf("trained %+v, want %+v", got, want)
		}
	}
	MustRun(t, trainer, ops.UserRemove, admin.Name{Name: user})
	waitForLessons(t, others[1], 0, 0)
}

// A node that has no replica of the teacher's shard reads the lessons from one that has.
func TestSpamLessonsFromOtherNodes(t *testing.T) {
	takesLong(t)
	c := Started(t, 2, Options{Replicas: 1, Configure: untrustedLoopback(t)})
	user := Users()[0]
	_, others := leaderOf(t, c, user)
	appendTopic(t, others[0], user, "casino", 100)
	appendTopic(t, others[0], user, "agenda", 100)
	runIMAP(t, others[0], user, "SELECT INBOX", "UID MOVE 1:100 Junk", "UID STORE 101:200 +FLAGS ($NotJunk)")
	waitForLessons(t, others[0], 100, 100)
	wantSpamFiled(t, others[0], Users()[1], 1000)
	MustRun(t, others[0], ops.SpamReset, admin.SpamResetRequest{Name: user})
	waitForLessons(t, others[0], 0, 0)
}

func TestSpamFilterLearnsFromCorrespondents(t *testing.T) {
	takesLong(t)
	n, user := Started(t, 1, Options{Replicas: 1, Configure: untrustedLoopback(t)}).Nodes()[0], Users()[0]
	appendTopic(t, n, user, "agenda", 3)
	d, err := n.Dial("submission")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	_, err = d.Ask("EHLO client.example.org", "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+user+"\x00secret")),
		"MAIL FROM:<"+user+">", "RCPT TO:<sender1@example.net>", "DATA", "From: "+user+"\r\nSubject: hello\r\n\r\nhello\r\n.")
	if err != nil {
		t.Fatal(err)
	}
	waitForLessons(t, n, 1, 0)
}
