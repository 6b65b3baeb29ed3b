package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	mail "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

// populate creates the domain and the account, and adds the DNS records to r. If no node is
// running, it runs one for that purpose, with no listeners and without ACME.
func (c *initCmd) populate(ctx context.Context, io stdio, cfg node.Config, password string, r *initResult) (err error) {
	if !r.Running {
		if len(cfg.Cluster.Join) > 0 {
			return errors.New("[cluster] join is set, so accounts can be created only while the node is running: start it")
		}
		cfg.Listen, cfg.TLS, cfg.Node.Drain, cfg.Version = node.ListenConfig{}, node.TLSConfig{}, 0, programVersion()
		cfg.HostTimeZone = hostTimeZone
		cfg.Node.Drop = "" // the directory must belong to the user who runs the real node
		n, startErr := node.Start(ctx, cfg)
		if !errors.Is(startErr, node.ErrLocked) && hasNode(r.Data) {
			record := startRecord{Data: r.Data, Command: r.Start, Config: r.Config, Prepared: true}
			recordErr := record.save()
			defer func() { err = errors.Join(err, recordErr, restoreOwner(r.Data)) }()
		}
		if startErr != nil {
			return withOwnerHint(startErr, r.Data)
		}
		defer func() { err = errors.Join(err, n.Stop()) }()
	}
	client := admin.NewClient(r.Data)
	client.Start, client.Runs = r.Start, func() bool { return node.Runs(r.Data) }
	client.StartTimeout = startTimeout
	defer client.Close()
	if err := c.createAccount(ctx, io, client, password); err != nil {
		return err
	}
	if c.Hostmail != "" {
		if _, err := ops.HostMailEnable.Call(ctx, client, admin.Name{Name: c.Hostmail}); err != nil {
			return err
		}
		r.Hostmail = c.Hostmail
	}
	if c.Colleagues.given {
		if _, err := ops.DomainColleagues.Call(ctx, client, admin.ColleaguesRequest{Domain: r.Domain, Colleagues: c.Colleagues.on}); err != nil {
			return err
		}
	}
	if r.Operator, err = ensureOperator(ctx, client, c.Account); err != nil {
		r.Notes = append(r.Notes, fmt.Sprintf("%s cannot log in to the console yet (%v): run covey role set %[1]s operator", c.Account, err))
	}
	status, err := ops.NodeStatus.Call(ctx, client, admin.Empty{})
	if err != nil {
		return err
	}
	if !strings.EqualFold(status.Hostname, r.Hostname) {
		r.Notes = append(r.Notes, fmt.Sprintf("the running node still has the host name %s, so its DNS records can be listed only after a restart", status.Hostname))
		return nil
	}
	const keyTimeout = 10 * time.Second
	for deadline := time.Now().Add(keyTimeout); ; time.Sleep(50 * time.Millisecond) { // the DKIM key is created in the background
		a, err := ops.DomainDNS.Call(ctx, client, admin.DNSRequest{Domain: r.Domain})
		if err != nil {
			return err
		}
		hasKey := slices.ContainsFunc(a.Records, func(r admin.DNSRecord) bool { return r.Purpose == "DKIM" })
		if hasKey || time.Now().After(deadline) {
			r.Records, r.Notes = a.Records, append(r.Notes, a.Notes...)
			return nil
		}
	}
}

// createAccount creates the domain, the account and a postmaster alias, unless they exist.
func (c *initCmd) createAccount(ctx context.Context, io stdio, client *admin.Client, password string) error {
	if _, err := ops.DomainAdd.Call(ctx, client, admin.Name{Name: string(c.Domain)}); err != nil && !errors.Is(err, mail.Exists) {
		return err
	}
	req := admin.UserRequest{Address: c.Account, Password: &password}
	switch _, err := ops.UserShow.Call(ctx, client, admin.Name{Name: c.Account}); {
	case err == nil:
		io.warn("account %s already exists and keeps its password: use `covey passwd` to change it", c.Account)
	case !admin.NotFound(err):
		return err
	default:
		if _, err := ops.UserAdd.Call(ctx, client, req); err != nil {
			return err
		}
		passwordCheck{address: c.Account}.warn(io, req)
	}
	alias := admin.Alias{Address: "postmaster@" + string(c.Domain), Targets: []string{c.Account}}
	if strings.EqualFold(alias.Address, c.Account) {
		return nil
	}
	if _, err := ops.AliasAdd.Call(ctx, client, alias); !errors.Is(err, mail.Exists) {
		return err
	}
	return nil
}
