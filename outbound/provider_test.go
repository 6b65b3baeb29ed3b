package outbound

import "testing"

// Hosts share their connections with those of the same provider, and with no others.
func TestProviders(t *testing.T) {
	for host, want := range map[string]string{
		"example-net.o-v1.mx.microsoft": "mx.microsoft", "ASPMX.L.google.com": "google.com", "mx1.example.net": "example.net", "a.b.example.net.": "example.net",
		"mx.example.co.uk": "example.co.uk", "mx.other.co.uk": "other.co.uk", "mx.example.or.jp": "example.or.jp", "example.net": "example.net",
		"localhost": "localhost", "co.uk": "co.uk", "[192.0.2.1]": "[192.0.2.1]",
	} {
		if got := providerOf(host); got.host != want || got.conns == 0 || got.messages == 0 {
			t.Errorf("%s is of %+v, want %s", host, got, want)
		}
	}
	if got, want := providerOf("example-net.o-v1.mx.microsoft"), providerOf("outlook.com"); got.conns != want.conns || got.messages != want.messages {
		t.Errorf("Microsoft's hosts have the limits %+v and %+v", got, want)
	}
}
