package httpsink

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"

	"github.com/weirstream/weir/connect/internal/httpclient"
	"github.com/weirstream/weir/connect/plugin"
)

var errTombstone = errors.New("the value is null; set behavior.on.null.values to ignore or delete")

// sink sends one request at a time, in record order.
type sink struct {
	*encoder
	client               *httpclient.Client
	log                  *slog.Logger
	onNull               string
	skipFailed           bool
	keepsFailed          bool // in a dead-letter topic
	urlOfRecord          bool // the URL has the key or a field
	maxRecords, maxBytes int

	buffer   []byte    // the bodies of messages
	messages []message // of the current request

	// After a BadRecord the worker passes the batch again without that record. These fields identify the records before
	// it, which were delivered and must not be sent twice.
	delivered   int
	first, last plugin.Origin
}

func open(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	c := t.Config
	s := &sink{
		log: t.Log, onNull: httpclient.Enum(c, "behavior.on.null.values"),
		skipFailed:  httpclient.Enum(c, "behavior.on.error") != "fail" && httpclient.Enum(c, "errors.tolerance") != "all",
		keepsFailed: httpclient.Enum(c, "errors.tolerance") == "all" && c.Has("errors.deadletterqueue.topic.name"),
		maxRecords:  int(c.Int("batch.max.size")), maxBytes: int(c.Int("batch.max.bytes")),
	}
	if s.skipFailed && c.Has("reporter.error.topic.name") {
		return nil, errors.New("reporter.error.topic.name is not written, so behavior.on.error would lose failed records; " +
			"set errors.tolerance=all and errors.deadletterqueue.topic.name")
	}
	server, path, err := splitURL(c.String("http.api.url"))
	if err != nil {
		return nil, err
	}
	s.urlOfRecord = slices.ContainsFunc(path.names, func(name string) bool { return name != "topic" })
	if s.onNull == "delete" && !slices.Contains(path.names, "key") {
		return nil, errors.New("behavior.on.null.values=delete needs ${key} in http.api.url, or a tombstone would delete the whole collection")
	}
	if s.encoder, err = newEncoder(t, path); err != nil {
		return nil, err
	}
	if s.client, err = newClient(ctx, t, server); err != nil {
		return nil, err
	}
	return s, nil
}

// TargetOf implements sinkstate.Overwriter.
func (s *sink) TargetOf(topic string) (target string, overwrites bool) { return topic, s.urlOfRecord }

// Write implements [plugin.Sink]. It stops at the first failed record, because the error policy may end the task there.
func (s *sink) Write(ctx context.Context, records []*plugin.Record) (err error) {
	next := s.delivered
	if next == 0 || next > len(records) || records[0].Origin != s.first || records[next-1].Origin != s.last {
		next = 0
	}
	s.delivered = 0
	for next < len(records) && err == nil {
		var to route
		if to, next, err = s.collect(records, next); len(s.messages) > 0 {
			err = s.send(ctx, to, s.messages)
		}
	}
	if s.delivered > 0 {
		s.first, s.last = records[0].Origin, records[s.delivered-1].Origin
	}
	return err
}

// collect fills s.messages for one request, and returns the index of the first record that it did not consume. It
// fails a record only if no earlier one is waiting to be sent.
func (s *sink) collect(records []*plugin.Record, from int) (common route, next int, _ error) {
	s.messages, s.buffer = s.messages[:0], s.buffer[:0]
	for next = from; next < len(records) && len(s.messages) < s.maxRecords && common.method != http.MethodDelete; next++ {
		r := records[next]
		if s.skipTombstone(r) {
			continue
		}
		to, body, err := s.encode(r)
		size := len(s.prefix) + len(s.buffer) + len(s.messages)*len(s.separator) + len(s.suffix)
		if len(s.messages) > 0 && (err != nil || to != common || size > s.maxBytes) {
			break
		}
		m := message{index: next, origin: &r.Origin, body: body}
		if err != nil {
			return common, next + 1, s.reject(m, err)
		}
		common, s.messages = to, append(s.messages, m)
	}
	return common, next, nil //nolint:nilerr // a failed record that ends this batch begins the next, and fails there
}

func (s *sink) skipTombstone(r *plugin.Record) bool {
	if !r.Value.IsNull() {
		return false
	}
	if s.onNull == "log" {
		s.log.Info("skipped a tombstone", recordAttr(&r.Origin))
	}
	return s.onNull == "ignore" || s.onNull == "log"
}

func (s *sink) encode(r *plugin.Record) (to route, body []byte, err error) {
	if r.Value.IsNull() && s.onNull == "fail" {
		return to, nil, errTombstone
	}
	if to, err = s.route(r); err != nil {
		return to, nil, err
	}
	out, err := s.appendBody(s.buffer, r)
	if err != nil {
		return to, nil, err
	}
	body, s.buffer = out[len(s.buffer):], out
	return to, body, nil
}

// send delivers messages. It halves a batch that the server rejects, until the rejection concerns a single record.
func (s *sink) send(ctx context.Context, to route, messages []message) error {
	if header, fits := s.header(to, messages); fits {
		req := httpclient.Request{Method: to.method, Path: to.path, Header: header, HasKey: s.keyHeader != "" || s.keyField != ""}
		if to.method != http.MethodDelete {
			req.Body = s.join(messages)
		}
		_, err := s.client.Do(ctx, req)
		switch notFound := s.urlOfRecord && httpclient.IsNotFound(err); {
		case notFound && to.method == http.MethodDelete: // as when a tombstone is redelivered
			return nil
		case notFound && !s.keepsFailed: // a wrong URL looks the same, and skipping would then lose every record
			return fmt.Errorf("%w; if the API lacks only this record's resource, set errors.tolerance=all and errors.deadletterqueue.topic.name", err)
		case !notFound && httpclient.FaultOf(err) != httpclient.RecordFault:
			return err
		case len(messages) == 1:
			return s.reject(messages[0], err)
		}
	}
	half := len(messages) / 2
	if err := s.send(ctx, to, messages[:half]); err != nil {
		return err
	}
	return s.send(ctx, to, messages[half:])
}

func (s *sink) reject(m message, err error) error {
	if s.skipFailed {
		s.log.Warn("skipped a failed record because of behavior.on.error", recordAttr(m.origin), slog.Any("error", err))
		return nil
	}
	s.delivered = m.index
	return plugin.BadRecord(m.index, err)
}

func recordAttr(o *plugin.Origin) slog.Attr {
	return slog.GroupAttrs("record", slog.String("topic", o.Topic), slog.Int("partition", int(o.Partition)), slog.Int64("offset", o.Offset))
}

// Close implements [plugin.Sink].
func (s *sink) Close() error {
	s.client.Close()
	return nil
}

// TruncationAdvice implements sinkstate.Deduplicator.
func (*sink) TruncationAdvice() string {
	return "undo those records in the API if it must not keep them"
}
