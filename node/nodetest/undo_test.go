package nodetest

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"mime/multipart"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node"
)

// A writer is somebody in a browser, who goes to another node when one is gone.
type writer struct {
	t *testing.T
	http.Client
	nodes  []*Node
	prefix string // of the paths in a shared mailbox
}

// written starts nodes whose programs have a level, 0 for the newest, and logs the first user in.
// What is sent there can be taken back for a time.
func written(t *testing.T, nodes int, undo time.Duration, level uint32) (*Cluster, *writer) {
	t.Helper()
	c := New(t, Options{Replicas: nodes, Configure: func(cfg *node.Config) {
		cfg.Listen.HTTP, cfg.Limits.UndoSend = []string{servertest.Address(t)}, node.Duration(undo)
	}})
	for range nodes {
		n := c.Node()
		n.Level = level
		n.Start()
	}
	c.AddUsers()
	c.Settle()
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	w := &writer{t: t, Client: http.Client{Jar: jar, Timeout: 20 * time.Second}, nodes: c.Nodes()}
	w.post("/login", url.Values{"user": {Users()[0]}, "password": {"secret"}})
	return c, w
}

// While a node would not understand that a letter waits, it leaves at once.
func TestNoUndoWhileUpgrading(t *testing.T) {
	beside(t)
	c, w := written(t, 1, time.Minute, directory.LevelLetters-1)
	if number := w.send(fmt.Sprintf("%032x", 1), "Now", Users()[1:2]); number != "" {
		t.Errorf("letter %s can be taken back", number)
	}
	if n := times(t, c.Nodes()[0], Users()[1], "Now"); n != 1 || !w.has("Sent", "Now") || w.has("Drafts", "Now") {
		t.Errorf("%d copies arrived, or the writer's is not in Sent", n)
	}
}

// ask has a node that runs answer, and tries the next one until there is an answer that is not
// to be tried again. The answer is where that led to, and the page.
func (w *writer) ask(method, path, media string, body []byte) (at, page string) {
	w.t.Helper()
	WaitFor(w.t, method+" "+path, func() bool {
		for _, n := range w.nodes {
			r, err := http.NewRequestWithContext(w.t.Context(), method, "http://"+n.Config.Listen.HTTP[0]+w.prefix+path, bytes.NewReader(body))
			if err != nil {
				w.t.Fatal(err)
			}
			r.Header.Set("Content-Type", media)
			resp, err := w.Do(r)
			if err != nil {
				continue
			}
			text, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close() // it was read
			if err == nil && resp.StatusCode == http.StatusOK {
				at, page = resp.Request.URL.Path, string(text)
				return true
			}
		}
		return false
	})
	return at, page
}

func (w *writer) post(path string, fields url.Values) (at, page string) {
	w.t.Helper()
	return w.ask(http.MethodPost, path, "application/x-www-form-urlencoded", []byte(fields.Encode()))
}

// While a letter is sent, the leader of its shard may change. Then nobody hears its number, and it
// can be taken back all the same.
func TestUndoWithoutNumber(t *testing.T) {
	beside(t)
	_, w := written(t, 1, time.Minute, 0)
	id := fmt.Sprintf("%032x", 1)
	w.send(id, "Quarterly figures", Users()[1:2])
	if at, _ := w.post("/undo", url.Values{"letter": {"0"}, "id": {id}}); at != "/write" || !w.has("Drafts", "Quarterly figures") || w.has("Sent", "Quarterly figures") {
		t.Errorf("the writer sees %s, and the letter is not among the drafts alone", at)
	}
}

// offered finds the button that takes a letter back.
var offered = regexp.MustCompile(`name="letter" value="(\d+)"`)

// send sends a letter, and returns the number by which it can be taken back; empty: by none.
func (w *writer) send(id, subject string, to []string) string {
	w.t.Helper()
	var body bytes.Buffer
	form := multipart.NewWriter(&body)
	for name, value := range map[string]string{"id": id, "from": Users()[0], "to": strings.Join(to, ", "), "subject": subject, "text": "body"} {
		_ = form.WriteField(name, value) // into memory, as Close does
	}
	_ = form.Close()
	_, page := w.ask(http.MethodPost, "/send", form.FormDataContentType(), body.Bytes())
	if found := offered.FindStringSubmatch(page); found != nil {
		return found[1]
	}
	return ""
}

// has reports whether a letter is in a folder.
func (w *writer) has(folder, subject string) bool {
	w.t.Helper()
	_, page := w.ask(http.MethodGet, "/?folder="+folder, "", nil)
	return strings.Contains(page, subject)
}

// A letter is taken back about when it leaves, and a node dies at that moment. It is with all its
// recipients once, or with none and a draft, as its writer was told.
func TestUndoWhileNodesDie(t *testing.T) {
	takesLong(t)
	const hold = 4 * time.Second // a third more than the button is there
	rounds, from := 4, *seed
	if *nightly {
		rounds = 24
	}
	if from == 0 {
		from = 1
	}
	c, w := written(t, 3, hold*3/4, 0)
	to := Users()[1:4]
	want := make(map[string]int) // copies, by subject
	for i := range rounds {
		random := rand.New(rand.NewPCG(from+uint64(i), 0))
		subject, id := fmt.Sprintf("Letter%dx", from+uint64(i)), fmt.Sprintf("%032x", random.Uint64())
		random.Shuffle(len(w.nodes), func(i, j int) { w.nodes[i], w.nodes[j] = w.nodes[j], w.nodes[i] })
		number := w.send(id, subject, to)
		<-time.After(hold*3/4 + time.Duration(random.IntN(1500))*time.Millisecond)
		victim, dead := w.nodes[random.IntN(len(w.nodes))], sync.WaitGroup{}
		dead.Go(victim.Kill)
		at := "nothing to press"
		if number != "" { // else the answer took so long that it has left
			at, _ = w.post("/undo", url.Values{"letter": {number}, "id": {id}})
		}
		dead.Wait()
		if want[subject] = 1; at == "/write" {
			want[subject] = 0
		}
		t.Logf("%s: node %d dies; the writer sees %s", subject, victim.number, at)
		victim.Start()
		c.Settle()
		if drafts, sent := w.has("Drafts", subject), w.has("Sent", subject); drafts == sent || drafts != (want[subject] == 0) {
			t.Errorf("%s, with %d copies: a draft %v, in Sent %v", subject, want[subject], drafts, sent)
		}
	}
	// One more letter is the last to arrive: all before it have by then, or never will.
	want["Last"] = 1
	w.send(fmt.Sprintf("%032x", 1), "Last", to)
	for _, u := range to {
		for subject, copies := range want {
			if copies > 0 {
				c.WaitFor(u+" has "+subject, func() bool { return times(t, c.Nodes()[0], u, subject) > 0 })
			}
		}
		for subject, copies := range want {
			if got := times(t, c.Nodes()[0], u, subject); got != copies {
				t.Errorf("%s has %d copies of %s, want %d", u, got, subject, copies)
			}
		}
	}
}
