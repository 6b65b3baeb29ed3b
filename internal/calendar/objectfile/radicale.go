package objectfile

import (
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/covey-mail/covey/internal/calendar/collection"
)

// radicaleProps is the JSON file that makes a directory a collection. Every other file is one object.
const radicaleProps = ".Radicale.props"

// maxDescriptionSize limits a JSON file with properties. An escaped byte takes six.
const maxDescriptionSize = 8 * collection.MaxPropertiesSize

// readRadicale describes the directory of a properties file. The kind is 0 if it only holds collections.
func readRadicale(f file) (description, error) {
	data, err := f.read(maxDescriptionSize)
	if err != nil {
		return description{}, err
	}
	var props map[string]string
	if err := json.Unmarshal(data, &props); err != nil {
		return description{}, err
	}
	d := description{Name: path.Base(path.Dir(f.path))}
	d.Title = props["D:displayname"]
	switch tag := props["tag"]; tag {
	case "VCALENDAR":
		d.kind = collection.Calendar
		d.Description = props["C:calendar-description"]
		d.Color = props["ICAL:calendar-color"]
		d.TimeZone = props["C:calendar-timezone"]
		d.Components = strings.Fields(strings.ReplaceAll(props["C:supported-calendar-component-set"], ",", " "))
	case "VADDRESSBOOK":
		d.kind = collection.AddressBook
		d.Description = props["CR:addressbook-description"]
		d.Color = props["{http://inf-it.com/ns/ab/}addressbook-color"]
	case "":
	default:
		return d, fmt.Errorf("unsupported type of collection %q", tag)
	}
	return d, nil
}

// RadicaleUsers returns the users' directories in Radicale's filesystem_folder, or in its collection-root.
func RadicaleUsers(root string) (dirs []string, err error) {
	for _, level := range []string{"collections", "collection-root"} {
		if _, err := os.Stat(filepath.Join(root, level)); err == nil {
			root = filepath.Join(root, level)
		}
	}
	entries, err := os.ReadDir(root)
	for _, e := range entries {
		if !e.Type().IsRegular() && !strings.HasPrefix(e.Name(), ".") {
			dirs = append(dirs, filepath.Join(root, e.Name()))
		}
	}
	if err == nil && len(dirs) == 0 {
		err = fmt.Errorf("%s has no directories of Radicale users", root)
	}
	return dirs, err
}
