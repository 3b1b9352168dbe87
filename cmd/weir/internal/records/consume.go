package records

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

type consumeFlags struct {
	group, from, format string
	isolation           string
	count               int64
	exit                bool
	at                  cli.Place // what from says
}

// Consume returns weir consume.
func Consume(c *cli.CLI) *cobra.Command {
	var f consumeFlags
	cmd := &cobra.Command{
		Use: "consume TOPIC...", Short: "Print records", Args: cli.Args(cobra.MinimumNArgs(1)),
		Example: "  weir consume greetings --exit -f '%k %v\\n'",
		RunE: func(cmd *cobra.Command, topics []string) error {
			show, err := f.printer(c)
			if err != nil {
				return err
			}
			opts, err := f.options(topics)
			if err != nil {
				return err
			}
			client, err := c.Client(cmd.Context(), opts...)
			if err != nil {
				return err
			}
			defer client.Close()
			ends, err := f.ends(cmd.Context(), c, kadm.NewClient(client), topics)
			if err != nil {
				return err
			}
			if !f.exit && c.Typed() {
				c.Say("waiting for records; Ctrl-C ends\n")
			}
			ctx, stop := whileRead(cmd.Context(), c)
			defer stop()
			return f.consume(ctx, client, ends, show)
		},
	}
	c.BrokersFlag(cmd)
	cmd.Flags().StringVarP(&f.group, "group", "g", "", "consume as a member of this group and commit")
	cmd.Flags().StringVar(&f.from, "from", "start", "start, end, an offset, or a time such as 2026-01-02T15:04:05Z")
	cmd.Flags().Int64VarP(&f.count, "count", "n", 0, "stop after this many records; 0 goes on")
	cmd.Flags().BoolVarP(&f.exit, "exit", "e", false, "stop at the end that each partition had at the start")
	cmd.Flags().StringVar(&f.isolation, "isolation-level", readCommitted,
		"read_committed, or read_uncommitted to print the records of aborted and open transactions too")
	cmd.Flags().StringVarP(&f.format, "format", "f", "%v\\n", "%k key, %v value, %t topic, %p partition, %o offset, %h headers; without it '%v\\n'")
	cmd.Flags().Lookup("format").DefValue = "" // the help would escape it once more
	return cmd
}

func (f *consumeFlags) options(topics []string) ([]kgo.Opt, error) {
	if f.count < 0 {
		return nil, cli.Usagef("--count %d: want 0 or more", f.count)
	}
	var err error
	if f.at, err = cli.ParsePlace("--from", f.from); err != nil {
		return nil, err
	}
	offset := kgo.NewOffset().At(f.at.Offset)
	switch {
	case f.at.Start:
		offset = kgo.NewOffset().AtStart()
	case f.at.End:
		offset = kgo.NewOffset().AtEnd()
	case !f.at.After.IsZero():
		offset = kgo.NewOffset().AfterMilli(f.at.After.UnixMilli())
	}
	// With the control records of transactions the last offset of a partition is seen.
	opts := []kgo.Opt{kgo.ConsumeTopics(topics...), kgo.KeepControlRecords()}
	opts = append(opts, kgo.ConsumeResetOffset(offset))
	switch f.isolation {
	case readCommitted:
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	case readUncommitted:
	default:
		return nil, cli.Usagef("--isolation-level %s: want %s or %s", f.isolation, readCommitted, readUncommitted)
	}
	if f.group != "" {
		opts = append(opts, kgo.ConsumerGroup(f.group), kgo.DisableAutoCommit())
	}
	return opts, nil
}

// jsonRecord is one record for programs; bytes that are not UTF-8 go by base64.
type jsonRecord struct {
	Topic       string            `json:"topic"`
	Partition   int32             `json:"partition"`
	Offset      int64             `json:"offset"`
	Timestamp   int64             `json:"timestamp_ms"`
	Key         *string           `json:"key"`
	KeyBase64   []byte            `json:"key_base64,omitempty"`
	Value       *string           `json:"value"`
	ValueBase64 []byte            `json:"value_base64,omitempty"`
	Headers     map[string]string `json:"headers,omitempty"`
}

func toJSON(r *kgo.Record) jsonRecord {
	j := jsonRecord{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp.UnixMilli()}
	j.Key, j.KeyBase64 = textOrBytes(r.Key)
	j.Value, j.ValueBase64 = textOrBytes(r.Value)
	for _, h := range r.Headers {
		if j.Headers == nil {
			j.Headers = map[string]string{}
		}
		j.Headers[h.Key] = string(h.Value)
	}
	return j
}

func textOrBytes(b []byte) (*string, []byte) {
	if b == nil {
		return nil, nil
	}
	if !utf8.Valid(b) {
		return nil, b
	}
	text := string(b)
	return &text, nil
}

// printer returns what is done with each record.
func (f *consumeFlags) printer(c *cli.CLI) (func(*kgo.Record) error, error) {
	if c.JSON() {
		enc := json.NewEncoder(c.Out)
		enc.SetEscapeHTML(false)
		return func(r *kgo.Record) error { return enc.Encode(toJSON(r)) }, nil
	}
	layout := strings.ReplaceAll(f.format, "%h", "%h{%k=%v }")
	formatter, err := kgo.NewRecordFormatter(layout)
	if err != nil {
		return nil, cli.Usagef("--format: %w", err)
	}
	var line []byte
	return func(r *kgo.Record) error {
		line = formatter.AppendRecord(line[:0], r)
		_, err := c.Out.Write(line)
		return err
	}, nil
}

// whileRead returns a context that ends when nobody reads the output any more, as behind head. A member of a group has to
// leave it then, so a write to such an output is an error from now on, and no signal that ends the process.
func whileRead(ctx context.Context, c *cli.CLI) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithCancel(ctx)
	if out, ok := c.Out.(*os.File); ok {
		signal.Ignore(syscall.SIGPIPE)
		go func() { // until the process ends
			if awaitUnread(out) {
				stop()
			}
		}()
	}
	return ctx, stop
}

// consume prints records until the count, the ends or the context is reached, or nobody reads them.
func (f *consumeFlags) consume(ctx context.Context, client *kgo.Client, ends endOffsets, show func(*kgo.Record) error) error {
	var printed int64
	for !f.done(printed, ends) {
		fetches := client.PollRecords(ctx, f.pollSize(printed))
		if ctx.Err() != nil {
			return nil //nolint:nilerr // an interrupt is how people stop consuming
		}
		if err := fetchError(fetches); err != nil {
			return err
		}
		written, err := writeAll(fetches.Records(), show)
		for _, r := range written {
			ends.reached(r)
			if !r.Attrs.IsControl() {
				printed++
			}
		}
		unread := errors.Is(err, syscall.EPIPE)
		if unread {
			err = nil
		}
		if f.group != "" {
			err = errors.Join(err, commit(ctx, client, written))
		}
		if unread || err != nil {
			return err
		}
	}
	return nil
}

// writeAll shows records, and returns those before the first that cannot be written.
func writeAll(records []*kgo.Record, show func(*kgo.Record) error) ([]*kgo.Record, error) {
	for i, r := range records {
		if r.Attrs.IsControl() {
			continue
		}
		if err := show(r); err != nil {
			return records[:i], err
		}
	}
	return records, nil
}

// commit commits what was written, also after an interrupt. Partitions that another member has by now are its own matter.
func commit(ctx context.Context, client *kgo.Client, written []*kgo.Record) error {
	mine := client.UncommittedOffsets()
	written = slices.DeleteFunc(written, func(r *kgo.Record) bool {
		_, ok := mine[r.Topic][r.Partition]
		return !ok
	})
	if len(written) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cli.ReachTimeout)
	defer cancel()
	return client.CommitRecords(ctx, written...)
}

func (f *consumeFlags) pollSize(printed int64) int {
	if f.count == 0 {
		return 1000
	}
	return int(min(1000, f.count-printed))
}

func fetchError(fetches kgo.Fetches) error {
	var errs []error
	fetches.EachError(func(topic string, partition int32, err error) {
		errs = append(errs, fmt.Errorf("%s-%d: %w", topic, partition, err))
	})
	return errors.Join(errs...)
}

// endOffsets are the ends still to be reached, by topic and partition.
type endOffsets map[string]map[int32]int64

// ends checks that the topics exist and returns the end offsets to stop at, or nil
// without --exit. A partition of which nothing is to be read has none.
func (f *consumeFlags) ends(ctx context.Context, c *cli.CLI, adm *kadm.Client, topics []string) (endOffsets, error) {
	if _, err := cli.Existing(ctx, adm, topics); err != nil {
		return nil, err
	}
	if !f.exit {
		return nil, nil
	}
	at, listed, err := f.at.Offsets(ctx, adm, topics)
	if err != nil {
		return nil, err
	}
	var committed kadm.OffsetResponses
	if f.group != "" {
		if committed, err = adm.FetchOffsets(ctx, f.group); err != nil {
			return nil, fmt.Errorf("group %s: %w", f.group, err)
		}
	}
	starts, out := endOffsets{}, endOffsets{}
	listed.Each(func(end kadm.ListedOffset) {
		from, _ := at.Lookup(end.Topic, end.Partition)
		if o, ok := committed.Lookup(end.Topic, end.Partition); ok && o.At >= 0 {
			from.Offset = o.At
		}
		if end.Offset <= from.Offset {
			return
		}
		if out[end.Topic] == nil {
			starts[end.Topic], out[end.Topic] = map[int32]int64{}, map[int32]int64{}
		}
		starts[end.Topic][end.Partition], out[end.Topic][end.Partition] = from.Offset, end.Offset
	})
	if f.isolation == readCommitted && len(out) > 0 {
		err = stopAtOpenTransactions(ctx, c, starts, out, topics)
	}
	return out, err
}

func (e endOffsets) reached(r *kgo.Record) {
	if end, ok := e[r.Topic][r.Partition]; ok && r.Offset+1 >= end {
		e.remove(r.Topic, r.Partition)
	}
}

func (e endOffsets) remove(topic string, partition int32) {
	delete(e[topic], partition)
	if len(e[topic]) == 0 {
		delete(e, topic)
	}
}

func (f *consumeFlags) done(printed int64, ends endOffsets) bool {
	return f.count > 0 && printed >= f.count || f.exit && len(ends) == 0
}
