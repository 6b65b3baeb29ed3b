package main

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/thirdparty"
	"github.com/covey-mail/covey/node/admin"
)

// commonSteps run on every installation, in this order. Those that start background work come late.
func commonSteps() []step {
	return slices.Concat(nodeSteps(), consoleSteps(), mailSteps(),
		readOperations(), accountOperations(), removalOperations(), settingOperations(), backupOperations(), longOperations())
}

func nodeSteps() []step {
	const setup = "[[alias]]\naddress = \"applied%d@%s\"\ntargets = [%q]\n"
	return []step{
		{"restart after a kill, until ready", everything, awaitQuiet, killAndStart},
		{"restart and profile the jobs", everything, nil, profileJobs}, // the next step turns debugging off
		{"restart after a kill, until quiet", everything, nil, inOrder(killAndStart, awaitQuiet)},
		{"idle for 5 s", nothing, nil, func(ctx context.Context, _ *site) error { return pause(ctx, 5*time.Second) }},
		{"metrics", oneThing, nil, func(ctx context.Context, s *site) error {
			_, err := scrape(ctx, s.Addr["metrics"])
			return err
		}},
		{"covey status", oneThing, nil, diagnose("status")},
		{"covey apply", oneThing, nil, func(ctx context.Context, s *site) error {
			return s.command(ctx, fmt.Sprintf(setup, s.round, thirdparty.Domain, siteSubject), "apply", "-")
		}},
	}
}

// diagnose runs a command whose exit status also reports problems, such as a relay that is down.
func diagnose(name string) action {
	return func(ctx context.Context, s *site) error {
		err := s.command(ctx, "", name)
		if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.Exited() {
			_, err = ops.NodeHealth.Call(ctx, s.admin, admin.Empty{})
		}
		return err
	}
}

func inOrder(actions ...action) action {
	return func(ctx context.Context, s *site) error {
		for _, do := range actions {
			if err := do(ctx, s); err != nil {
				return err
			}
		}
		return nil
	}
}

// browse logs in to a listener, unless the browser is there already.
func browse(listener, user string) action {
	return func(_ context.Context, s *site) (err error) {
		base := "http://" + s.node.Addr(listener)
		if s.browser == nil || s.browser.base != base {
			s.browser, err = openBrowser(base, user)
		}
		if err == nil {
			s.browser.CheckRedirect = refuseLoginPage
		}
		return err
	}
}

// refuseLoginPage keeps the login page from being measured in place of another.
func refuseLoginPage(r *http.Request, _ []*http.Request) error {
	if r.URL.Path == "/login" {
		return errors.New("the session has ended")
	}
	return nil
}

func loadPage(path string) action {
	return func(ctx context.Context, s *site) error {
		_, _, err := s.browser.fetch(ctx, path)
		return err
	}
}

func followLink(ctx context.Context, s *site) error { return loadPage(s.link)(ctx, s) }

// pageSteps returns a step for each of the space-separated paths.
func pageSteps(app string, of scope, login action, paths string) (list []step) {
	values := strings.NewReplacer("USER", siteSubject, "ALIAS", siteAlias, "DOMAIN", thirdparty.Domain, "REMOTE", remoteDomain(0))
	for path := range strings.FieldsSeq(paths) {
		list = append(list, step{app + " " + path, of, login, loadPage(values.Replace(path))})
	}
	return list
}

func consoleSteps() []step {
	login := browse("console", siteOperator)
	findNode := func(ctx context.Context, s *site) error {
		status, err := ops.NodeStatus.Call(ctx, s.admin, admin.Empty{})
		s.link = "/cluster/node?id=" + status.Node
		return err
	}
	return slices.Concat(
		pageSteps("console", oneThing, login, `/cluster /cluster?part=map /cluster/pair /cluster/compact
			/domains/show?name=DOMAIN /domains/show?name=DOMAIN&usage=yes /aliases /aliases/new /aliases/show?address=ALIAS /routes /rules /rules/edit /mail
			/trace?q=USER /queue /queue/messages?domain=REMOTE /sending /sending/account?address=USER
			/spam /spam/lists /spam/verdicts /backups /audit /tokens /security /settings
			/accounts /accounts?domain=DOMAIN /accounts/suggest?q=user0 /accounts/new /accounts/import /accounts/removed
			/accounts/nearly-full /accounts/blocked /accounts/show?address=USER /accounts/security?address=USER /accounts/spam?address=USER
			/accounts/leave?address=USER /accounts/secure?address=USER /accounts/sessions?address=USER /accounts/recover?address=USER`),
		[]step{{"console /cluster/node", oneThing, inOrder(login, findNode), followLink}},
		pageSteps("console", everything, login, "/accounts?q=nobody /accounts/export /aliases/export"),
		[]step{{"console /, with DNS checks of 100 domains", oneThing, login, loadPage("/")}},
		pageSteps("console", oneThing, login, "/?part=health /?part=charts /domains"),
	)
}

func mailSteps() []step {
	login := browse("http", siteReader)
	flagDeleted := inOrder(openIMAP, sendIMAP(`STORE 1 +FLAGS.SILENT (\Deleted)`))
	receive := func(_ context.Context, s *site) error { return s.receive(siteReader, 1) }
	return slices.Concat(
		[]step{{"webmail login, with the folder cold", everything, nil, login}},
		pageSteps("webmail", oneThing, login, `/ /news /write /people /people?q=user0 /folders /scheduled /deleted /calendar /contacts
			/settings /settings/mail /settings/sharing /settings/filters /settings/forwarding /settings/logins`),
		[]step{
			{"webmail /message", oneThing, inOrder(login, findMessage), followLink},
			{"webmail / after one removal", oneThing, inOrder(login, flagDeleted, sendIMAP("EXPUNGE")), loadPage("/")},
			{"webmail / after one arrival", oneThing, inOrder(login, receive), loadPage("/")},
			{"IMAP SELECT", oneThing, openIMAP, sendIMAP("SELECT INBOX")},
			{"IMAP STORE one", oneThing, inOrder(openIMAP, sendIMAP("STORE 1 FLAGS ()")), sendIMAP(`STORE 1 +FLAGS (\Flagged)`)},
			{"IMAP EXPUNGE one", oneThing, flagDeleted, sendIMAP("EXPUNGE")},
			{"receive one message", oneThing, nil, receive},
			{"submit one message", oneThing, nil, func(_ context.Context, s *site) error { return s.submit(siteReader, "one@single.example") }},
			{"webmail first text search, until quiet", everything, login, inOrder(loadPage("/search?q=absent"), awaitQuiet)},
		},
	)
}

func findMessage(ctx context.Context, s *site) error {
	_, text, err := s.browser.fetch(ctx, "/")
	if err != nil {
		return err
	}
	found := messageLink.FindStringSubmatch(text)
	if found == nil {
		return errors.New("the list has no link to a message")
	}
	s.link = html.UnescapeString(found[1])
	return nil
}

func openIMAP(_ context.Context, s *site) (err error) {
	if s.imap != nil {
		return nil
	}
	s.imap, err = s.selectInbox(siteReader)
	if err == nil {
		s.lab.stops = append(s.lab.stops, s.imap.Close)
	}
	return err
}

func sendIMAP(command string) action {
	return func(_ context.Context, s *site) error { return runIMAP(s.imap, command) }
}
