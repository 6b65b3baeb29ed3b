package csvlayout

const (
	thunderbirdWidth = 37
	thunderbirdEmail = 4
	outlookWidth     = 92
	outlookISDN      = 39 // a column whose name is not translated
)

// These columns keep their positions when the header is translated. Outlook sorts the later ones,
// including addresses and notes, by their translated names.
var (
	thunderbirdColumns = []Kind{
		Given, Family, DisplayName, Nickname, Email, Email, Unsupported, Phone, Phone,
		11: Phone, 26: Company, 36: Note,
	}
	outlookColumns = []Kind{
		1: Given, 2: Middle, 3: Family, 5: Company,
		31: Phone, 32: Phone, 34: Phone, 35: Phone, 37: Phone, 38: Phone, 40: Phone, 42: Phone, 44: Phone,
	}
)

// exporterColumns returns the fixed columns of the program that wrote the file, or nil.
func (l *Layout) exporterColumns(rows [][]string) []Kind {
	width := len(l.kinds)
	likeThunderbird := width == thunderbirdWidth || width == thunderbirdWidth+1 // rows may end with a delimiter
	switch {
	case likeThunderbird && mostly(rows, thunderbirdEmail, IsAddress):
		return thunderbirdColumns
	case l.Header == nil && width == outlookWidth:
		return outlookColumns
	case len(l.Header) >= len(outlookColumns) && l.Header[outlookISDN] == "ISDN":
		return outlookColumns
	}
	return nil
}

// applyPositions marks the given columns, unless the header contradicts any of them.
func (l *Layout) applyPositions(columns []Kind) {
	for i, kind := range columns {
		if kind != Unknown && l.kinds[i] != Unknown && l.kinds[i] != kind {
			return
		}
	}
	for i, kind := range columns {
		if kind != Unknown {
			l.kinds[i] = kind
		}
	}
}
