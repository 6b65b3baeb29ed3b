package main

import (
	"strings"
	"testing"
)

func TestProgramNameSelectsSendmail(t *testing.T) {
	t.Parallel()
	for argv, want := range map[string]string{
		"/usr/sbin/sendmail -t": "sendmail -t",
		"send-mail -i root":     "sendmail -i root",
		"mailq":                 "sendmail -bp",
		"newaliases":            "sendmail -bi",
		"covey status":          "status",
	} {
		if got := strings.Join(commandArgs(strings.Fields(argv)), " "); got != want {
			t.Errorf("%s: got %q, want %q", argv, got, want)
		}
	}
}

func TestSendmailIgnoresOtherConfigurationKeys(t *testing.T) {
	t.Parallel()
	file := configFile(t, "[node]\nmisspelled = 1\ndrop = \"/srv/drop\"\n")
	if got := configuredDropDir(file); got != "/srv/drop" {
		t.Errorf("got %q, want /srv/drop", got)
	}
}
