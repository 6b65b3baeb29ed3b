package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/directory"
)

// DirectoryDump is the operation behind Client.DumpDirectory. Its response is a sequence of JSON
// objects, so that neither side holds the whole directory in memory.
const DirectoryDump = "directory.dump"

// A dumpItem is one object in the response to DirectoryDump. The last has Done or Error set.
type dumpItem struct {
	Page  *directory.Dump `json:"page,omitempty"`
	Done  bool            `json:"done,omitempty"`
	Error *Error          `json:"error,omitempty"`
}

// HandleDump adds the DirectoryDump operation to mux.
func HandleDump(mux *http.ServeMux, dump func(context.Context, func(*directory.Dump) error) error) {
	mux.HandleFunc("POST /v1/"+DirectoryDump, func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		_ = control.SetReadDeadline(time.Time{}) // see Handle
		w.Header().Set("Content-Type", "application/json")
		enc := json.NewEncoder(w)
		err := dump(r.Context(), func(page *directory.Dump) error {
			if err := enc.Encode(dumpItem{Page: page}); err != nil {
				return err
			}
			return control.Flush()
		})
		last := dumpItem{Done: err == nil}
		if err != nil {
			last.Error = &Error{covey.KindOf(err), err.Error()}
		}
		_ = enc.Encode(last) // if the client has disconnected, there is nowhere to report the error
	})
}

// DumpDirectory calls fn for each page of the directory, as directory.Service.Dump does. The head
// includes the cluster secrets.
func (c *Client) DumpDirectory(ctx context.Context, fn func(*directory.Dump) error) error {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://covey/v1/"+DirectoryDump, nil)
	if err != nil {
		return fmt.Errorf("create %s request: %w", DirectoryDump, err)
	}
	resp, err := c.send(r)
	if err != nil {
		return c.explain(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return decode(resp, nil)
	}
	for dec := json.NewDecoder(resp.Body); ; {
		var item dumpItem
		switch err := dec.Decode(&item); {
		case err != nil: // not wrapped, so that io.EOF cannot be mistaken for the end of the dump
			return covey.Errorf(covey.Unavailable, "the node stopped sending the directory: %v", err)
		case item.Error != nil:
			return covey.Errorf(item.Error.Kind, "%s", item.Error.Message)
		case item.Done:
			return nil
		case item.Page == nil:
			return covey.Errorf(covey.Internal, "the node sent an empty directory page: it may be running a different version")
		}
		if err := fn(item.Page); err != nil {
			return err
		}
	}
}
