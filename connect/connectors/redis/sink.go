package redis

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	redigo "github.com/gomodule/redigo/redis"

	"github.com/weirstream/weir/connect/internal/conditions"
	"github.com/weirstream/weir/connect/plugin"
)

// maxBatchBytes bounds the memory of one script, and the time for which it blocks the server.
const maxBatchBytes = 16 << 20

// errBatchTooLarge makes the worker bisect a batch. It is never returned for a single record, so no record fails.
var errBatchTooLarge = plugin.BadRecord(-1, errors.New("the batch is too large for one script"))

type sink struct {
	*offsets
	mapping *mapping
	batch   batch

	replicas, replicaTimeoutMillis int64
}

func openSink(ctx context.Context, t plugin.Task) (plugin.Sink, error) {
	m, err := newMapping(t.Config)
	if err != nil {
		return nil, err
	}
	cl, err := connect(ctx, t.Config)
	if err != nil {
		return nil, err
	}
	note := keyspaceNote(t.Config)
	conditions.Set{Conditions: t.Conditions}.Update(note != "", plugin.TaskCondition{Code: oddKeyspace, Text: note})
	return &sink{
		offsets: newOffsets(cl, t), mapping: m,
		replicas: t.Config.Int("redis.wait.replicas"), replicaTimeoutMillis: t.Config.Int("redis.wait.timeout"),
	}, nil
}

// Write implements plugin.Sink.
func (s *sink) Write(ctx context.Context, records []*plugin.Record) error {
	return s.WriteKept(ctx, records, nil)
}

// WriteKept implements plugin.Keeper.
func (s *sink) WriteKept(ctx context.Context, records []*plugin.Record, spans []plugin.Span) error {
	if err := s.encode(records, spans); err != nil {
		return err
	}
	if err := s.register(ctx, spans); err != nil {
		return err
	}
	commands := []command{s.batch.eval()}
	if s.replicas > 0 { // WAIT applies to the writes of its own connection
		commands = append(commands, newCommand("WAIT", s.replicas, s.replicaTimeoutMillis))
	}
	responses, err := s.cl.pipeline(ctx, commands...)
	if err != nil {
		return s.cl.explain(err)
	}
	response, err := redigo.Strings(responses[0], nil)
	if err != nil {
		response = nil // responseError reports it as unexpected
	}
	if err := s.responseError(response, records); err != nil || s.replicas == 0 {
		return err
	}
	if n, _ := redigo.Int64(responses[1], nil); n < s.replicas {
		return fmt.Errorf("%d of %d replicas acknowledged the batch; repair them, raise redis.wait.timeout, or lower redis.wait.replicas",
			n, s.replicas)
	}
	return nil
}

func (s *sink) encode(records []*plugin.Record, spans []plugin.Span) error {
	s.batch.begin(s.key, s.mapping.dataType, spans, s.NextAnchor)
	var bad []error
	for i, r := range records {
		if i > 0 && s.batch.size() > maxBatchBytes {
			return errBatchTooLarge
		}
		if err := s.mapping.add(&s.batch, r); err != nil {
			bad = append(bad, plugin.BadRecord(i, err))
		}
	}
	return errors.Join(bad...)
}

// responseError interprets the response of write.lua.
func (s *sink) responseError(response []string, records []*plugin.Record) error {
	switch n := len(response); {
	case n == 1 && response[0] == "ok":
		return nil
	case n == 4 && response[0] == "moved":
		return fmt.Errorf("%s in %s is %s instead of %s, so the task restarts: Redis has lost data or a response, or %w",
			response[1], s.key, response[2], response[3], plugin.ErrMoved)
	case n == 2 && response[0] == "partial":
		return fmt.Errorf("a batch was written only in part: %s; repair the stream, and run HDEL %q %s to write that whole batch again",
			response[1], s.key, partialField)
	case n >= 3 && response[0] == "wrongtype":
		return s.wrongTypeError(response[1:], records)
	}
	return errors.New("unexpected response to the script; connect to Redis without a proxy")
}

// wrongTypeError takes pairs of a record's index and the type of its key.
func (s *sink) wrongTypeError(pairs []string, records []*plugin.Record) error {
	var bad []error
	for ; len(pairs) >= 2; pairs = pairs[2:] {
		i, _ := strconv.Atoi(pairs[0])
		err := fmt.Errorf("WRONGTYPE: the key holds a %s, not a %s; delete it, or set another redis.keyspace", pairs[1], s.mapping.dataType)
		if s.mapping.isCollection() { // no record of the topic could be written
			return fmt.Errorf("%s: %w", s.mapping.keyspaceOf(records[i].Topic), err)
		}
		bad = append(bad, plugin.BadRecord(i, err))
	}
	return errors.Join(bad...)
}

// Close implements plugin.Sink.
func (s *sink) Close() error { return s.cl.close() }
