package nodetest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/sockets"
	"github.com/covey-mail/covey/internal/testenv/davclient"
	"github.com/covey-mail/covey/internal/testenv/mailclient"
	"github.com/covey-mail/covey/node/admin"
)

// A trialRequest is something that a client does. It can be repeated, and its answer is the same in every
// undamaged copy of a sampleCluster. After an error, the answer has what arrived before it.
type trialRequest struct {
	name string
	send func(*Node) (answer []string, err error)
}

var temporaryReply = regexp.MustCompile(`^4\d\d|\[(UNAVAILABLE|SERVERBUG|CORRUPTION|INUSE|SYS/TEMP)\]`)

// rejection returns the code of an error that a client takes as final, or "" if the client would retry.
func rejection(err error) string {
	var reply *mailclient.ReplyError
	switch status := davclient.Status(err); {
	case errors.As(err, &reply) && !temporaryReply.MatchString(reply.Text):
		return reply.Code
	case status > 0 && status < http.StatusInternalServerError:
		return fmt.Sprint(status)
	case errors.Is(err, covey.NotFound):
		return "not found"
	}
	return ""
}

func (s *sampleCluster) reads() []trialRequest {
	list := []trialRequest{
		rcptRequest("carol@example.net", "team@example.org"),
		rcptRequest("carol@example.net", "nobody@example.org"),
		rcptRequest(blockedSender, sampleUsers()[0]),
		imapRequest(disabledUser),
		adminRequest(ops.DomainList, admin.Empty{}),
		adminRequest(ops.AliasList, admin.Page{}),
		{"accounts", listSampleAccounts},
		{"outbound queue", listSampleQueue},
	}
	for _, user := range sampleUsers() {
		const contents = "UID FETCH 1:* (FLAGS ENVELOPE BODYSTRUCTURE BODY.PEEK[TEXT])"
		// Mail that arrives during a trial has other dates and trace fields each time.
		traces := fmt.Sprintf("UID FETCH 1:%d (INTERNALDATE RFC822.SIZE BODY.PEEK[HEADER])", s.inboxes[user])
		list = append(list,
			rcptRequest("carol@example.net", user),
			imapRequest(user, `LIST "" *`, "STATUS INBOX (MESSAGES UNSEEN UIDNEXT UIDVALIDITY)", "EXAMINE Work", contents),
			imapRequest(user, "EXAMINE INBOX", contents, traces, "UID SEARCH FROM number7", "UID SEARCH BODY number8"),
			trialRequest{"calendar of " + user, func(n *Node) ([]string, error) { return readSampleCalendar(n, user) }},
		)
	}
	return list
}

// sampleWrites returns the changes of round 1 or 2. Each changes a different message.
func sampleWrites(round int) []trialRequest {
	label := fmt.Sprint("round", round)
	list := []trialRequest{adminRequest(ops.AliasSet, admin.Alias{Address: "team@example.org", Targets: sampleUsers()[round:]})}
	for _, user := range sampleUsers() {
		change := imapRequest(user, "SELECT INBOX",
			fmt.Sprint("UID EXPUNGE ", round), fmt.Sprintf("UID MOVE %d Work", round+2), fmt.Sprintf(`UID STORE %d +FLAGS (\Flagged)`, round+4))
		list = append(list,
			trialRequest{"delivery to " + user, func(n *Node) ([]string, error) { return nil, deliverSample(n, aliasOfUser(user), label) }},
			trialRequest{"new event of " + user, func(n *Node) ([]string, error) { return nil, putSampleEvent(n, user, label) }},
			trialRequest{change.name, func(n *Node) ([]string, error) {
				_, err := change.send(n) // a retry gets other responses
				return nil, err
			}},
		)
	}
	return list
}

func rcptRequest(from, to string) trialRequest {
	return trialRequest{"mail from " + from + " to " + to, func(n *Node) ([]string, error) {
		conn, err := n.Dial("smtp")
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		_, err = conn.Ask("EHLO client.example.net", "MAIL FROM:<"+from+">", "RCPT TO:<"+to+">")
		return nil, err
	}}
}

// Whether a message is recent depends on when its leader changed.
var recentFlag = regexp.MustCompile(` \\Recent|\\Recent ?`)

func imapRequest(user string, commands ...string) trialRequest {
	return trialRequest{fmt.Sprintf("IMAP of %s %.14q", user, commands), func(n *Node) (answer []string, err error) {
		conn, err := n.Login(user)
		if err != nil {
			return nil, err
		}
		defer conn.Close()
		for _, command := range commands {
			responses, err := conn.IMAP(command)
			for _, r := range responses {
				line := strings.TrimLeft(r.Text, "0123456789 ") // without the sequence number
				line = recentFlag.ReplaceAllString(line, "")
				kind, _, _ := strings.Cut(line, " ")
				if slices.Contains([]string{"FETCH", "LIST", "STATUS", "SEARCH"}, kind) {
					answer = append(answer, fmt.Sprintf("%s %x", line, crc32.ChecksumIEEE([]byte(strings.Join(r.Literals, "")))))
				}
			}
			if err != nil {
				return answer, err
			}
		}
		return answer, nil
	}}
}

func adminRequest[Req, Resp any](op ops.Op[Req, Resp], req Req) trialRequest {
	return trialRequest{string(op), func(n *Node) ([]string, error) {
		resp, err := Run(n.cluster.t.Context(), n, op, req)
		if err != nil {
			return nil, err
		}
		text, err := json.Marshal(resp)
		return []string{string(text)}, err
	}}
}

func listSampleAccounts(n *Node) (answer []string, err error) {
	users, err := Run(n.cluster.t.Context(), n, ops.UserList, admin.Page{})
	for _, u := range users {
		answer = append(answer, fmt.Sprintln(u.Address, u.ID, u.Shard, u.Quota, u.Disabled, u.Role, u.Created.Unix()))
	}
	return answer, err
}

func listSampleQueue(n *Node) (answer []string, err error) {
	for id := covey.ShardID(1); id <= sampleShards; id++ {
		page, err := Run(n.cluster.t.Context(), n, ops.OutgoingMail, admin.OutgoingRequest{Shard: id})
		if err != nil {
			return answer, err
		}
		for _, m := range page.Messages {
			for _, r := range m.Recipients {
				answer = append(answer, fmt.Sprintln(m.Sender, r.Address, r.State))
			}
		}
	}
	return answer, nil
}

// sampleCalendar returns a client, and the path of the user's calendar.
func sampleCalendar(n *Node, user string) (davclient.Client, string, error) {
	transport := &http.Transport{DisableKeepAlives: true, DisableCompression: true}
	transport.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
		return sockets.Dial(ctx, net.Dialer{}, network, addr)
	}
	client := davclient.Client{HTTP: &http.Client{Transport: transport}, URL: "http://" + n.Config.Listen.HTTP[0], User: user, Password: "secret"}
	homes, err := client.Discover(n.cluster.t.Context())
	return client, homes.Calendars + "default/", err
}

func putSampleEvent(n *Node, user, label string) error {
	client, calendar, err := sampleCalendar(n, user)
	if err != nil {
		return err
	}
	event := davclient.Event(label, label+" of "+user)
	_, err = client.Do(n.cluster.t.Context(), http.MethodPut, calendar+label+".ics", event, "Content-Type: text/calendar")
	return err
}

func readSampleCalendar(n *Node, user string) (answer []string, err error) {
	ctx := n.cluster.t.Context()
	client, calendar, err := sampleCalendar(n, user)
	if err != nil {
		return nil, err
	}
	events, err := client.List(ctx, calendar)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(events)) {
		event, err := client.Get(ctx, calendar+name)
		if err != nil {
			return answer, err
		}
		answer = append(answer, name+" "+event.Body)
	}
	return answer, nil
}
