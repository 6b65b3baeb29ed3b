package main

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/covey-mail/covey/cmd/covey/internal/quorum"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

// releasedStatus returns /status.json of a cluster of release b97f8a6 with the nodes a, b and c. In the
// sample "dead", c has been killed.
func releasedStatus(t testing.TB, sample string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/status-b97f8a6/" + sample + ".json")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// serveStatus serves the bodies in turn, and then repeats the last. An empty body is a node that is starting.
func serveStatus(t *testing.T, bodies ...[]byte) string {
	var requests atomic.Int64
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/status.json" {
			http.NotFound(w, r)
			return
		}
		body := bodies[min(int(requests.Add(1)), len(bodies))-1]
		if len(body) == 0 {
			http.Error(w, "starting", http.StatusServiceUnavailable)
			return
		}
		w.Write(body)
	}))
	t.Cleanup(s.Close)
	return s.URL
}

func TestOKToStop(t *testing.T) {
	t.Parallel()
	healthy := releasedStatus(t, "healthy")
	dead := releasedStatus(t, "dead")
	for _, tt := range []struct {
		name   string
		bodies [][]byte
		args   string
		code   int
		want   string
	}{
		{"any node", [][]byte{healthy}, "", 0, "ok to stop any one node"},
		{"one node", [][]byte{healthy}, "b.example.org", 0, "ok to stop b.example.org"},
		{"one node named twice", [][]byte{healthy}, "b B", 0, "ok to stop"},
		{"two nodes", [][]byte{healthy}, "a b", 1, "the directory and shards 1, 2 would have no quorum"},
		{"another is dead", [][]byte{dead}, "", 1, "; 2d7b9440f7aeb16f (c.example.org) is dead"},
		{"the dead one", [][]byte{dead}, "c", 0, "ok to stop c"},
		{"JSON", [][]byte{dead}, "--json b", 1, `"ok": false`},
		{"unknown node", [][]byte{healthy}, "--wait 1h z", 1, "unknown node z"},
		{"waits", [][]byte{nil, healthy}, "--wait 1h", 0, "waiting: read"},
		{"gives up", [][]byte{dead}, "--wait 1s", 1, "would have no quorum"},
		{"starting", [][]byte{nil}, "", 1, "replied 503: starting"},
		{"too many members", [][]byte{healthy}, "--wait 1h --max-members 1", 1, "3 members, more than 1"},
		{"members only", [][]byte{dead}, "--members-only --max-members 3", 0, "3 members"},
		{"members only without a number", [][]byte{dead}, "--members-only", 2, "requires --max-members"},
		{"exists", [][]byte{nil}, "--if-exists", 1, "replied 503"},
		{"does not exist", nil, "--url http://no..name:9925", 1, "no such host"}, // an invalid name needs no DNS server
		{"need not exist", nil, "--url http://no..name:9925 --if-exists", 0, "there is no cluster to check"},
		{"another service", [][]byte{[]byte(`{"status": "ok"}`)}, "", 1, "not the status of a Covey node"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			args := append([]string{"node", "ok-to-stop", "--url", serveStatus(t, tt.bodies...)}, strings.Fields(tt.args)...)
			r := covey(t, "", args...)
			if r.code != tt.code || !strings.Contains(r.out+r.err, tt.want) {
				t.Errorf("got status %d and %q, want %d and %q", r.code, r.out+r.err, tt.code, tt.want)
			}
		})
	}
}

func TestOKToStopDuringRepair(t *testing.T) {
	t.Parallel()
	s, err := decodeStatus(bytes.NewReader(releasedStatus(t, "healthy")))
	if err != nil {
		t.Fatal(err)
	}
	replicas := s.Shards[1].Replicas
	replicas[0].Damaged = true
	s.Repairs = []admin.Repair{{Node: replicas[0].Node, Shard: 1, State: admin.RepairDamaged}}
	for _, r := range replicas {
		v, err := (&nodeOKToStopCmd{Nodes: []string{r.Node}}).judge(quorum.View{Status: s})
		explained := strings.Contains(strings.Join(v.Reasons, " "), "the repair of shard 1")
		if err != nil || v.OK != r.Damaged || explained == v.OK {
			t.Errorf("without %+v: got %+v, error %v", r, v, err)
		}
	}
}

func TestOKToStopSingleNode(t *testing.T) {
	t.Parallel()
	got := fails(t, "", "node", "ok-to-stop", "--data", serve(t))
	if !strings.Contains(got, "(mail.example.org), the directory and shards 1, 2 would have no quorum") {
		t.Errorf("got %q, want everything to stop", got)
	}
}

// A removed pod keeps its DNS record until it is scaled away.
func TestStatusOfAReadyNodeIsPreferred(t *testing.T) {
	t.Parallel()
	healthy := releasedStatus(t, "healthy")
	s, err := decodeStatus(bytes.NewReader(healthy))
	if err != nil {
		t.Fatal(err)
	}
	s.Ready = false
	s.Reason = control.ErrRemoved.Error()
	removed, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	u, err := url.Parse(serveStatus(t, removed, nil, healthy) + "/status.json")
	if err != nil {
		t.Fatal(err)
	}
	ip := netip.MustParseAddr(u.Hostname())
	if got, err := fetchBestStatus(t.Context(), u, []netip.Addr{ip, ip, ip}); err != nil || !got.Ready {
		t.Errorf("got %q and %v, want the ready node", got.Reason, err)
	}
	if got := fails(t, "", "node", "ok-to-stop", "--url", serveStatus(t, removed)); !strings.Contains(got, "query another node") {
		t.Errorf("a removed node alone: %q", got)
	}
}

func TestStatusURL(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"mail1:9925":                    "http://mail1:9925/status.json",
		"http://[::1]:9925/":            "http://[::1]:9925/status.json",
		"https://proxy/mail1":           "https://proxy/mail1/status.json",
		"http://mail1:9925/status.json": "http://mail1:9925/status.json",
		"ftp://mail1":                   "",
		"http://":                       "",
	} {
		got := ""
		if u, err := statusURL(text); err == nil {
			got = u.String()
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func FuzzStatus(f *testing.F) {
	f.Add(releasedStatus(f, "healthy"))
	f.Add(releasedStatus(f, "dead"))
	f.Fuzz(func(t *testing.T, body []byte) {
		s, err := decodeStatus(bytes.NewReader(body))
		if err != nil {
			return
		}
		for _, earlier := range []*admin.Status{nil, &s} {
			v, err := new(nodeOKToStopCmd).judge(quorum.View{Status: s, Earlier: earlier})
			if err != nil || v.OK != (len(v.Reasons) == 0) {
				t.Errorf("got %+v and %v, want reasons exactly for a refusal", v, err)
			}
		}
	})
}
