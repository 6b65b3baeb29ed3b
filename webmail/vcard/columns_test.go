package vcard

import (
	"fmt"
	"strings"
	"testing"

	"golang.org/x/text/encoding/htmlindex"
)

func checkImport(t *testing.T, file, want string, wantReport Report) {
	t.Helper()
	got := ""
	report, err := Import(strings.NewReader(file), func(c Card) error {
		got += fmt.Sprintf("%s%v%v%s", c.Name, c.Addresses, c.Phones, c.Note)
		return nil
	})
	if err != nil || got != want || report != wantReport {
		t.Errorf("%.300q: error %v\ngot  %s %+v\nwant %s %+v", file, err, got, report, want, wantReport)
	}
}

func TestLanguagesAndCodePages(t *testing.T) {
	for _, x := range []struct{ charset, header, parts, name string }{
		{"utf-8", "Nome,Cognome,Email principale,Numero cellulare", "A,B", "A B"},
		{"utf-8", "Voornaam,Achternaam,E-mail,Mobiele telefoon", "A,B", "A B"},
		{"utf-8", "Vorname,Name,Email Home,Mobil-Tel.-Nr.", "A,B", "A B"},
		{"utf-8", "Nome,Apelido,E-mail principal,Telemóvel", "A,B", "A B"},
		{"windows-1250", "Imię,Nazwisko,Adres e-mail,Telefon komórkowy", "Łucja,Żak", "Łucja Żak"},
		{"windows-1250", "Meno,Priezvisko,Email,Mobil", "Ľubo,Kováč", "Ľubo Kováč"},
		{"windows-1251", "Имя,Фамилия,Адрес эл. почты,Рабочий телефон", "Иван,Ким", "Иван Ким"},
		{"windows-1253", "Όνομα,Επώνυμο,Κύριο email,Τηλέφωνο οικίας", "Άννα,Ρήγα", "Άννα Ρήγα"},
		{"windows-1254", "Adı,Soyadı,İkinci e-posta,İş telefonu", "Ayşe,Dağ", "Ayşe Dağ"},
		{"shift_jis", "名,姓,電子メール アドレス,携帯電話", "ポール,山田", "山田 ポール"},
		{"euc-kr", "이름,성,전자 메일 주소,휴대폰", "똠,김", "김 똠"},
		{"gbk", "名,姓,电子邮件地址,移动电话", "伟,郑", "郑 伟"},
		{"big5", "名字,姓氏,電子郵件地址,行動電話", "功,許", "許 功"},
	} {
		enc, err := htmlindex.Get(x.charset)
		if err != nil {
			t.Fatal(err)
		}
		for _, delimiter := range []string{",", ";", "\t", "|"} {
			text := strings.ReplaceAll(x.header+"\r\n"+x.parts+",a@a.example,1", ",", delimiter)
			encoded, err := enc.NewEncoder().String(text)
			if err != nil {
				t.Fatal(err)
			}
			checkImport(t, text, x.name+"[a@a.example][1]", Report{})
			checkImport(t, encoded, x.name+"[a@a.example][1]", Report{})
		}
	}
}

func TestColumnsByValue(t *testing.T) {
	for _, x := range []struct{ file, want, omitted string }{
		{"a@a.example\nb@a.example", "[a@a.example][][b@a.example][]", ""},
		{"Friends\nBob;Ray;;\nAnn;Lee;a@a.example;+1 555 0100", "Bob Ray[][]Ann Lee[a@a.example][+1 555 0100]", ""},
		{"a@a.example,Ann Lee,Rome,01.02.1980", "Ann Lee[a@a.example][]", "#3\n#4"},
		{"Ann,a@a.example,+1 555 0100,+1 555 0101", "Ann[a@a.example][]", "#3\n#4"},
		{"Jina,Barua pepe\nAnn,a@a.example", "[a@a.example][]", "Jina"},
		{"Name,Account\nAnn,a@a.example", "Ann[a@a.example][]", ""},
		{"Old,Email,Manager\no@a.example,a@a.example,m@a.example", "[a@a.example o@a.example][]", "Manager"},
		{"Email,Old" + strings.Repeat("\n", sniffSize) + ",o@a.example", "[o@a.example][]", ""},
		{"Email,Birthday,Priority,Phone (fax)\na@a.example,0/0/00,Normal,1", "[a@a.example][]Fax: 1", ""},
		{"Email,Phone 1 - Label,Phone 1 - Value,Phone 2 - Label,Phone 2 - Value\na@a.example,Work Fax,1,Home,2", "[a@a.example][2]Fax: 1", ""},
		{"a@a.example\nBEGIN:VCARD\nFN:Ann\n", "Ann[][]", ""},
	} {
		checkImport(t, x.file, x.want, Report{OmittedColumns: x.omitted})
	}
}

func TestColumnsByPosition(t *testing.T) {
	for fax, row := range map[string][]string{
		"#10": {"Ann", "Lee", 4: "a@a.example", 9: "9", 11: "1", 36: ""},
		"#31": {1: "Ann", 3: "Lee", 30: "9", 40: "1", 57: "a@a.example", 58: "SMTP", 59: "Ann (a@a.example)", 91: ""},
	} {
		var header []string
		for i := range row {
			header = append(header, fmt.Sprint("#", i+1))
		}
		unknown := strings.Replace(strings.Join(header, ","), "#40", "ISDN", 1) + "\n"
		for _, start := range []string{"", unknown} {
			checkImport(t, start+strings.Join(row, ","), "Ann Lee[a@a.example][1]", Report{OmittedColumns: fax})
		}
	}
}

func TestOmittedProperties(t *testing.T) {
	const file = "BEGIN:VCARD\nUID:1\nORG:Acme;\nADR:;;;\nBDAY:19800203\nTEL;TYPE=fax:1\nTEL;TYPE=\"voice,fax\":2\n"
	checkImport(t, file, "Acme[][2]Fax: 1", Report{OmittedProperties: "BDAY"})
	checkImport(t, file+"FN:Ann", "Ann[][2]Fax: 1", Report{OmittedProperties: "ORG\nBDAY"})
}

func TestOtherPeoplesAddresses(t *testing.T) {
	for _, name := range []string{
		"Manager", "Supervisor Email", "Email of assistant", "Account Manager", "Reports To", "Emergency contact", "Last Modified By",
		"Name Assistent", "Name des/der Vorgesetzten", "Nom de l'assistant(e)", "Nombre del ayudante", "Имя помощника", "秘書の氏名",
	} {
		omitted := Report{OmittedColumns: name}
		checkImport(t, "Name,Email,"+name+"\nAnn,a@a.example,m@a.example\nBob,,m@a.example", "Ann[a@a.example][]Bob[][]", omitted)
		checkImport(t, "Name,"+name+",Email\nAnn,Max (m@a.example),a@a.example", "Ann[a@a.example][]", omitted)
		checkImport(t, "Name,"+name+",Account\nAnn,m@a.example,a@a.example", "Ann[a@a.example][]", omitted)
	}
}

func TestFaxNumbers(t *testing.T) {
	for file, want := range map[string]string{
		"BEGIN:VCARD\nTEL;FAX:1\nTEL;FAX:\nNOTE:Hi":                      "[][]Hi\nFax: 1",
		"BEGIN:VCARD\nTEL;TYPE=cell,fax:1":                               "[][1]",
		"BEGIN:VCARD\nTEL;X-Halifax:1":                                   "[][1]",
		"Email,Téléphone/Fax\na@a.example,1":                             "[a@a.example][1]",
		"Email,Phone 1 - Label,Phone 1 - Value\na@a.example,Tel & fax,1": "[a@a.example][1]",
		"Email,Phone (Fairfax)\na@a.example,1":                           "[a@a.example][1]",
	} {
		checkImport(t, file, want, Report{})
	}
}
