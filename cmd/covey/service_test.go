package main

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/servertest"
)

// smallServer makes the test's commands run a small node that serves only IMAPS.
func smallServer(t *testing.T) {
	t.Helper()
	for s := range strings.FieldsSeq("SMTP SUBMISSION SUBMISSIONS LMTP IMAP POP3 POP3S METRICS HTTPS CONSOLE") {
		setenv(t, "COVEY_LISTEN_"+s, "")
	}
	for s := range strings.FieldsSeq("IMAPS PEER GOSSIP") {
		setenv(t, "COVEY_LISTEN_"+s, "127.0.0.1:0")
	}
	setenv(t, "COVEY_NODE_DROP", "")
	setenv(t, "COVEY_CLUSTER_SHARDS", "1")
	setenv(t, "COVEY_LIMITS_DISK_RESERVE", "1048576")
	setenv(t, "COVEY_OUTBOUND_RESOLVER", noResolver)
}

// joinFlags returns the flags with which a node tries to join through addr.
func joinFlags(t *testing.T, addr string) []string {
	t.Helper()
	secret := filepath.Join(t.TempDir(), "secret")
	ok(t, "", "secret", "new", secret)
	return []string{"--secret-file", secret, "--join", addr}
}

// notifications collects what the test's commands send to systemd.
func notifications(t *testing.T) *lines {
	t.Helper()
	socket, err := net.ListenPacket("unixgram", filepath.Join(t.TempDir(), "n"))
	if err != nil {
		t.Fatal(err)
	}
	setenv(t, "NOTIFY_SOCKET", socket.LocalAddr().String())
	received := newLines()
	var reader sync.WaitGroup
	reader.Go(func() {
		buf := make([]byte, 4096)
		for {
			n, _, err := socket.ReadFrom(buf)
			if err != nil {
				return
			}
			fmt.Fprintf(received, "%s\n", buf[:n])
		}
	})
	t.Cleanup(func() {
		socket.Close()
		reader.Wait()
	})
	return received
}

func TestSlowStartShowsItsStep(t *testing.T) {
	t.Parallel()
	smallServer(t)
	systemd := notifications(t)
	data := t.TempDir()
	down := servertest.Address(t)
	inBackground(t, append([]string{"serve", "--data", data}, joinFlags(t, down)...)...)
	step := "waiting for other nodes: " + down
	systemd.await(t, "STATUS=Starting: "+step)
	systemd.await(t, "EXTEND_TIMEOUT_USEC=")
	wantFindings(t, fails(t, "", "status", "--data", data), step, "refused")
	wantFindings(t, fails(t, "", "health", "--data", data), step)
	wantFindings(t, diagnose(t, "--data", data), step)
	ok(t, "", "health", "--alive", "--data", data)
}

func TestJoiningOnlyItselfIsExplained(t *testing.T) {
	t.Parallel()
	smallServer(t)
	self := servertest.Address(t)
	setenv(t, "COVEY_LISTEN_PEER", self)
	_, errs, _ := inBackground(t, append([]string{"serve", "--data", t.TempDir()}, joinFlags(t, self)...)...)
	errs.await(t, "leads only to this node ("+self+")")
}

func TestFailedStartShowsItsReason(t *testing.T) {
	t.Parallel()
	smallServer(t)
	systemd := notifications(t)
	data := t.TempDir()
	if err := os.WriteFile(filepath.Join(data, "node.toml"), []byte("version = 99\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	fails(t, "", "serve", "--data", data)
	systemd.await(t, "STATUS=Failed: data directory "+data+" has layout version 99")
}

// serveProcess runs covey serve in a process of its own, which must stop cleanly after the test.
func serveProcess(t *testing.T, args ...string) (out *lines, hangUp func()) {
	t.Helper()
	out = newLines()
	cmd := exec.Command(os.Args[0], append([]string{"serve"}, args...)...)
	cmd.Env = environOf(t)
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	send := func(s syscall.Signal) {
		if err := cmd.Process.Signal(s); err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(func() {
		send(syscall.SIGTERM)
		if err := cmd.Wait(); err != nil {
			t.Errorf("covey serve: %v\n%s", err, out)
		}
	})
	return out, func() { send(syscall.SIGHUP) }
}

func TestHangupDuringStartup(t *testing.T) {
	smallServer(t)
	out, hangUp := serveProcess(t, append(joinFlags(t, servertest.Address(t)), "--data", t.TempDir())...)
	out.await(t, "waiting for other nodes")
	hangUp()
}

func TestHangupReloadsCertificate(t *testing.T) {
	smallServer(t)
	data, other := t.TempDir(), serve(t)
	out, hangUp := serveProcess(t, "--data", data)
	out.await(t, "ready\n")
	addr := regexp.MustCompile(`listening imaps (\S+)`).FindStringSubmatch(out.String())[1]
	served := func() []byte {
		conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true})
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		return conn.ConnectionState().PeerCertificates[0].Raw
	}
	replace := func(name string) {
		if err := os.Rename(filepath.Join(other, "tls", name), filepath.Join(data, "tls", name)); err != nil {
			t.Fatal(err)
		}
		hangUp()
	}
	old := served()
	replace("cert.pem")
	out.await(t, "private key does not match")
	if !bytes.Equal(served(), old) {
		t.Error("a certificate without its key replaced the old one")
	}
	replace("key.pem")
	out.await(t, "reloaded the certificates")
	if bytes.Equal(served(), old) {
		t.Error("the old certificate is still served")
	}
}
