package listfile

import "regexp"

var formulaGuard = regexp.MustCompile(`((?:^|;)["\s]*)'([-=+@＝＋－＠])`)

// StripFormulaGuards removes the apostrophes that userfile.SpreadsheetText inserts into a cell.
func StripFormulaGuards(cell string) string { return formulaGuard.ReplaceAllString(cell, "$1$2") }
