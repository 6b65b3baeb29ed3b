package main

import (
	"crypto/tls"
	"fmt"
	"path/filepath"
)

// checkDemoDir returns an error if a data directory has a node that the demo did not create. The demo
// would deliver that node's outbound queue to its sink, which discards it.
//
// The self-signed certificate records a node's first host name, also in demos kept by earlier versions.
// A real node has another name, because the demo's domain is reserved (RFC 2606).
func checkDemoDir(data, hostname string) error {
	if !hasNode(data) {
		return nil
	}
	pair, err := tls.LoadX509KeyPair(filepath.Join(data, "tls", "cert.pem"), filepath.Join(data, "tls", "key.pem"))
	if err != nil || pair.Leaf.VerifyHostname(hostname) != nil {
		return fmt.Errorf("%s has a node that is not a demo, whose outbound mail would be lost: use another directory, or start the node with covey serve", data)
	}
	return nil
}
