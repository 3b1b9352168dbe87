package owner

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/delay/internal/timeline"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/redelivery/delayformat"
)

// Command is the JSON value of a record in the command topic.
type Command struct {
	Op        delayformat.Op `json:"op"`
	ID        string         `json:"id,omitempty"`
	Raw       []byte         `json:"raw,omitempty"` // the id if it is not valid UTF-8, which JSON would alter
	Due       int64          `json:"due,omitempty"` // for a move
	RequestID string         `json:"ask,omitempty"` // the record key for the responses; empty if none is wanted

	Filter *Filter   `json:"filter,omitempty"` // for a list
	Ack    *RoundAck `json:"met,omitempty"`    // for the response to a round
	Stable bool      `json:"stable,omitempty"` // for a round: do not wait for open transactions in the tiers

	Claims []byte `json:"claims,omitempty"` // see timeline.AppendClaims
	From   int32  `json:"from,omitempty"`   // the partition of the claims

	// These keep a REST request from changing a record that was written after its response. Earlier versions set neither.
	Partitions int32 `json:"partitions,omitempty"` // the partition count at the time; a partition added later ignores the command
	Before     int64 `json:"before,omitempty"`     // an owner that applies it after this time skips the records written since

	// Checked, if not nil, holds the routes for which the caller's ACLs were checked. A record with another route has taken
	// the id since, and is not changed.
	Checked []Route `json:"checked,omitzero"`

	By *Source `json:"by,omitempty"` // nil unless the command was written to a tier
}

// Source is the tier record that carried a command.
type Source struct {
	Log       uint32 `json:"log"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Written   int64  `json:"written"`
}

// Response is one partition's JSON response to a command.
type Response struct {
	Partition int32           `json:"partition"`
	Result    timeline.Result `json:"result,omitempty"`
	Messages  []Message       `json:"messages,omitempty"`
	Last      *timeline.Key   `json:"last,omitempty"` // the last key that a list scanned, or nil if it reached the end
	Status    *Status         `json:"status,omitempty"`
	Warnings  []string        `json:"warnings,omitempty"`
}

// commandBatch is one fetch of commands, and the tier offsets that must be read before they run.
type commandBatch struct {
	commands  []Command
	next      int64
	needsEnds bool             // the commands must wait for the records written to the tiers before them
	stable    bool             // they need not wait for open transactions
	ends      map[uint32]int64 // end offsets of the tiers, if needsEnds is set; nil until they are known
}

// noTime is the due time of a record with invalid headers. Such a record never waits, and its headers are parsed again
// when it is sent.
const noTime = -1

// parseRecord parses a tier record. The result depends only on the record and not on the tier's current target, so that
// a rebuilt index is identical to the original.
func parseRecord(l Log, r *kgo.Record) (timeline.Entry, delayformat.Op, delayformat.Request) {
	e := timeline.Entry{Key: timeline.Key{Due: noTime, Log: l.Number, Offset: r.Offset}, Written: r.Timestamp.UnixMilli()}
	tier := l.Tier
	tier.Target = "any"
	headers := headersOf(r)
	req, err := headers.Read(tier, e.Written)
	if err == nil {
		err = headers.CheckUnits(req)
		switch {
		case err == nil:
			e.Due, e.ID = req.Due, timeline.NewID(req.ID)
		case req.Op == delayformat.Schedule: // keep the key under which a version without this check may have ingested it
			e.Due, e.Invalid = req.Due, true
		}
	}
	if err != nil || req.Op == delayformat.Schedule {
		e.Data = pack(make([]byte, 0, 16+len(r.Key)+len(r.Value)+64*len(r.Headers)), r)
		return e, delayformat.Schedule, req
	}
	return e, req.Op, req
}

func headersOf(r *kgo.Record) *delayformat.Headers {
	h := &delayformat.Headers{}
	for i := range r.Headers {
		h.Add(r.Headers[i].Key, r.Headers[i].Value)
	}
	return h
}

// handleFetches ingests fetched records, forwards the commands among them, and runs the commands that are ready.
func (o *Owner) handleFetches(ctx context.Context, fetches kgo.Fetches) error {
	if err := kafka.CheckPoll(fetches, context.Canceled); err != nil {
		return err
	}
	var batch []timeline.Entry
	var relays []*kgo.Record
	var failed error
	next := map[uint32]timeline.Log{}
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		if len(p.Records) == 0 || failed != nil {
			return
		}
		number, after := o.numbers[p.Topic], p.Records[len(p.Records)-1].Offset+1
		if p.Topic == delayformat.CommandTopic {
			o.enqueueCommands(ctx, p.Records, after)
			return
		}
		o.startup.extend(number, o.tl.Next(number), o.Clock.Now())
		l := Log{o.tiers[number], number}
		next[number] = timeline.Log{Topic: p.Topic, Next: after}
		for _, r := range p.Records {
			if r.Attrs.IsControl() {
				continue
			}
			o.checkHeaders(r)
			e, op, req := parseRecord(l, r)
			if op == delayformat.Schedule {
				batch = append(batch, e)
				continue
			}
			relay, err := Command{Op: op, ID: req.ID, Due: req.Due, By: &Source{number, o.Partition, r.Offset, e.Written}}.Record()
			failed = errors.Join(failed, err)
			relays = append(relays, relay)
		}
	})
	if failed != nil {
		return failed
	}
	if len(next) > 0 {
		s, err := o.tl.Ingest(o.now(), batch, next)
		if err != nil {
			return err
		}
		o.Counts.Ingested.Add(int64(len(batch)))
		if err := o.commit(ctx, s, relays); err != nil {
			return err
		}
	}
	return o.runCommands(ctx)
}

// Record returns the record of a command.
func (c Command) Record() (*kgo.Record, error) {
	r := &kgo.Record{Topic: delayformat.CommandTopic, Partition: -1, Key: []byte(c.ID)}
	if !utf8.ValidString(c.ID) {
		c.ID, c.Raw = "", r.Key
	}
	var err error
	r.Value, err = json.Marshal(c)
	return r, err
}

// enqueueCommands queues fetched commands. They apply to records written before them, so those must be read first.
func (o *Owner) enqueueCommands(ctx context.Context, records []*kgo.Record, next int64) {
	batch := commandBatch{next: next, stable: true}
	for _, r := range records {
		var c Command
		if r.Attrs.IsControl() || json.Unmarshal(r.Value, &c) != nil || !isCommand(c.Op) { // an invalid command needs no response
			continue
		}
		if c.Raw != nil {
			c.ID = string(c.Raw)
		}
		batch.commands = append(batch.commands, c)
		if c.Op != opRoundAck && c.Op != timeline.Resolve {
			batch.needsEnds, batch.stable = true, batch.stable && c.Stable
		}
	}
	o.findEnds(ctx, &batch)
	if o.queue = append(o.queue, batch); len(o.queue) == maxQueuedBatches {
		o.cl.PauseFetchTopics(delayformat.CommandTopic)
	}
}

const (
	// maxQueuedBatches bounds the command batches in memory. While this owner reads a backlog, the others may publish
	// millions of claims.
	maxQueuedBatches = 16
	// endsTimeout bounds the request for the tiers' end offsets, and endsBackoff is the delay after a failure.
	endsTimeout, endsBackoff = 3 * time.Second, 2 * time.Second
)

// findEnds looks up the offsets that must be read before a command batch, and reports whether they are known. A failure
// does not stop the owner: while one tier is offline, the records of the others are still sent.
func (o *Owner) findEnds(ctx context.Context, commands *commandBatch) bool {
	if !commands.needsEnds || commands.ends != nil {
		return true
	}
	if o.Clock.Now().Before(o.endsRetry) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, endsTimeout)
	defer cancel()
	err := o.verifyBefore(ctx, commands)
	if err == nil {
		commands.ends, err = o.ends(ctx, commands.stable)
	}
	if err != nil {
		o.endsRetry = o.Clock.Now().Add(endsBackoff)
		o.Log.Warn("commands wait for a tier; retrying", slog.Int("partition", int(o.Partition)), slog.Any("error", err))
	}
	return err == nil
}

// verifyBefore returns an error if a batch changes a record by id and this owner's layout is outdated. The record may be in a
// tier that the owner does not read yet, so the command would miss it. The service then replaces the owner, and the
// successor reads the command again.
func (o *Owner) verifyBefore(ctx context.Context, batch *commandBatch) error {
	changesRecord := func(c Command) bool {
		return c.Op == delayformat.Cancel || c.Op == delayformat.Move || c.Op == delayformat.Fire
	}
	if o.Verify == nil || !slices.ContainsFunc(batch.commands, changesRecord) {
		return nil
	}
	return o.Verify(ctx, o.Layout)
}

// ends returns this partition's high watermark in each tier, or its last stable offset if stable is set. It queries no
// other partition, so that a leaderless one does not stop this owner.
func (o *Owner) ends(ctx context.Context, stable bool) (map[uint32]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	if stable {
		req.IsolationLevel = 1
	}
	for _, l := range o.Logs {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = o.Partition, -1
		t := kmsg.NewListOffsetsRequestTopic()
		t.Topic, t.Partitions = l.Tier.Topic, append(t.Partitions, p)
		req.Topics = append(req.Topics, t)
	}
	resp, err := req.RequestWith(ctx, o.cl)
	if err != nil {
		return nil, fmt.Errorf("list offsets: %w", err)
	}
	all := map[uint32]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("list offsets of %s-%d: %w", t.Topic, p.Partition, err)
			}
			all[o.numbers[t.Topic]] = p.Offset
		}
	}
	return all, nil
}

// runCommands executes the queued batches whose preceding records have been read.
func (o *Owner) runCommands(ctx context.Context) error {
	for len(o.queue) > 0 {
		if !o.findEnds(ctx, &o.queue[0]) {
			return nil
		}
		first := o.queue[0]
		for log, end := range first.ends {
			if o.tl.Next(log) < end {
				return nil
			}
		}
		o.queue[0] = commandBatch{}
		if o.queue = o.queue[1:]; len(o.queue) == maxQueuedBatches-1 {
			o.cl.ResumeFetchTopics(delayformat.CommandTopic)
		}
		if err := o.executeBatch(ctx, first); err != nil {
			return err
		}
	}
	return nil
}

// executeBatch executes a batch of commands and writes the responses.
func (o *Owner) executeBatch(ctx context.Context, batch commandBatch) error {
	var queries []Command
	var commands []timeline.Command
	var requestIDs []string
	var responses []*kgo.Record
	permitted, refusals, err := o.refuseUnchecked(batch.commands)
	if err != nil {
		return err
	}
	for _, c := range permitted {
		switch c.Op {
		case List, GetStatus:
			queries = append(queries, c)
			continue
		case opRoundAck:
			o.barrier.handleAck(c.Ack, o.Layout)
			continue
		case timeline.Resolve:
			claims := timeline.ParseClaims(c.Claims, c.From, o.Partition)
			commands, requestIDs = append(commands, claims...), append(requestIDs, make([]string, len(claims))...)
			continue
		case opRoundRequest:
			ack, err := Command{Op: opRoundAck, Ack: &RoundAck{o.Partition, batch.next, o.Layout}}.Record()
			if err != nil {
				return err
			}
			responses = []*kgo.Record{ack} // one response covers all requests in the batch
			continue
		case delayformat.Schedule, delayformat.Cancel, delayformat.Move, delayformat.Fire:
		}
		if c.Partitions == 0 || o.Partition < c.Partitions {
			commands, requestIDs = append(commands, c.forPartition(o.Partition, o.now())), append(requestIDs, c.RequestID)
		}
	}
	s, err := o.tl.Execute(o.now(), commands, map[uint32]timeline.Log{o.Commands: {Topic: delayformat.CommandTopic, Next: batch.next}})
	if err != nil {
		return err
	}
	results, err := o.reportResults(commands, requestIDs, s.Results)
	if err != nil {
		return err
	}
	if err := o.commit(ctx, s, slices.Concat(responses, results, refusals)); err != nil || len(queries) == 0 {
		return err
	}
	return o.respondToQueries(ctx, queries)
}

// forPartition converts the command for the timeline of a partition.
func (c Command) forPartition(partition int32, now int64) timeline.Command {
	cmd := timeline.Command{Op: c.Op, ID: timeline.NewID(c.ID), Due: c.Due}
	if c.Before != 0 && now > c.Before {
		cmd.By = &timeline.Source{Written: c.Before}
	}
	if c.By != nil {
		cmd.By = &timeline.Source{Written: c.By.Written}
		if c.By.Partition == partition { // offsets of different partitions are not comparable
			cmd.By.SamePartition, cmd.By.Log, cmd.By.Offset = true, c.By.Log, c.By.Offset
		}
	}
	return cmd
}

// reportResults records the results of commands, and returns the responses to them.
func (o *Owner) reportResults(commands []timeline.Command, ids []string, results []timeline.Result) (responses []*kgo.Record, err error) {
	for i, r := range results {
		o.recordResult(&commands[i], r)
		if responses, err = o.appendResponse(responses, ids[i], Response{Result: r}); err != nil {
			return nil, err
		}
	}
	return responses, nil
}

// recordResult updates the counters and the barrier with the result of a command.
func (o *Owner) recordResult(c *timeline.Command, r timeline.Result) {
	switch now := o.now(); {
	case c.Op == delayformat.Cancel:
		o.Counts.countCancel(r)
	case r == timeline.Moved:
		o.barrier.move(c.ID, now, c.Due)
	case r == timeline.Fired:
		o.barrier.move(c.ID, now, now)
	}
}

// respondToQueries responds to read-only commands.
func (o *Owner) respondToQueries(ctx context.Context, queries []Command) error {
	var responses []*kgo.Record
	for i := range queries {
		var a Response
		var err error
		if queries[i].Op == List {
			a.Messages, a.Last, err = o.list(&queries[i])
		} else {
			var due int64
			var pending bool
			due, pending, err = o.tl.NextDue()
			a.Status, a.Warnings = o.snapshot(due, pending), o.warnings()
		}
		if err == nil {
			responses, err = o.appendResponse(responses, queries[i].RequestID, a)
		}
		if err != nil {
			return err
		}
	}
	return o.produce(ctx, responses)
}

// produce writes records in a transaction that does not change the timeline.
func (o *Owner) produce(ctx context.Context, records []*kgo.Record) error {
	s, err := o.tl.Execute(o.now(), nil, nil)
	if err != nil {
		return err
	}
	return o.commit(ctx, s, records)
}

func (o *Owner) appendResponse(responses []*kgo.Record, requestID string, a Response) ([]*kgo.Record, error) {
	if requestID == "" {
		return responses, nil
	}
	a.Partition = o.Partition
	text, err := json.Marshal(a)
	return append(responses, &kgo.Record{Topic: delayformat.ResponseTopic, Partition: -1, Key: []byte(requestID), Value: text}), err
}
