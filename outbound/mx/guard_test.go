package mx

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/covey-mail/covey"
)

func TestGuard(t *testing.T) {
	for _, a := range []string{
		"0.0.0.0", "0.1.2.3", "127.0.0.1", "127.9.9.9", "10.1.2.3", "172.16.0.1", "172.31.255.255", "192.168.1.1",
		"169.254.1.1", "100.64.0.1", "100.127.255.255", "192.0.2.1", "198.51.100.1", "203.0.113.1", "198.18.0.1",
		"224.0.0.1", "239.255.255.255", "240.0.0.1", "255.255.255.255",
		"::", "::1", "fe80::1", "fe80::1%eth0", "fec0::1", "fc00::1", "fd12::1", "ff02::1", "2001:db8::1", "3fff::1", "100::1",
		"::ffff:127.0.0.1", "::ffff:10.0.0.1", "::127.0.0.1", "64:ff9b::127.0.0.1", "64:ff9b::10.0.0.1", "64:ff9b:1::1",
		"2002:7f00:1::", "2002:a00:1::", "2001::1",
	} {
		if err := Guard(netip.MustParseAddr(a), nil); !errors.Is(err, covey.Denied) {
			t.Errorf("%s: err = %v, want denied", a, err)
		}
	}
	if err := Guard(netip.Addr{}, nil); !errors.Is(err, covey.Denied) {
		t.Errorf("no address: err = %v, want denied", err)
	}
	for _, a := range []string{
		"8.8.8.8", "172.32.0.1", "100.128.0.1", "2a00::1", "::ffff:8.8.8.8", "64:ff9b::8.8.8.8", "2002:808:808::1",
	} {
		if err := Guard(netip.MustParseAddr(a), nil); err != nil {
			t.Errorf("%s: %v, want it let through", a, err)
		}
	}
}

func TestGuardLetsThroughWhatIsAllowed(t *testing.T) {
	allow := networks("127.0.0.0/30", "fd00::/8")
	for a, want := range map[string]bool{
		"127.0.0.1": true, "::ffff:127.0.0.1": true, "64:ff9b::127.0.0.1": true, "fd00::1": true,
		"127.0.0.4": false, "10.0.0.1": false, "::1": false,
	} {
		if err := Guard(netip.MustParseAddr(a), allow); (err == nil) != want {
			t.Errorf("%s: err = %v, want let through: %v", a, err, want)
		}
	}
}

// TestOwnAddresses asks about an address that every machine has: others are refused for
// other reasons where tests run.
func TestOwnAddresses(t *testing.T) {
	if !isOwn(netip.MustParseAddr("127.0.0.1")) {
		t.Error("127.0.0.1 is not this machine's own")
	}
	if isOwn(netip.MustParseAddr("8.8.8.8")) {
		t.Error("8.8.8.8 belongs to this machine")
	}
}
