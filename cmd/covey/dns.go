package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

type domainDNSCmd struct {
	dataFlags
	Name  domainName `arg:"" help:"Domain name."`
	Check bool       `help:"Check the published records and report any that need fixing. The exit status is then 1 if a required record needs fixing or could not be checked."`
}

// Run prints the DNS records, or with --check the changes that are needed.
func (c *domainDNSCmd) Run(ctx context.Context, io stdio) error {
	a, err := call(ctx, c.dataFlags, ops.DomainDNS, admin.DNSRequest{Domain: string(c.Name), Check: c.Check})
	if err != nil {
		return err
	}
	todo, unknown, cause := 0, 0, "a public IP address is unknown"
	for _, r := range a.Records {
		switch {
		case r.Unknown:
			if unknown++; !r.NoAddress {
				cause = "DNS lookups failed"
			}
		case r.OK != nil && !*r.OK:
			todo++
		}
	}
	switch {
	case c.JSON:
		err = io.json(a)
	case c.Check:
		printChecked(io, a)
	default:
		printZone(io, a)
	}
	switch {
	case err != nil:
		return err
	case unknown > 0:
		return fmt.Errorf("%s to fix for %s, and %d not checked because %s", plural(todo, "DNS record"), c.Name, unknown, cause)
	case todo > 0:
		return fmt.Errorf("%s to fix for %s", plural(todo, "DNS record"), c.Name)
	}
	return nil
}

// purposes explains each kind of record to an administrator who is setting up a first server.
var purposes = map[string]string{
	"MX":      "mail servers for the domain",
	"address": "addresses of the mail servers",
	"include": "addresses that send mail, in one SPF record that all domains include",
	"SPF":     "servers allowed to send mail for the domain (SPF)",
	"DKIM":    "public keys for verifying signatures (DKIM)",
	"DMARC":   "policy for mail that fails authentication (DMARC)",
	"PTR":     "reverse DNS: ask the provider of your IP addresses to set these",

	"MTA-STS":      "optional: asks other servers to verify TLS (MTA-STS); publish the TXT record once the mta-sts name has a certificate",
	"autoconfig":   "optional: automatic setup of Thunderbird and other mail clients",
	"autodiscover": "optional: automatic setup of Outlook",
	"SRV":          "optional: ports for mail clients (SRV)",
	"DAV":          "optional: automatic setup of calendars and contacts (CalDAV, CardDAV)",
	"EHLO":         "optional: SPF for the names of the mail servers, by which bounces and vacation replies are checked",
}

// printZone prints the records in zone file syntax.
func printZone(io stdio, a admin.DNSAnswer) {
	last := ""
	for _, r := range slices.Concat(a.Records, a.Optional) {
		if r.Purpose != last {
			if last != "" {
				fmt.Fprintln(io.out)
			}
			fmt.Fprintf(io.out, "; %s\n", purposes[r.Purpose])
			last = r.Purpose
		}
		fmt.Fprintln(io.out, r.ZoneLine())
	}
	for _, n := range a.Notes {
		fmt.Fprintf(io.err, "\nNote: %s.\n", n)
	}
}

// printChecked prints one line for each correct record, and the required change for each of the
// others.
func printChecked(io stdio, a admin.DNSAnswer) {
	for _, r := range a.Records {
		if *r.OK {
			fmt.Fprintf(io.out, "ok     %-7s  %s\n", r.Purpose, r.Name)
			continue
		}
		if r.Unknown {
			fmt.Fprintf(io.out, "?      %-7s  %s: %s\n", r.Purpose, r.Name, r.ToDo)
			continue
		}
		fmt.Fprintf(io.out, "fix    %-7s  %s: %s\n       %s\n", r.Purpose, r.Name, r.ToDo, r.ZoneLine())
	}
	if len(a.Optional) > 0 {
		fmt.Fprintln(io.out, "\nOptional records, which do not affect the exit status:")
	}
	for _, r := range a.Optional {
		switch {
		case *r.OK:
			fmt.Fprintf(io.out, "ok     %-12s  %s\n", r.Purpose, r.Name)
		case r.Unknown:
			fmt.Fprintf(io.out, "?      %-12s  %s: %s\n", r.Purpose, r.Name, r.ToDo)
		default:
			fmt.Fprintf(io.out, "todo   %-12s  %s: %s\n       %s\n", r.Purpose, r.Name, r.ToDo, r.ZoneLine())
		}
	}
	if a.Activation != nil {
		fmt.Fprintf(io.out, "\n%s\n", a.Activation.Message)
	}
	for _, n := range a.Notes {
		fmt.Fprintf(io.err, "\nNote: %s.\n", n)
	}
}
