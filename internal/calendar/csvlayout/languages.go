package csvlayout

// A vocabulary holds the column names of the languages that share a Windows code page.
type vocabulary struct {
	charset string
	kinds   map[string]Kind // by normalized name
}

func newVocabulary(charset string, names map[Kind][]string) vocabulary {
	v := vocabulary{charset: charset, kinds: make(map[string]Kind)}
	for kind, list := range names {
		for _, name := range list {
			v.kinds[normalize(name)] = kind
		}
	}
	return v
}

// vocabularies lists the names in Thunderbird's and Outlook's exports that patterns does not cover,
// and their usual short forms. Windows-1252 is first because it is the default.
var vocabularies = []vocabulary{
	// Danish, Dutch, Finnish, French, German, Italian, Norwegian, Portuguese, Spanish, Swedish
	newVocabulary("windows-1252", map[Kind][]string{
		Given: {"fornavn", "voornaam", "etunimi", "nome", "primeiro nome", "förnamn"},
		Middle: {
			"middelste naam", "tussenvoegsel", "secondo nome", "nome do meio", "segundo nome", "mellannamn",
			"mellemnavn", "mellomnavn", "toinen nimi",
		},
		Family: {
			"efternavn", "achternaam", "sukunimi", "cognome", "etternavn", "sobrenome", "efternamn",
			"último nome",
		},
		DisplayName: {
			"vis navn", "weergavenaam", "näyttönimi", "nome visualizzato", "fullt navn", "nome de exibição",
			"nome exibido", "naam", "navn", "namn", "nimi", "nome completo", "nombre en pantalla",
			"näytettävä nimi",
		},
		Nickname: {"bijnaam", "lempinimi", "soprannome", "kallenavn", "apelido", "smeknamn"},
		Company: {
			"organisatie", "järjestö", "organizzazione", "organisasjon", "organização", "bedrijf", "società",
			"azienda", "företag", "yritys", "compañía",
		},
		Note: {
			"notater", "aantekeningen", "muistiinpanot", "anteckningar", "notities", "opmerkingen", "anotações",
			"observações",
		},
		Phone: {
			"arbejdstelefon", "hjemmetelefon", "mobilnummer", "telefoon werk", "telefoon thuis",
			"mobiel nummer", "työpuhelin", "kotipuhelin", "matkapuhelinnumero", "mobil-tel.-nr.",
			"telefono lavoro", "telefono casa", "numero cellulare", "arbeidstelefon", "telefone comercial",
			"telefone residencial", "número do celular", "telefone profissional", "telefone de casa",
			"número de telemóvel", "telefon arbete", "telefoon", "telefoonnummer", "mobiel", "mobiele telefoon",
			"telefoon op werk", "telefono", "cellulare", "telefone", "telefone celular", "telemóvel", "puhelin",
			"matkapuhelin", "particular",
		},
		Email: {
			"primær mail", "sekundær mail", "primair e-mailadres", "secundair e-mailadres",
			"ensisijainen sähköposti", "toissijainen sähköposti", "adresse e-mail principale",
			"adresse e-mail secondaire", "email principale", "email secondaria", "primær e-post",
			"sekundær e-post", "email principal", "email secundário", "e-mail principal", "e-mail secundário",
			"dirección de correo electrónico secundaria", "e-post", "ytterligare e-post", "e-mailadres",
			"indirizzo e-mail", "indirizzo posta elettronica", "endereço de e-mail", "sähköposti",
			"sähköpostiosoite", "e-postadress", "e-postadresse", "email home", "email work",
		},
	}),
	// Czech, Hungarian, Polish, Romanian, Slovak
	newVocabulary("windows-1250", map[Kind][]string{
		Given:  {"křestní jméno", "utónév", "imię", "prenume", "krstné meno", "jméno", "meno", "keresztnév"},
		Middle: {"drugie imię", "ďalšie meno"},
		Family: {"příjmení", "vezetéknév", "nazwisko", "nume de familie", "priezvisko"},
		DisplayName: {
			"zobrazované jméno", "megjelenő név", "wyświetlana nazwa", "nume de afișat", "zobrazované meno",
			"imię i nazwisko", "nazwa", "név", "nume",
		},
		Nickname: {"přezdívka", "becenév", "pseudonim", "prezývka"},
		Company:  {"společnost", "szervezet", "firma/organizacja", "organizație", "organizácia", "spoločnosť", "cég"},
		Note:     {"poznámky", "megjegyzés", "notatki", "uwagi", "poznámka"},
		Phone: {
			"telefon do zaměstnání", "telefon domů", "číslo na mobil", "munkahelyi telefon", "otthoni telefon",
			"telefonu służbowy", "telefon domowy", "numer telefonu komórkowego", "telefon de serviciu",
			"telefon de acasă", "telefon mobil", "telefón do zamestnania", "telefón domov", "telefon służbowy",
			"telefon komórkowy", "telefon główny", "numer telefonu", "mobilní telefon", "mobilný telefón",
			"telefón", "telefón do práce", "telefonszám",
		},
		Email: {
			"první e-mail", "druhý e-mail", "elsődleges e-mail", "másodlagos e-mail", "podstawowy e-mail",
			"dodatkowy e-mail", "e-mail primar", "e-mail secundar", "primárna e-mailová adresa",
			"ďalšia e-mailová adresa", "adres e-mail", "e-mailová adresa", "e-mail cím",
		},
	}),
	// Russian, Ukrainian
	newVocabulary("windows-1251", map[Kind][]string{
		Given:       {"имя", "ім'я"},
		Middle:      {"отчество", "по батькові"},
		Family:      {"фамилия", "прізвище"},
		DisplayName: {"отображаемое имя", "ім'я для показу", "фио", "полное имя"},
		Nickname:    {"псевдоним", "псевдонім"},
		Company:     {"организация", "організація", "компания"},
		Note:        {"заметки", "примітки", "примечания"},
		Phone: {
			"рабочий телефон", "домашний телефон", "номер мобильного телефона", "телефон",
			"номер мобільного телефону", "мобильный телефон", "телефон раб.", "телефон дом.",
			"основной телефон", "другой телефон", "мобільний телефон",
		},
		Email: {
			"адрес электронной почты", "альтернативный адрес электронной почты", "адреса електронної пошти",
			"альтернативна адреса електронної пошти", "адрес эл. почты", "эл. почта", "электронная почта",
		},
	}),
	// Greek
	newVocabulary("windows-1253", map[Kind][]string{
		Given:       {"όνομα"},
		Family:      {"επώνυμο"},
		DisplayName: {"εμφανιζόμενο όνομα", "ονοματεπώνυμο"},
		Nickname:    {"ψευδώνυμο"},
		Company:     {"εταιρεία"},
		Note:        {"σημειώσεις"},
		Phone:       {"τηλέφωνο εργασίας", "τηλέφωνο οικίας", "αριθμός κινητού", "τηλέφωνο", "κινητό τηλέφωνο"},
		Email:       {"κύριο email", "δευτερεύον email"},
	}),
	// Turkish
	newVocabulary("windows-1254", map[Kind][]string{
		Given:       {"adı"},
		Family:      {"soyadı", "soyad"},
		DisplayName: {"görüntülenecek ad", "ad soyad", "adı soyadı"},
		Nickname:    {"takma adı"},
		Company:     {"kurum", "şirket"},
		Note:        {"notlar"},
		Phone:       {"iş telefonu", "ev telefonu", "cep telefonu"},
		Email:       {"birinci e-posta", "ikinci e-posta", "e-posta", "e-posta adresi"},
	}),
	// Japanese
	newVocabulary("shift_jis", map[Kind][]string{
		Given:       {"名"},
		Middle:      {"ミドル ネーム"},
		Family:      {"姓"},
		DisplayName: {"表示名", "氏名", "名前"},
		Nickname:    {"ニックネーム"},
		Company:     {"組織", "会社名"},
		Note:        {"メモ", "備考"},
		Phone: {
			"勤務先の電話番号", "自宅の電話番号", "携帯電話番号", "電話番号", "会社電話", "自動車電話", "会社代表電話", "自宅電話", "携帯電話", "その他の電話",
			"通常の電話", "無線電話",
		},
		Email: {"メールアドレス", "別のメールアドレス", "電子メール アドレス", "電子メール"},
	}),
	// Korean (the decoder covers all of CP949)
	newVocabulary("euc-kr", map[Kind][]string{
		Given:       {"이름"},
		Middle:      {"중간 이름"},
		Family:      {"성"},
		DisplayName: {"표시명", "성명", "표시 이름"},
		Nickname:    {"애칭"},
		Company:     {"회사명", "회사"},
		Note:        {"메모"},
		Phone: {
			"직장 전화", "자택 전화", "휴대폰", "전화 번호", "근무처 전화", "카폰", "회사 대표 전화", "집 전화 번호", "집 전화", "기타 전화", "기본 전화",
			"무선 전화",
		},
		Email: {"기본 메일", "추가 메일", "전자 메일 주소", "이메일"},
	}),
	// Simplified Chinese
	newVocabulary("gbk", map[Kind][]string{
		Given:       {"名字", "名"},
		Middle:      {"中间名"},
		Family:      {"姓氏", "姓"},
		DisplayName: {"显示名称", "姓名"},
		Nickname:    {"昵称"},
		Company:     {"公司", "单位"},
		Note:        {"注释", "附注", "备注"},
		Phone: {
			"工作电话", "家庭电话", "移动电话号码", "电话", "手机", "商务电话", "车载电话", "单位主要电话", "住宅电话", "移动电话", "其他电话", "主要电话",
			"无绳电话",
		},
		Email: {"主要电子邮件", "备用电子邮件", "电子邮件地址", "电子邮件", "邮箱"},
	}),
	// Traditional Chinese
	newVocabulary("big5", map[Kind][]string{
		Given:       {"名", "名字"},
		Middle:      {"中間名"},
		Family:      {"姓", "姓氏"},
		DisplayName: {"顯示名稱", "姓名"},
		Nickname:    {"暱稱"},
		Company:     {"公司"},
		Note:        {"附註", "記事"},
		Phone:       {"商務電話", "住家電話", "手機號碼", "電話", "汽車電話", "行動電話", "其他電話", "代表電話"},
		Email:       {"主要 email", "次要電子郵件地址", "電子郵件地址", "電子郵件"},
	}),
}
