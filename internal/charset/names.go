package charset

// passThrough is the alias target for charsets that need no decoding.
const passThrough = ""

// aliases maps normalized names to charsets in golang.org/x/text or in this package. It lists the
// names that x/text lacks or that mean something different in mail.
var aliases = map[string]string{
	"utf8": passThrough, "utf8mb4": passThrough, "cp65001": passThrough, "unicode11utf8": passThrough,
	"usascii": passThrough, "ascii": passThrough, "ansix341968": passThrough, "ansix341986": passThrough, "ansix34": passThrough,
	"iso646us": passThrough, "iso646irv": passThrough, "cp20127": passThrough, "cp367": passThrough, "us": passThrough,
	"unknown": passThrough, "unknown8bit": passThrough, "default": passThrough, "binary": passThrough, "none": passThrough,

	"unicode11utf7": "utf7", "unicode20utf7": "utf7", "cp65000": "utf7",
	"ucs2": "utf16", "unicode": "utf16", "iso10646ucs2": "utf16", "iso10646": "utf16", "cp1200": "utf-16le", "cp1201": "utf-16be",
	"utf16le": "utf-16le", "utf16be": "utf-16be", "ucs2le": "utf-16le", "ucs2be": "utf-16be",
	"ucs4": "utf32", "iso10646ucs4": "utf32", "cp12000": "utf32", "cp12001": "utf32", "ucs4le": "utf32", "ucs4be": "utf32",

	"cp819": "iso-8859-1", "cp28591": "iso-8859-1", "latin": "iso-8859-1", "ansi": "iso-8859-1", "msansi": "iso-8859-1",
	"cp912": "iso-8859-2", "cp28592": "iso-8859-2", "cp28593": "iso-8859-3", "cp28594": "iso-8859-4",
	"cp915": "iso-8859-5", "cp28595": "iso-8859-5", "cp1089": "iso-8859-6", "cp28596": "iso-8859-6",
	"cp813": "iso-8859-7", "cp28597": "iso-8859-7", "cp916": "iso-8859-8", "cp28598": "iso-8859-8", "cp38598": "iso-8859-8",
	"cp920": "iso-8859-9", "cp28599": "iso-8859-9", "cp28603": "iso-8859-13", "cp923": "iso-8859-15", "cp28605": "iso-8859-15",
	"tis620": "windows-874", "tis6200": "windows-874", "tis62025291": "windows-874", "tis62025330": "windows-874",
	"thai": "windows-874", "thai8": "windows-874", "cp874": "windows-874", "iso-8859-11": "windows-874",
	"cp858": "ibm00858", "cp20866": "koi8-r", "koi8r": "koi8-r", "cp21866": "koi8-u", "koi8u": "koi8-u", "koi8ru": "koi8-u",

	"shiftjis": "shift_jis", "sjis": "shift_jis", "mskanji": "shift_jis", "cp932": "shift_jis", "cp943": "shift_jis",
	"windows31j": "shift_jis", "sjiswin": "shift_jis", "sjisopen": "shift_jis", "macjapanese": "shift_jis",
	"shiftjis2004": "shift_jis", "sjis2004": "shift_jis", "shiftjisx0213": "shift_jis", "sjisx0213": "shift_jis",
	"eucjp": "euc-jp", "ujis": "euc-jp", "eucjpms": "euc-jp", "eucjpwin": "euc-jp", "eucjpopen": "euc-jp", "cp51932": "euc-jp",
	"cp20932": "euc-jp", "eucjis2004": "euc-jp", "eucjisx0213": "euc-jp", "extendedunixcodepackedformatforjapanese": "euc-jp",
	"jis": "iso2022", "cp50220": "iso2022", "cp50221": "iso2022", "cp50222": "iso2022", "cp50225": "iso2022", "cp50227": "iso2022",

	"euckr": "euc-kr", "uhc": "euc-kr", "cp949": "euc-kr", "cp970": "euc-kr", "cp51949": "euc-kr", "ksx1001": "euc-kr",
	"ksc56011987": "euc-kr", "ksc5601": "euc-kr", "ksc56011989": "euc-kr", "ksc56011992": "euc-kr", "mackorean": "euc-kr",

	"gb2312": "gbk", "gb231280": "gbk", "gb23121980": "gbk", "euccn": "gbk", "cngb": "gbk", "gb": "gbk", "cp936": "gbk", "cp1386": "gbk",
	"cp1383": "gbk", "cp51936": "gbk", "cp20936": "gbk", "macsimpchinese": "gbk", "cp54936": "gb18030", "gb180302000": "gb18030", "gb180302005": "gb18030",
	"hz": "hz-gb-2312", "hzgb": "hz-gb-2312", "hzgb2312": "hz-gb-2312", "cp52936": "hz-gb-2312",
	"cp950": "big5", "cp951": "big5", "big5hkscs": "big5", "big5hkscs2004": "big5", "hkscs": "big5", "big5tw": "big5", "bigfive": "big5",
	"big5eten": "big5", "cnbig5": "big5", "mactradchinese": "big5",

	"macroman": "macintosh", "cp10000": "macintosh", "applemacintosh": "macintosh",
	"maccyrillic": "x-mac-cyrillic", "macukrainian": "x-mac-cyrillic", "macuk": "x-mac-cyrillic", "cp10007": "x-mac-cyrillic", "cp10017": "x-mac-cyrillic",
	"cp10006": "macgreek", "cp10029": "macce", "maccentraleurroman": "macce", "maccentraleurope": "macce", "maclatin2": "macce",
	"cp10079": "maciceland", "macicelandic": "maciceland", "cp10081": "macturkish", "cp10082": "maccroatian", "cp10010": "macromania",
	"macromanian": "macromania", "cp10004": "macarabic",
	"cp866u": "cp1125", "ruscii": "cp1125", "cp154": "ptcp154", "pt154": "ptcp154", "cyrillicasian": "ptcp154", "rk1048": "kz1048", "strk10482002": "kz1048",
	"cp1051": "hproman8", "roman8": "hproman8", "r8": "hproman8", "ecmacyrillic": "isoir111", "koi8e": "isoir111",
	"tcvn5712": "tcvn", "tcvn57121": "tcvn", "dec": "decmcs",
}
