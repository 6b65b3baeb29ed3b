package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/ctxtime"
	"github.com/covey-mail/covey/internal/job"
	"github.com/covey-mail/covey/internal/testenv/servertest"
	"github.com/covey-mail/covey/node/admin"
)

func TestJobs(t *testing.T) {
	t.Parallel()
	a := withUsers(t, config(t.TempDir()))
	send(t, a, "work for the mail log")
	b := run(t, joining(t, a))

	t.Run("jobs report their passes", func(t *testing.T) {
		for _, name := range []string{
			"shard-memory", "delivery-queue", "delivery-confirmations", "outbound-queue", "sending-limits", "dkim-keys", "retention",
			"threading", "spam-model", "account-source", "mail-log", "scrub", "disk-space", "compaction", "backups", "account-cleanup",
			"interrupted-moves", "mail-copies", "setup-file", "clocks", "standby-contact", "replica-placement", "quota-usage",
			"uidvalidity-renewal", "moved-replicas",
		} {
			servertest.WaitFor(t, "a pass of "+name, func() bool { return maps.Collect(a.jobs.All)[name].Runs > 0 })
		}
		if _, started := maps.Collect(a.jobs.All)["node-replacement"]; started {
			t.Error("a job that is not configured was started")
		}
	})

	t.Run("a failing job shows on every node", func(t *testing.T) {
		now := time.Now()
		synctest.Test(t, func(t *testing.T) { // its clock starts in the past
			ctx := a.jobs.Job(t.Context(), "example")
			ctxtime.Sleep(ctx, time.Until(now)-time.Hour)
			job.Do(ctx, func() {})
			for range 3 {
				_ = job.Try(ctx, func(context.Context) error {
					ctxtime.Sleep(ctx, 5*time.Minute)
					return errors.New("broken")
				})
			}
		})
		metrics := scrape(a)
		for name, value := range map[string]string{"runs_total": "4", "failures_total": "3", "seconds_total": "900", "failing": "1"} {
			want := "covey_job_" + name + `{name="example"} ` + value + "\n"
			if !strings.Contains(metrics, want) {
				t.Errorf("the metrics lack %s", want)
			}
		}
		for _, n := range []*Node{a, b} {
			var problems []string
			servertest.WaitFor(t, "status shows a job", func() bool {
				problems = call(t, n, ops.NodeStatus, admin.Empty{}).Problems
				problems = slices.DeleteFunc(problems, func(p string) bool { return !strings.Contains(p, "background job") })
				return len(problems) > 0
			})
			if len(problems) != 1 || !strings.Contains(problems[0], "example keeps failing on "+a.cfg.Node.Hostname+": broken") {
				t.Errorf("got %q", problems)
			}
		}
	})
}
