package main

import (
	"context"
	"fmt"
	"strings"

	mail "github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/drop"
	"github.com/covey-mail/covey/node/admin"
)

type hostmailCmd struct {
	Enable  hostmailEnableCmd  `cmd:"" help:"Let every user on the cluster's hosts send mail with covey sendmail."`
	Disable hostmailDisableCmd `cmd:"" help:"Make covey sendmail reject new messages. Those that it has accepted are still sent."`
}

type hostmailEnableCmd struct {
	dataFlags
	Address string `arg:"" help:"Account that sends the mail, such as host@example.org. It is created without a password, and forwards its mail to the postmaster."`
}

func (c *hostmailEnableCmd) Run(ctx context.Context, io stdio) error {
	r, err := call(ctx, c.dataFlags, ops.HostMailEnable, admin.Name{Name: c.Address})
	if err != nil {
		return err
	}
	if c.JSON {
		return io.json(r)
	}
	fmt.Fprintf(io.out, "enabled host mail as %s\n", r.Address)
	switch r.Drop {
	case "":
		io.warn("this node picks up no mail, because its [node] drop is empty or not set")
	case drop.DefaultDir, configuredDropDir(standardPaths().file):
	default:
		io.warn("run covey sendmail with %s=%s", drop.DirVariable, shellQuote(r.Drop))
	}
	for _, note := range r.Notes {
		io.warn("%s", note)
	}
	return nil
}

type hostmailDisableCmd struct{ dataFlags }

func (c *hostmailDisableCmd) Run(ctx context.Context, io stdio) error {
	_, err := call(ctx, c.dataFlags, ops.HostMailDisable, admin.Empty{})
	return done(io, c.dataFlags, err, "disabled host mail")
}

// completeHostmail checks --hostmail, or offers host mail on a new node.
func (c *initCmd) completeHostmail(q questioner, data string) error {
	if c.Hostmail == "" && q.io.interactive() && !hasNode(data) {
		address := "host@" + string(c.Domain)
		answer, err := q.value("", "Let cron and other programs on this host send mail as "+address+"? (yes or no)", "", "no", checkYesNo)
		if err != nil {
			return err
		}
		if answer[0] == 'y' {
			c.Hostmail = address
		}
	}
	if c.Hostmail == "" {
		return nil
	}
	addr, err := mail.ParseAddress(c.Hostmail)
	domain, _ := mail.ParseDomain(string(c.Domain))
	first, _, _ := strings.Cut(c.Account, "@")
	taken := strings.EqualFold(addr.Local, first) || strings.EqualFold(addr.Local, "postmaster")
	if err != nil || addr.Domain != domain || taken {
		return fmt.Errorf("--hostmail: %q is not a new address in %s", c.Hostmail, c.Domain)
	}
	return nil
}
