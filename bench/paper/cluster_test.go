package paper

import "testing"

func TestReason(t *testing.T) {
	dir := t.TempDir()
	c := &cluster{hosts: []*host{{dir: dir + "/node1"}, {dir: dir + "/node2"}}}
	if got := c.deferReason(); got != "" {
		t.Errorf("%q of empty queues", got)
	}
	write(t, dir+"/node2/sendmail/queue/qf5BNL0001", "V8\nT1\nMDeferred: local mailer exited with EX_TEMPFAIL\nS<a@b>\n")
	if got := c.deferReason(); got != "Deferred: local mailer exited with EX_TEMPFAIL" {
		t.Errorf("%q of sendmail", got)
	}
	write(t, dir+"/node1/postfix/queue/defer/3/3A5F21C0", "<a@b>: no\nrecipient=a@b\nreason=connect to 10.77.0.2:24: no route\n")
	if got := c.deferReason(); got != "connect to 10.77.0.2:24: no route" {
		t.Errorf("%q of Postfix", got)
	}
}

func TestQueued(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"deferred/3/3A5F21C0", "active/3F5F21C0", "qf5BNL0001", "df5BNL0001", "df5BNL0002"} {
		write(t, dir+"/"+name, "")
	}
	ids := make(map[string]bool)
	for _, folder := range []string{dir, dir + "/active", dir + "/none"} { // what is seen again is no other message
		if err := queued(folder, ids); err != nil || len(ids) != 4 {
			t.Errorf("%v, %v, want 4 messages", ids, err)
		}
	}
}
