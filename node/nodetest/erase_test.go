package nodetest

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/covey-mail/covey/directory"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/testenv/dnsstub"
	"github.com/covey-mail/covey/internal/testenv/mxstub"
	"github.com/covey-mail/covey/internal/testenv/simtime"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// compact starts a compaction through a node and waits for its end.
func compact(t *testing.T, n *Node, req admin.CompactRequest) admin.Compaction {
	t.Helper()
	c := MustRun(t, n, ops.CompactStart, req)
	WaitFor(t, "the end of the compaction", func() bool {
		c = MustRun(t, n, ops.CompactStatus, req)
		return !slices.ContainsFunc(c.Nodes, func(j admin.NodeCompaction) bool { return j.State == admin.CompactRunning })
	})
	return c
}

// wantJobs checks that the job of every node is done, except on those that are unreachable.
func wantJobs(t *testing.T, c admin.Compaction, nodes int, unreachable ...string) {
	t.Helper()
	if len(c.Nodes) != nodes {
		t.Fatalf("jobs %+v, want %d", c.Nodes, nodes)
	}
	for _, j := range c.Nodes {
		want := admin.CompactDone
		if slices.Contains(unreachable, j.Node) {
			want = admin.CompactUnreachable
		}
		if j.State != want {
			t.Fatalf("job %+v, want it %s", j, want)
		}
	}
}

// filesWith returns the files of a node that contain text. It decodes every zstd frame that it finds,
// without the help of the log's own reader, and marks those files with "zstd:".
func filesWith(t *testing.T, n *Node, text string) (found []string) {
	t.Helper()
	decoder, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	defer decoder.Close()
	magic := []byte{0x28, 0xb5, 0x2f, 0xfd}
	err = filepath.WalkDir(n.Config.Node.Data, func(path string, d fs.DirEntry, err error) error {
		var data []byte
		if err == nil && d.Type().IsRegular() {
			data, err = os.ReadFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) { // the node is running
			return nil
		}
		name := strings.TrimPrefix(path, n.Config.Node.Data+"/")
		if bytes.Contains(data, []byte(text)) {
			found = append(found, name)
		}
		var plain bytes.Buffer
		for i := bytes.Index(data, magic); i >= 0; i = bytes.Index(data, magic) {
			if decoder.Reset(bytes.NewReader(data[i:])) == nil {
				_, _ = io.CopyN(&plain, decoder, 128<<10) // other data follows the frame
			}
			data = data[i+1:]
		}
		if bytes.Contains(plain.Bytes(), []byte(text)) {
			found = append(found, "zstd:"+name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func hasPrefixed(list []string, prefix string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return strings.HasPrefix(s, prefix) })
}

// sendMarked delivers a message that has the marker in its subject and on each line, but not in the
// Message-ID, which stays in the mail log.
func sendMarked(t *testing.T, n *Node, to, marker string, lines int) {
	t.Helper()
	d, err := n.beginData(to)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.Ask("From: carol@example.net\r\nSubject: " + marker + "\r\n\r\n" + strings.Repeat("about "+marker+" and more\r\n", lines) + "."); err != nil {
		t.Fatal(err)
	}
}

func TestErase(t *testing.T) {
	takesLongOrRaces(t)
	const purged, recoverable, live = "zqpurgedmarker", "zqrecoverablemarker", "zqlivemarker"
	remote, dns := mxstub.New(t, mxstub.Config{Name: "mx.far.example"}), dnsstub.Start(t, time.Minute)
	at := remote.Listen("127.0.0.1:0")
	dns.Set("far.example", "MX", "10 mx.far.example.")
	dns.Set("mx.far.example", "A", at.Addr().String())
	c := Started(t, 3, Options{Shards: 2, Configure: func(cfg *node.Config) {
		cfg.Outbound = node.OutboundConfig{Resolver: []string{dns.Addr()}, Port: int(at.Port()), Allow: []string{"127.0.0.0/8"}, Unsigned: true, DANE: "off"}
		cfg.Limits.SegmentSize = 1 << 20
	}})
	n, owner, leaver, keeper, removed := c.Nodes()[0], Users()[0], Users()[1], Users()[2], Users()[3]
	c.WaitFor("different leaders for the shards", func() bool { // a later transfer would end an IMAP session
		shards := n.Status().Shards
		return shards[len(shards)-1].Leader != shards[len(shards)-2].Leader || c.rebalancingPaused()
	})

	sendMarked(t, n, owner, live, 1)
	runIMAP(t, n, owner, append([]string{"SELECT INBOX"}, slices.Repeat([]string{"COPY 1:* INBOX", "NOOP"}, 10)...)...) // enough to be indexed
	sendMarked(t, n, owner, purged, 1)
	sendMarked(t, n, owner, purged, 50_000) // several chunks and segments
	sendMarked(t, n, leaver, purged, 100)
	sendMarked(t, n, keeper, recoverable, 20_000)
	sendMarked(t, n, removed, recoverable, 1)
	d, err := n.Dial("submission")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if _, err := d.Ask("EHLO client.example.net", "AUTH PLAIN "+base64.StdEncoding.EncodeToString([]byte("\x00"+owner+"\x00secret")), "MAIL FROM:<"+owner+">",
		"RCPT TO:<bob@far.example>", "DATA", "From: "+owner+"\r\nSubject: "+purged+"\r\n\r\n"+purged+"\r\n."); err != nil {
		t.Fatal(err)
	}
	c.WaitFor("the outbound message to leave the queue", func() bool {
		return remote.Copies("bob@far.example", purged) == 1 && !slices.ContainsFunc(n.Status().Shards, func(s admin.Shard) bool { return s.Outgoing > 0 })
	})
	c.WaitFor("a search index", func() bool {
		runIMAP(t, n, owner, "SELECT INBOX", "SEARCH BODY "+purged)
		return slices.ContainsFunc(c.Nodes(), func(n *Node) bool { return strings.Contains(strings.Join(filesWith(t, n, purged[3:]), " "), ".text/") })
	})

	result := compact(t, n, admin.CompactRequest{})
	wantJobs(t, result, 3)
	for i, n := range c.Nodes() {
		if j := result.Nodes[i]; j.Compressed == 0 || j.BytesAfter > j.BytesBefore/2 {
			t.Errorf("job %+v, want the log compressed to less than half", j)
		}
		if files := filesWith(t, n, purged); !hasPrefixed(files, "zstd:log/") {
			t.Fatalf("before the purge, the marker is only in %q", files)
		}
	}

	runIMAP(t, n, owner, "SELECT INBOX", `STORE 1025:* +FLAGS (\Deleted)`, "EXPUNGE")
	runIMAP(t, n, keeper, "SELECT INBOX", `STORE 1 +FLAGS (\Deleted)`, "EXPUNGE")
	MustRun(t, n, ops.UserRemove, admin.Name{Name: removed})

	// The last node misses the purges. It is named, and can be erased when it is back.
	late := c.Nodes()[2]
	lateName := late.Name()
	late.Stop()
	c.WaitFor("the purge", func() bool {
		_, err := Run(t.Context(), n, ops.DeletedPurge, admin.DeletedRequest{Name: owner})
		return err == nil
	})
	MustRun(t, n, ops.UserPurge, admin.Name{Name: leaver})
	wantJobs(t, compact(t, n, admin.CompactRequest{Erase: true, Node: lateName}), 1, lateName)
	if len(filesWith(t, late, purged)) == 0 {
		t.Fatal("the marker is not on the node that was down")
	}
	late.Start()
	c.Settle()
	result = compact(t, late, admin.CompactRequest{Erase: true})
	wantJobs(t, result, 3)
	if result.Recoverable.Messages != 1 || result.RemovedAccounts != 1 {
		t.Errorf("left alone %+v and %d accounts, want a message and an account", result.Recoverable, result.RemovedAccounts)
	}
	for i, n := range c.Nodes() {
		if files := filesWith(t, n, purged[3:]); len(files) > 0 { // an index may share the first letters of its words
			t.Errorf("node %d still has purged mail in %q", i+1, files)
		}
	}

	for _, user := range []string{keeper, removed} {
		MustRun(t, n, ops.Undelete, undeleteRequest(user, ""))
		wantInbox(t, n, user, recoverable)
	}
	wantInbox(t, n, owner, slices.Repeat([]string{live}, 1024)...)
	for _, n := range c.Nodes() {
		if check := MustRun(t, n, ops.NodeCheck, admin.Empty{}); len(check.Problems) > 0 {
			t.Errorf("check: %+v", check)
		}
	}
}

// Nobody purges this mail explicitly: lowering the setting makes it due, and the job must wait for that.
func TestEraseWaitsForDuePurges(t *testing.T) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		const marker = "zqexpiredmarker"
		c := Started(t, 2, Options{Shards: 2}) // a pair, so the second node is a standby
		n := c.Nodes()[0]
		sendMarked(t, n, Users()[0], marker, 10)
		sendMarked(t, n, Users()[1], marker, 10)
		runIMAP(t, n, Users()[0], "SELECT INBOX", `STORE 1 +FLAGS (\Deleted)`, "EXPUNGE")
		MustRun(t, n, ops.UserRemove, admin.Name{Name: Users()[1]})
		MustRun(t, n, ops.ClusterSet, admin.Settings{KeepDeleted: new(int64(0))})
		wantJobs(t, compact(t, n, admin.CompactRequest{Erase: true}), 2)
		for i, n := range c.Nodes() {
			if files := filesWith(t, n, marker); len(files) > 0 {
				t.Errorf("node %d still has expired mail in %q", i+1, files)
			}
		}

		standby := c.Nodes()[1]
		standby.FillDisk()
		c.WaitFor("a full disk", func() bool { return standby.Status().DiskFull })
		if j := compact(t, n, admin.CompactRequest{Erase: true, Node: standby.Name()}).Nodes[0]; j.State != admin.CompactFailed || !strings.Contains(j.Error, "too little disk space") {
			t.Errorf("on a full disk: %+v", j)
		}
	})
}

func TestCompressionAfterUpgrade(t *testing.T) {
	t.Parallel()
	simtime.Test(t, func(t *testing.T) {
		c := New(t, Options{Shards: 1})
		for range 2 {
			n := c.Node()
			n.Level = directory.LevelCompression - 1
			n.Start()
		}
		c.Settle()
		c.AddUsers()
		first, second := c.Nodes()[0], c.Nodes()[1]
		upgrade := func(n *Node) {
			n.Stop()
			n.Level = 0
			n.Start()
			c.Settle()
		}
		compressed := func(unreachable ...string) (segments int) {
			t.Helper()
			sendMarked(t, first, Users()[0], "text", 1000)
			result := compact(t, first, admin.CompactRequest{})
			wantJobs(t, result, 2, unreachable...)
			for _, j := range result.Nodes {
				segments += j.Compressed
			}
			return segments
		}
		upgrade(first)
		if _, err := Run(t.Context(), first, ops.ClusterSet, admin.Settings{Compression: new(true)}); err == nil || first.Status().CompressionAdvice != "" {
			t.Errorf("during the upgrade: error %v, advice %q", err, first.Status().CompressionAdvice)
		}
		if n := compressed(second.Name()); n > 0 {
			t.Errorf("%d segments compressed during the upgrade", n)
		}

		upgrade(second)
		c.WaitFor("the suggestion", func() bool { return strings.Contains(first.Status().CompressionAdvice, "--compression on") })
		if n := compressed(); n > 0 {
			t.Errorf("%d segments compressed without the setting", n)
		}
		for _, on := range []bool{true, false} {
			MustRun(t, first, ops.ClusterSet, admin.Settings{Compression: &on})
			c.WaitFor("the setting on both nodes", func() bool { return *MustRun(t, second, ops.ClusterSet, admin.Settings{}).Compression == on })
			if n, advice := compressed(), first.Status().CompressionAdvice; n > 0 != on || advice != "" {
				t.Errorf("compression %v: %d segments compressed, advice %q", on, n, advice)
			}
		}
		runIMAP(t, first, Users()[0], "SELECT INBOX", "FETCH 1:4 BODY.PEEK[]")
	})
}

func TestAPICompaction(t *testing.T) {
	_, op := startAPI(t, 1)
	op.want(200, "GET /cluster/compaction", "", `"state":"idle"`)
	newAPIClient(t, op.n, admin.ReadOnly).want(403, "POST /cluster/compaction", "{}")
	op.want(404, "POST /cluster/compaction", `{"node":"nowhere"}`)
	op.want(202, "POST /cluster/compaction", `{"erase":true}`, `"erase":true`)
	WaitFor(t, "the end of the job", func() bool {
		return strings.Contains(op.want(200, "GET /cluster/compaction", "").text, `"state":"done"`)
	})
	op.want(204, "DELETE /cluster/compaction", "")
	op.want(200, fmt.Sprint("GET /audit?operation=", admin.CompactStart), "", `"erase":"true"`)
}
