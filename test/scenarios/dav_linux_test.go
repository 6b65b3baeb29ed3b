package scenarios

import (
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/testenv/davclient"
)

// TestDAVClients gives real clients only a host and a login. They connect from an address that is not
// loopback, to nodes that have no replica of the account.
func TestDAVClients(t *testing.T) {
	if !alone(t) {
		return
	}
	s := newSite(t, "COVEY_LISTEN_HTTPS=0.0.0.0:0")
	t.Setenv("no_proxy", "*")
	addr := func(node int) string {
		_, port := hostPort(t, s.nodes[node].Addr("https"))
		return siteHost(node) + ":" + port
	}
	t.Run("vdirsyncer", func(t *testing.T) {
		testVdirsyncer(t, newVdir(t, addr(1), s.users[0]), newVdir(t, addr(2), s.users[0]))
	})
	t.Run("caldav", func(t *testing.T) {
		command(t, "", "/usr/bin/python3", "testdata/calendars.py", "https://"+addr(0), s.users[1], sitePassword)
	})
	t.Run("scheduling", func(t *testing.T) {
		for _, args := range [][]string{{"domain", "set", "example.org", "--colleagues", "on"}, {"user", "share-calendar", s.users[2], s.users[1]}} {
			if _, err := s.nodes[1].Covey(t.Context(), "", args...); err != nil {
				t.Fatal(err)
			}
		}
		command(t, "", "/usr/bin/python3", "testdata/scheduling.py", "https://"+addr(0), s.users[1], s.users[2], sitePassword)
	})
}

func testVdirsyncer(t *testing.T, laptop, phone vdir) {
	photo := base64.StdEncoding.EncodeToString([]byte(strings.Repeat("\xff\xd8photo", 30_000)))
	folded := regexp.MustCompile(`.{1,74}`).ReplaceAllString(photo, "\r\n $0")
	want := map[string]string{
		"caldav/default/dentist.ics": davclient.Event("dentist", "Zahnärztin <Dr. Weiß> & Co", "X-UNKNOWN;X-A=b:kept"),
		"caldav/work/weekly.ics":     davclient.Event("weekly", "Weekly", "RRULE:FREQ=WEEKLY"),
		"caldav/work/task.ics":       strings.ReplaceAll(davclient.Event("task", "File taxes"), "VEVENT", "VTODO"),
		"carddav/default/carol.vcf":  davclient.Card("carol", "Carol Lee", "PHOTO;ENCODING=b;TYPE=JPEG:"+folded),
		"carddav/clients/dan.vcf":    davclient.Card("dan", "Dan"),
		"caldav/work/displayname":    "Büro",
		"caldav/work/color":          "#FF8800",
	}
	for name, content := range want {
		laptop.write(name, content)
	}
	for _, d := range []vdir{laptop, phone} {
		d.run("discover")
		d.run("sync")
		d.run("metasync")
	}
	phone.expect(want)

	const event, card, task = "caldav/default/dentist.ics", "carddav/clients/dan.vcf", "caldav/work/task.ics"
	want[event] = davclient.Event("dentist", "Postponed")
	phone.write(event, want[event])
	want[card] = davclient.Card("dan", "Daniel")
	laptop.write(card, want[card])
	delete(want, task)
	if err := os.Remove(phone.path(task)); err != nil {
		t.Fatal(err)
	}
	phone.run("sync")
	laptop.run("sync")
	laptop.expect(want)

	want[event] = davclient.Event("dentist", "Changed on the phone")
	phone.write(event, want[event])
	laptop.write(event, davclient.Event("dentist", "Changed on the laptop"))
	phone.run("sync")
	out, err := exec.CommandContext(t.Context(), "vdirsyncer", "-c", laptop.path("config"), "sync").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "changed on both sides") {
		t.Errorf("the conflict was not reported: %v\n%s", err, out)
	}
	phone.run("sync")
	phone.expect(want)
}

// A vdir is the directory of one installation of vdirsyncer.
type vdir struct {
	t   *testing.T
	dir string
}

const vdirPair = `
[pair %[1]s]
a = "%[1]s_local"
b = "%[1]s_remote"
collections = ["from a", "from b"]
metadata = [%[3]s]

[storage %[1]s_local]
type = "filesystem"
path = "%[4]s/%[1]s"
fileext = "%[2]s"

[storage %[1]s_remote]
type = "%[1]s"
`

func newVdir(t *testing.T, addr, user string) vdir {
	conn, err := tls.Dial("tcp", addr, &tls.Config{InsecureSkipVerify: true}) // to pin the self-signed certificate
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fingerprint := sha256.Sum256(conn.ConnectionState().PeerCertificates[0].Raw)
	login := fmt.Sprintf("url = \"https://%s/\"\nusername = %q\npassword = %q\nverify_fingerprint = \"%x\"\n", addr, user, sitePassword, fingerprint)
	d := vdir{t, t.TempDir()}
	d.write("config", fmt.Sprintf("[general]\nstatus_path = %q\n", d.path("status"))+
		fmt.Sprintf(vdirPair, "caldav", ".ics", `"displayname", "color"`, d.dir)+login+
		fmt.Sprintf(vdirPair, "carddav", ".vcf", "", d.dir)+login)
	return d
}

func (d vdir) path(name string) string { return filepath.Join(d.dir, name) }

// run runs a subcommand, and agrees to create collections.
func (d vdir) run(subcommand string) {
	d.t.Helper()
	command(d.t, strings.Repeat("y\n", 10), "vdirsyncer", "-c", d.path("config"), subcommand)
}

func (d vdir) write(name, content string) {
	d.t.Helper()
	if err := os.MkdirAll(filepath.Dir(d.path(name)), 0o700); err != nil {
		d.t.Fatal(err)
	}
	if err := os.WriteFile(d.path(name), []byte(content), 0o600); err != nil {
		d.t.Fatal(err)
	}
}

// expect checks that the given files are there byte for byte, and that there are no other objects.
func (d vdir) expect(want map[string]string) {
	d.t.Helper()
	objects, err := fs.Glob(os.DirFS(d.dir), "*dav/*/*.*")
	if err != nil {
		d.t.Fatal(err)
	}
	for _, name := range slices.AppendSeq(objects, maps.Keys(want)) {
		got, err := os.ReadFile(d.path(name))
		if err != nil || string(got) != want[name] {
			d.t.Fatalf("%s is %.300q (%v), want %.300q", name, got, err, want[name])
		}
	}
}
