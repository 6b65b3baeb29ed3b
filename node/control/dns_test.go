package control

import (
	"strings"
	"testing"

	"github.com/covey-mail/covey/directory"
)

func TestPublicHostNames(t *testing.T) {
	for name, want := range map[string]bool{
		"mail.example.org": true, "mail.example.org.": true, "mx.example.co.uk": true, "mx.example.co.za": true, "mx.duckdns.org": true,
		"mx.xn--e1afmkfd.xn--p1ai": true, "mx.mail.test": true,
		"covey-0.covey-nodes": false, "covey-0.covey.mail.svc.cluster.local": false, "mail": false, "org": false,
		"localhost.localdomain": false, "ip-10-0-0-1.ec2.internal": false, "mail.home.arpa": false, "192.0.2.1": false,
	} {
		if got := isPublicName(name); got != want {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestLiveNodeIsNotCalledAway(t *testing.T) {
	old := directory.Node{NodeInfo: directory.NodeInfo{Level: 1}}
	if note := unnamedNote(old, true); strings.Contains(note, "is down") || !strings.Contains(note, "earlier version") {
		t.Errorf("a live node: %s", note)
	}
	if note := unnamedNote(old, false); !strings.Contains(note, "is down") {
		t.Errorf("a dead node: %s", note)
	}
}
