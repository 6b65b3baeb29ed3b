package admin

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/transfer"
)

// transferPath is followed by the shard number. Unlike other operations, its request and successful
// response are binary, as defined by package transfer.
const transferPath = "/v1/transfer/"

// HandleTransfer adds the operation that Client.Transfer calls to mux.
func HandleTransfer(mux *http.ServeMux, call transfer.CallFunc) {
	mux.HandleFunc("POST "+transferPath+"{shard}", func(w http.ResponseWriter, r *http.Request) {
		shard, err := strconv.ParseUint(r.PathValue("shard"), 10, 32)
		if err != nil || r.ContentLength < 0 || r.ContentLength > transfer.MaxRequest {
			reply(w, http.StatusBadRequest, Error{covey.Invalid, "invalid shard or length in a transfer request"})
			return
		}
		request := make([]byte, r.ContentLength)
		if _, err := io.ReadFull(r.Body, request); err != nil {
			reply(w, http.StatusBadRequest, Error{covey.Invalid, "read transfer request: " + err.Error()})
			return
		}
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{}) // as in Handle
		response, err := call(r.Context(), covey.ShardID(shard), request)
		if err != nil {
			reply(w, http.StatusUnprocessableEntity, Error{covey.KindOf(err), err.Error()})
			return
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(response)))
		_, _ = w.Write(response) // if the client has disconnected, there is nowhere to report the error
	})
}

// Transfer is a transfer.CallFunc. If the node behind the socket stops, the error is permanent, so
// that a long operation ends immediately and says why.
func (c *Client) Transfer(ctx context.Context, shard covey.ShardID, request []byte) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, fmt.Sprintf("http://covey%s%d", transferPath, shard), bytes.NewReader(request))
	if err != nil {
		return nil, fmt.Errorf("create transfer request: %w", err)
	}
	resp, err := c.send(r)
	if err != nil {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		return nil, covey.Errorf(covey.Internal, "%v", c.explain(err))
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, decode(resp, nil)
	}
	if resp.ContentLength < 0 || resp.ContentLength > maxResponse {
		return nil, covey.Errorf(covey.Internal, "the node's response has an invalid length")
	}
	response := make([]byte, resp.ContentLength)
	if _, err := io.ReadFull(resp.Body, response); err != nil {
		return nil, fmt.Errorf("read the node's response: %w", err)
	}
	return response, nil
}
