package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/node/admin"
	"github.com/covey-mail/covey/node/control"
)

const (
	// fetchTimeout limits one request. A node itself waits for the others for about three seconds.
	fetchTimeout = 10 * time.Second
	// maxStatusBytes is enough for the largest number of shards, with five replicas each.
	maxStatusBytes = 64 << 20
	// maxStatusAddrs limits how many addresses of a name are queried.
	maxStatusAddrs = 16
)

// statusURL returns the URL of /status.json, given that or the URL or address of a metrics listener.
func statusURL(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, errors.New("--url: expected the URL of a metrics listener, such as http://mail1:9925")
	}
	if !strings.HasSuffix(u.Path, ".json") {
		u = u.JoinPath("status.json")
	}
	return u, nil
}

// hostExists reports whether the host name of a valid URL resolves. A resolver without Internet access
// cannot confirm that a short name does not exist, so an error that lasts counts as that answer.
func hostExists(ctx context.Context, text string) bool {
	const patience, retryInterval = 30 * time.Second, time.Second
	u, _ := statusURL(text)
	for start := time.Now(); time.Since(start) < patience; {
		_, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname())
		dnsErr, failed := errors.AsType[*net.DNSError](err)
		if failed && dnsErr.IsNotFound {
			return false
		}
		if !failed || !ctxtime.Sleep(ctx, retryInterval) {
			return true // if ctx has ended, the next request reports that
		}
	}
	return false
}

// fetchStatus returns the status of one of the nodes that a URL's host name resolves to. It prefers a
// ready node, because a name for all pods also leads to those that are starting or have been removed.
func fetchStatus(ctx context.Context, text string) (admin.Status, error) {
	u, err := statusURL(text)
	if err != nil {
		return admin.Status{}, err
	}
	ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", u.Hostname())
	if err != nil {
		return admin.Status{}, fmt.Errorf("read %s: %w", u.Redacted(), err)
	}
	s, err := fetchBestStatus(ctx, u, ips[:min(len(ips), maxStatusAddrs)])
	if err != nil {
		return s, fmt.Errorf("read %s: %w", u.Redacted(), err)
	}
	return s, nil
}

func fetchBestStatus(ctx context.Context, u *url.URL, ips []netip.Addr) (admin.Status, error) {
	var best *admin.Status
	var errs []error
	for _, ip := range ips {
		s, err := fetchStatusAt(ctx, u, ip.Unmap())
		switch {
		case err != nil:
			errs = append(errs, err)
		case s.Ready:
			return s, nil
		case best == nil || best.Reason == control.ErrRemoved.Error():
			best = &s
		}
	}
	if best == nil {
		return admin.Status{}, errors.Join(errs...)
	}
	return *best, nil
}

// fetchStatusAt requests u from the given address, without an HTTP proxy.
func fetchStatusAt(ctx context.Context, u *url.URL, ip netip.Addr) (admin.Status, error) {
	const dialTimeout = 2 * time.Second // DNS may still list the address of a pod that is gone
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), http.NoBody)
	if err != nil {
		return admin.Status{}, err
	}
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		_, port, _ := net.SplitHostPort(addr) // the transport always adds a port
		return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, net.JoinHostPort(ip.String(), port))
	}
	client := http.Client{
		Transport:     &http.Transport{DialContext: dial, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	resp, err := client.Do(req)
	if err != nil {
		return admin.Status{}, errors.Unwrap(err) // the caller adds the URL
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		const maxReason = 200
		reason, _ := io.ReadAll(io.LimitReader(resp.Body, maxReason)) // the status code is enough
		return admin.Status{}, fmt.Errorf("%s replied %d: %s", ip, resp.StatusCode, oneLine(strings.TrimSpace(string(reason))))
	}
	return decodeStatus(resp.Body)
}

// decodeStatus rejects JSON without nodes or shards, in which no check would find a fault.
func decodeStatus(r io.Reader) (s admin.Status, err error) {
	if err := json.NewDecoder(io.LimitReader(r, maxStatusBytes)).Decode(&s); err != nil {
		return s, fmt.Errorf("the response is not the status of a Covey node: %w", err)
	}
	if len(s.Peers) == 0 || len(s.Shards) == 0 {
		return s, errors.New("the response is not the status of a Covey node: it lists no nodes or no shards")
	}
	return s, nil
}
