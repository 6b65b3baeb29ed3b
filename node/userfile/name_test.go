package userfile

import (
	"strings"
	"testing"
)

func TestNames(t *testing.T) {
	for _, tt := range []struct{ text, columns, want string }{
		{"Name,Email,Password\n  Ida   Müller ,ida@example.org,mond", "", "Ida Müller"},
		{"First Name [Required],Last Name [Required],Email Address [Required],Password [Required]\nIda,Müller,ida@example.org,mond", "", "Ida Müller"},
		{"Username,First name,Last name,Display name,Password\nida@example.org,Ida,Müller,\"Müller, Ida\",mond", "", "Müller, Ida"},
		{"Username,First name,Last name,Display name,Password\nida@example.org,Ida,,,mond", "", "Ida"},
		{"Name;Vorname;E-Mail;Passwort\nMüller;Ida;ida@example.org;mond", "", "Ida Müller"},
		{"Name;Vorname;E-Mail;Passwort\nIda Müller;Ida;ida@example.org;mond", "", "Ida Müller"},
		{"Name,Surname,Email,Password\nIda,Müller,ida@example.org,mond", "", "Ida Müller"},
		{"name,password\nida@example.org,mond", "", ""},
		{"email,password,name\nida@example.org,mond,علی\u200cرضا", "", "علی\u200cرضا"},
		{"email,password,name\nida@example.org,mond,\"Ida\nMu\u0308ller\u200b\"", "", "Ida Müller"},
		{"ida@example.org:" + ssha + ":1000:1000:Ida Müller,Room 7,555-0100,:/home/ida::", "", "Ida Müller"},
		{"ida@example.org:" + ssha + ":1000:1000", "", ""},
		{"Ida Müller,ida@example.org," + ssha, "", "Ida Müller"},
		{"Ida Müller,Human Resources,ida@example.org," + ssha, "", ""},
		{"ida@example.org,mond,Müller,Ida", "address,password,last-name,first-name", "Ida Müller"},
		{"email,password,name\nida@example.org,mond,M\xfcller", "", "Müller"},
		{"email,password,name\nida@example.org,mond,\xc8\xe2\xe0\xed", "", "error"}, // Windows-1251
		{"email,password,name\nida@example.org,mond,Micha\xb3", "", "error"},        // Windows-1250
		{"email,password,name\nida@example.org,mond,NULL", "", ""},
		{"email,password,name\nida@example.org,mond,Ida\x1b[2J", "", "error"},
	} {
		f, err := Read(strings.NewReader(tt.text), Options{Columns: strings.FieldsFunc(tt.columns, func(r rune) bool { return r == ',' })})
		if err != nil {
			t.Errorf("%q: %v", tt.text, err)
			continue
		}
		got := "no account"
		for a, err := range f.All() {
			if got = a.Name; err != nil {
				got = err.Error()
			} else if a.NameErr != nil {
				got = "error"
			}
		}
		if got != tt.want {
			t.Errorf("%q: got %q, want %q", tt.text, got, tt.want)
		}
	}
}

func TestNameKeepsIdeographicSpace(t *testing.T) {
	t.Parallel()
	got, err := cleanName("\u3000山田\u3000太郎\t\u00a0Jr\u3000")
	if err != nil || got != "山田\u3000太郎 Jr" {
		t.Errorf("got %q, %v", got, err)
	}
}
