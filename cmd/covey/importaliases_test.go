package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/covey-mail/covey/node/admin"
)

func TestImportSecondaryAddresses(t *testing.T) {
	t.Parallel()
	setenv(t, "COVEY_NODE_DATA", serve(t))
	ok(t, "", "domain", "add", "firm.test")
	const file = "Display name,User principal name,Proxy addresses\n" +
		"Mia,mia@firm.test,smtp:Info@firm.test+SMTP:mia@firm.test+SIP:sip@firm.test+smtp:kai@firm.test+smtp:m@t.onmicrosoft.com\n" +
		"Kai,kai@firm.test,SMTP:kai@firm.test;smtp:info@firm.test;smtp:k@far.test;smtp:@firm.test;smtp:kai@firm.test\n" +
		"Eve,eve@far.test,SMTP:eve@far.test+smtp:eve@firm.test\n"
	for _, created := range []bool{true, false} {
		r := covey(t, file, "user", "import", "-")
		for _, want := range []string{"line 2: kai@firm.test was not", "line 3: info@firm.test was not", "\nk@far.test\n", "m@t.onmicrosoft.com"} {
			if !strings.Contains(r.err, want) {
				t.Errorf("got %s, want %q", r.err, want)
			}
		}
		if strings.Count(r.err, "was not added") != 4 || strings.Contains(r.out, "secondary addresses: 1") != created {
			t.Errorf("got %+v, want 4 conflicts, and a new alias: %v", r, created)
		}
		list := decoded[[]admin.Alias](t, "", "alias", "list")
		if len(list) != 1 || list[0].Address != "info@firm.test" || !slices.Equal(list[0].Targets, []string{"mia@firm.test"}) {
			t.Errorf("got aliases %+v, want only info for mia", list)
		}
	}
}
