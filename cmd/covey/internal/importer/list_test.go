package importer

import (
	"fmt"
	"strings"
	"testing"

	"github.com/covey-mail/covey/internal/listfile"
)

func TestImportLists(t *testing.T) {
	for _, tt := range []struct {
		layout Layout
		want   string
		texts  []string
	}{
		{PasswordList(), "a@x|ann|s 1", []string{
			"a@x ann s 1", "a@x\tann\ts 1\t\r\n\t\t\r\n", "a@x\t\"ann\"\t\"s 1\"", "a@x\t\tann\t\ts 1", "a@x\tann s 1", `a@x "ann" "s 1"`, "a@x\u00a0ann\ts 1",
			"sep=;\ra@x;ann;s 1;;\r\x1a", "a@x, ann, s 1", `"a@x ann s 1"`, "Old server;;\nPasswort;Notiz;Benutzer;E-Mail\ns 1;?;ann;a@x",
			"address\tlogin\t\tpassword\na@x\t\tann\ts 1", "address login password\na@x ann s 1",
		}},
		{PasswordList(), `a@x|Ann Lee|"s`, []string{"a@x\tAnn Lee\t\"\"\"s\"", `a@x "Ann Lee" "s`, `a@x,Ann Lee,"""s"`}},
		{PasswordList(), `a@x|ann|"s`, []string{"a@x\tann\t\"s"}},
		{PasswordList(), "a@x|ann|s;1,\"2\" ", []string{"a@x ann s;1,\"2\" "}},
		{PasswordList(), "a@x||sé", []string{"a@x\t\tsé", "a@x;;s\xe9\r\n", "email,password\na@x,sé"}},
		{PasswordList(), "error", []string{"a@x ann", "a@x,ann,s,1", "a@x,ann,\"s", "ann ann s"}},
		{LoginList(), "a@x||", []string{"a@x", "a@x\t", "a@x ", "\"a@x\";", "Email Address\na@x", "Name,Email,Phone\nAnn,a@x,1"}},
		{LoginList(), "a@x|Ann Lee|", []string{"a@x\tAnn Lee", `a@x "Ann Lee"`}},
		{LoginList(), "error", []string{"a@x ann s", "a@x\tann\ts"}},
		{PathList(), "a@x|/é, b|", []string{"a@x /é, b ", `a@x "/é, b"`, `a@x,"/é, b",`, "a@x\t/\xe9, b", "path;address\n/é, b;a@x"}},
	} {
		for _, text := range tt.texts {
			list, err := listfile.Read([]byte(text))
			jobs, _ := tt.layout.Parse(list)
			if err != nil || len(jobs) != 1 {
				t.Errorf("%q: %+v, %v", text, jobs, err)
				continue
			}
			got := fmt.Sprintf("%s|%s|%s", jobs[0].Address, jobs[0].From, jobs[0].Password)
			if jobs[0].Err != nil {
				got = "error"
			}
			if got != tt.want {
				t.Errorf("%q: got %q (%v), want %q", text, got, jobs[0].Err, tt.want)
			}
		}
	}
}

func FuzzImportList(f *testing.F) {
	f.Add([]byte("\xff\xfea\x00@\x00b\x00 \x00c\x00\n\x00"))
	f.Add([]byte("a@b login pass word\r\na@b:secret\n"))
	f.Add([]byte("password;login;email\n\"s\";ann;Ann <a@b>\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		list, _ := listfile.Read(data)
		for _, layout := range []Layout{PathList(), LoginList(), PasswordList()} {
			jobs, _ := layout.Parse(list)
			for _, job := range jobs {
				if job.Line == 0 || job.Err == nil && !strings.Contains(job.Address, "@") {
					t.Errorf("%+v", job)
				}
			}
		}
	})
}
