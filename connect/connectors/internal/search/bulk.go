package search

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/weirstream/weir/connect/internal/httpclient"
	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/schema/connectjson"
)

// bulkPath asks for the status of each item, because the server omits an item that the filter leaves empty.
const bulkPath = "/_bulk?filter_path=errors,items.*.status,items.*.error"

const ndjson = "application/x-ndjson"

// result is the outcome of an action. The deletion of a missing document has status 404, but no error.
type result struct {
	Status int
	Error  *httpclient.CauseError
}

// send writes actions, and retries those that the server is too busy for. It returns only the system's errors.
func (s *sink) send(ctx context.Context, actions []action) error {
	for failures := 0; len(actions) > 0; {
		results, err := s.post(ctx, s.bulkRequest(actions), len(actions))
		if err != nil {
			return s.bisect(ctx, actions, err)
		}
		again, err := s.settle(ctx, actions, results)
		if len(again) < len(actions) { // the server makes progress
			failures = 0
		}
		if err != nil { // otherwise actions have got new versions
			if failures++; len(again) == 0 || failures > s.maxRetries || !s.backoff.Wait(ctx, env.RealClock(), failures) {
				return err
			}
		}
		actions = again
	}
	return nil
}

// bisect handles the failure of a whole request. One record can cause that by its size, or by an update that the
// server cannot parse.
func (s *sink) bisect(ctx context.Context, actions []action, err error) error {
	cause, status := causeOf(err), httpclient.Status(err)
	// For a whole request, an illegal argument is one of the request itself.
	if cause.Fault(status) != httpclient.RecordFault || cause.Type == "illegal_argument_exception" {
		return err
	}
	if len(actions) == 1 {
		s.reject(&actions[0], err, s.skipMalformed && status != http.StatusRequestEntityTooLarge)
		return nil
	}
	half := len(actions) / 2
	if err := s.send(ctx, actions[:half]); err != nil {
		return err
	}
	return s.send(ctx, actions[half:])
}

// settle handles the results of a request. It returns the actions to retry with the reason, or only an error that is
// not transient. The later actions for a retried document are repeated too, since without versions only their order
// decides.
func (s *sink) settle(ctx context.Context, actions []action, results []result) (again []action, reason error) {
	retried := map[[2]string]bool{}
	for i, r := range results {
		a := &actions[i]
		document, conflict := [2]string{a.target.name, a.id}, r.Status == http.StatusConflict
		switch {
		case retried[document]:
			again = append(again, *a)
		case conflict && a.target.timeSeries:
			s.raise(a.target, sameDimensions, "", "Time series "+a.target.name+" has skipped records because it has documents with the same "+
				"dimensions and @timestamp.")
		case r.Error == nil, conflict && s.dataStream: // in a data stream, this very record is already there
		case conflict && a.version != noVersion:
			if resend, err := s.resolveConflict(ctx, a, r.Error); err != nil {
				return nil, err
			} else if resend { // the later actions for the document have had the same conflict, or outrank this one
				again = append(again, *a)
			}
		case r.Error.Fault(r.Status) == httpclient.RecordFault:
			s.reject(a, r.Error, s.skipMalformed)
		default:
			reason = fmt.Errorf("index %s: %w; %s", a.target.name, r.Error, advice(r.Error))
			if r.Error.Fault(r.Status) == httpclient.SystemFault {
				return nil, reason
			}
			again, retried[document] = append(again, *a), true
		}
	}
	return again, reason
}

// post sends one request with a number of items. It returns no results if all have succeeded.
func (s *sink) post(ctx context.Context, req httpclient.Request, items int) ([]result, error) {
	body, err := s.cluster.Do(ctx, req)
	if err != nil || bytes.HasPrefix(body, []byte(`{"errors":false,`)) {
		return nil, err
	}
	var response struct{ Items []map[string]result } // by the name of the operation
	err = json.Unmarshal(body, &response)
	results := make([]result, 0, items)
	for _, item := range response.Items {
		for _, r := range item {
			results = append(results, r)
		}
	}
	if err != nil || len(results) != items {
		return nil, errUnexpectedResponse
	}
	return results, nil
}

func (s *settings) bulkRequest(actions []action) httpclient.Request {
	const overhead = 100 // bytes of an action besides its names and its document
	size := 0
	for i := range actions {
		size += overhead + len(actions[i].target.name) + len(actions[i].id) + len(actions[i].document)
	}
	req := httpclient.Request{
		Method: http.MethodPost, Path: bulkPath, Header: http.Header{"Content-Type": {ndjson}}, Body: make([]byte, 0, size),
	}
	for i := range actions {
		req.Body = s.appendAction(req.Body, &actions[i])
	}
	if s.requireAlias { // otherwise the server would create an index in place of a removed alias
		req.Path += "&require_alias=true"
	}
	if s.config.Flag("connection.compression") {
		var compressed bytes.Buffer
		w, _ := gzip.NewWriterLevel(&compressed, gzip.BestSpeed) // the level is valid, and a buffer does not fail
		_, _ = w.Write(req.Body)
		_ = w.Close()
		req.Body = compressed.Bytes()
		req.Header.Set("Content-Encoding", "gzip")
	}
	return req
}

func (s *settings) appendAction(out []byte, a *action) []byte {
	operation, before, after := `{"index":`, "", "\n"
	switch {
	case a.document == nil:
		operation, after = `{"delete":`, ""
	case s.dataStream:
		operation = `{"create":`
	case s.upsert:
		operation, before, after = `{"update":`, `{"doc_as_upsert":true,"doc":`, "}\n"
	}
	out = append(out, operation...)
	out = connectjson.AppendString(append(out, `{"_index":`...), a.target.name)
	if !a.target.timeSeries {
		out = connectjson.AppendString(append(out, `,"_id":`...), a.id)
	}
	if a.version != noVersion { // an equal version is accepted: an edit or new transforms may have changed the record
		out = strconv.AppendInt(append(out, `,"version_type":"external_gte","version":`...), a.version, 10)
	}
	out = append(append(out, "}}\n"...), before...)
	return append(append(out, a.document...), after...)
}
