package importer

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/covey-mail/covey/internal/listfile"
)

// A Job is one account to import.
type Job struct {
	Line     int // in the list; 0 for the command line
	Address  string
	From     string // a path, or the login name on the old server
	Password string
	Err      error // the line is invalid
}

// Names of the columns that can follow the address.
const (
	pathColumnNames  = `path, maildir, mbox, directory, folder, file, location, source, pfad, verzeichnis, chemin, ruta`
	loginColumnNames = `login, login name, user, username, imap user, imap login, old login, old user, source user, source login,
		benutzer, benutzername, anmeldename, identifiant, utilisateur, usuario, gebruikersnaam`
)

// A Layout describes the values on each line of a list.
type Layout struct {
	columns []string // for each value after the address, the names of its column
	open    bool     // between spaces, the last value is the rest of the line
	job     func(values []string) Job
}

// PathList is "ADDRESS PATH".
func PathList() Layout { return Layout{[]string{pathColumnNames}, true, pathJob} }

// LoginList is "ADDRESS [LOGIN]".
func LoginList() Layout { return Layout{[]string{loginColumnNames}, false, loginJob} }

// PasswordList is "ADDRESS LOGIN PASSWORD".
func PasswordList() Layout {
	return Layout{[]string{loginColumnNames, listfile.PasswordNames}, true, passwordJob}
}

// Parse returns a job for each row, and the names of the columns that it does not read.
func (l Layout) Parse(list listfile.List) (jobs []Job, ignored []string) {
	order := l.order(list)
	for _, row := range list.Rows {
		var job Job
		values, err := l.values(row, order, len(list.Header))
		switch {
		case err != nil:
			job.Err = err
		case !strings.Contains(values[0], "@"): // the text is not quoted, because it could be a password
			job.Err = errors.New("the line does not start with an address")
		default:
			values[0] = listfile.Address(values[0])
			job = l.job(values)
		}
		job.Line = row.Line
		jobs = append(jobs, job)
	}
	if order != nil {
		ignored = list.OtherColumns(order...)
	}
	return jobs, ignored
}

// order returns the column of each value according to the header row, or nil if the values are in
// the usual order. Only the login name may be missing, in which case its index is -1.
func (l Layout) order(list listfile.List) []int {
	if len(list.Header) < 2 || len(list.Rows) == 0 {
		return nil
	}
	address := -1
	for i, name := range list.Header { // "user" is the address only if no other column is
		isAddress := listfile.Named(name, listfile.AddressNames+","+listfile.PrimaryAddressNames+","+listfile.PrincipalNames)
		if isAddress && (address < 0 || listfile.Named(list.Header[address], loginColumnNames) && !listfile.Named(name, loginColumnNames)) {
			address = i
		}
	}
	order := []int{address}
	for _, names := range l.columns {
		i := list.Column(names)
		if i == address {
			i = -1
		}
		if i < 0 && (names != loginColumnNames || len(list.Header) == len(l.columns)+1) {
			return nil
		}
		order = append(order, i)
	}
	named := slices.DeleteFunc(slices.Clone(list.Header), func(name string) bool { return name == "" })
	if list.Header[0] != "" && len(named) == len(order) && slices.IsSorted(order) && list.Rows[0].Sep == '\t' {
		return nil // the header may be aligned with a different number of tabs
	}
	return order
}

// values returns the address and the values of l.columns, of which the missing ones are empty. Any
// surplus values follow.
func (l Layout) values(row listfile.Row, order []int, width int) (values []string, err error) {
	n := 1 + len(l.columns)
	if row.Sep == '\t' && order == nil {
		// Tabs may also align columns, and may be mixed with spaces.
		filled := slices.DeleteFunc(slices.Clone(row.Cells), func(cell string) bool { return cell == "" })
		if len(filled) >= n {
			row.Cells = filled
		} else if len(listfile.Words(row.Text, n)) == n {
			row.Sep = 0
		}
	}
	switch {
	case row.Sep == 0 && order != nil:
		row.Cells = listfile.Words(row.Text, width)
	case row.Sep == 0 && l.open:
		row.Cells = listfile.Words(row.Text, n)
	case row.Sep == 0:
		row.Cells = listfile.Words(row.Text, n+1)
	case row.Err != nil:
		return nil, row.Err
	}
	for i := range max(n, len(row.Cells)) {
		if order == nil {
			values = append(values, row.Cell(i))
		} else if i < n {
			values = append(values, row.Cell(order[i]))
		}
	}
	return values, nil
}

const surplusAdvice = "put a value that contains the separator in quotes, or add a header row that names the columns"

func pathJob(values []string) Job {
	job := Job{Address: values[0], From: strings.TrimSpace(values[1])}
	if len(values) > 2 {
		job.Err = errors.New("expected only an address and a path; " + surplusAdvice)
	} else if job.From == "" {
		job.Err = errors.New("expected an address, a space and a path")
	}
	if converted := listfile.AssumeWindows1252(job.From); converted != job.From {
		if _, err := os.Stat(job.From); err != nil { // a file name need not be UTF-8
			job.From = converted
		}
	}
	return job
}

func loginJob(values []string) Job {
	if len(values) > 2 {
		return Job{Address: values[0], Err: errors.New("expected an address and at most a login name, because all accounts use the same password")}
	}
	return Job{Address: values[0], From: listfile.Trim(values[1])}
}

func passwordJob(values []string) Job {
	switch {
	case values[2] == "": // the first value is not reported, because it could be "ADDRESS:PASSWORD"
		return Job{Err: errors.New("expected an address, a login name and a password, or use --master")}
	case len(values) > 3:
		return Job{Address: values[0], Err: errors.New("expected only an address, a login name and a password; " + surplusAdvice)}
	}
	return Job{Address: values[0], From: listfile.Trim(values[1]), Password: values[2]}
}
