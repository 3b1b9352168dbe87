// Package records has the commands that produce and consume records.
package records

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// deliveryTimeout is how long a record may stay without an answer.
const deliveryTimeout = 30 * time.Second

// maxLine bounds one line of input, and so one record.
const maxLine = 64 << 20

type produceFlags struct {
	key, codec, acks string
	headers          []string
	partition        int32
	tombstone        bool
}

// Produce returns weir produce.
func Produce(c *cli.CLI) *cobra.Command {
	var f produceFlags
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Produce each line of standard input as a record", Args: cli.Args(cobra.ExactArgs(1)),
		Example: "  echo 'user1:hello' | weir produce greetings --key :",
		RunE: func(cmd *cobra.Command, topics []string) error {
			opts, err := f.options(topics[0])
			if err != nil {
				return err
			}
			headers, err := f.recordHeaders()
			if err != nil {
				return err
			}
			limit := sync.OnceValue(func() int32 { return maxBatch(cmd.Context(), c, topics[0]) })
			client, err := c.Client(cmd.Context(), append(opts, kgo.ProducerBatchMaxBytesFn(func(topic string) int32 {
				if topic == "" { // kgo's check of its options
					return defaultMaxBatch
				}
				return limit()
			}))...)
			if err != nil {
				return err
			}
			defer client.Close()
			if c.Typed() {
				c.Say("each line is a record; Ctrl-D ends\n")
			}
			p := producing{flags: &f, headers: headers, client: client}
			sent, err := p.lines(cmd.Context(), c.In)
			if errors.Is(err, kerr.MessageTooLarge) {
				err = fmt.Errorf("%w; topic %s takes %d bytes before compression; raise that with: weir topic alter %[2]s -c max.message.bytes=N", err, topics[0], limit())
			}
			if errors.Is(err, kgo.ErrRecordTimeout) {
				err = errors.Join(err, diskTrouble(cmd.Context(), kadm.NewClient(client)))
			}
			if err != nil {
				return fmt.Errorf("%w (%d records were acknowledged, no line after %d was read)", err, sent, p.read)
			}
			if c.JSON() {
				return c.Print(map[string]any{"topic": topics[0], "records": sent}, nil, nil)
			}
			noun := "records"
			if sent == 1 {
				noun = "record"
			}
			c.Say("%d %s acknowledged\n", sent, noun)
			return nil
		},
	}
	c.BrokersFlag(cmd)
	cmd.Flags().StringVarP(&f.key, "key", "k", "", "text between key and value of a line; without it records have no key")
	cmd.Flags().StringArrayVarP(&f.headers, "header", "H", nil, "name=value on every record, repeatable")
	cmd.Flags().StringVarP(&f.codec, "codec", "z", "none", "compression: none, gzip, snappy, lz4 or zstd")
	cmd.Flags().StringVar(&f.acks, "acks", "all", "brokers that must have a record before it counts as sent: all (those in sync), 1, or 0")
	cmd.Flags().Int32VarP(&f.partition, "partition", "p", -1, "the partition; -1 picks one by key")
	cmd.Flags().BoolVar(&f.tombstone, "tombstone", false, "a line with an empty value is a record with a null value")
	return cmd
}

func (f *produceFlags) options(topic string) ([]kgo.Opt, error) {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	codec, ok := codecs[f.codec]
	if !ok {
		return nil, cli.Usagef("--codec %s: want none, gzip, snappy, lz4 or zstd", f.codec)
	}
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec), kgo.AllowAutoTopicCreation(),
		kgo.RecordDeliveryTimeout(deliveryTimeout), kgo.UnknownTopicRetries(20),
	}
	switch f.acks {
	case "all":
	case "1":
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	default:
		return nil, cli.Usagef("--acks %s: want all, 1 or 0", f.acks)
	}
	if f.partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	return opts, nil
}

func (f *produceFlags) recordHeaders() ([]kgo.RecordHeader, error) {
	var out []kgo.RecordHeader
	for _, h := range f.headers {
		name, value, ok := bytes.Cut([]byte(h), []byte("="))
		if !ok {
			return nil, cli.Usagef("--header %q: want name=value", h)
		}
		out = append(out, kgo.RecordHeader{Key: string(name), Value: value})
	}
	return out, nil
}

// defaultMaxBatch is the most that a topic takes at once where nobody says otherwise.
const defaultMaxBatch = 1_000_012

// maxBatch asks how large a batch of the topic may be. It is called when the topic is there, and has
// a connection of its own, because the producing client waits for the answer.
func maxBatch(ctx context.Context, c *cli.CLI, topic string) int32 {
	client, err := c.Client(ctx)
	if err != nil {
		return defaultMaxBatch
	}
	defer client.Close()
	configs, err := kadm.NewClient(client).DescribeTopicConfigs(ctx, topic)
	if err != nil {
		return defaultMaxBatch // a broker may hide configurations; it still says what is too large
	}
	on, _ := configs.On(topic, nil)
	for _, cfg := range on.Configs {
		if n, err := strconv.ParseInt(cfg.MaybeValue(), 10, 32); cfg.Key == "max.message.bytes" && err == nil {
			return min(max(int32(n), 512), 1<<30) // what kgo takes
		}
	}
	return defaultMaxBatch
}

// producing turns lines into records of one topic.
type producing struct {
	flags   *produceFlags
	headers []kgo.RecordHeader
	client  *kgo.Client
	read    int // lines

	mu     sync.Mutex // guards all below
	sent   int64
	failed error // the failure of the first line that has one
	at     int   // that line
}

// lines sends each line until one cannot be sent, and waits until all before it are acknowledged or
// refused. The error names the line.
func (p *producing) lines(ctx context.Context, in io.Reader) (int64, error) {
	scan := bufio.NewScanner(in)
	scan.Buffer(make([]byte, 64<<10), maxLine)
	for p.ok() && scan.Scan() {
		p.read++
		line := p.read
		record, err := p.record(scan.Bytes())
		if err != nil {
			p.answered(line, err)
			break
		}
		p.client.Produce(ctx, record, func(_ *kgo.Record, err error) { p.answered(line, err) })
	}
	if err := scan.Err(); errors.Is(err, bufio.ErrTooLong) {
		p.answered(p.read+1, fmt.Errorf("longer than %d bytes", maxLine))
	} else if err != nil {
		p.answered(p.read+1, err)
	}
	err := p.client.Flush(ctx)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failed != nil {
		err = fmt.Errorf("line %d: %w", p.at, p.failed)
	}
	return p.sent, err
}

// record makes a record of the line that was read last.
func (p *producing) record(line []byte) (*kgo.Record, error) {
	if p.read == 1 {
		var err error
		if line, err = unmarked(line); err != nil {
			return nil, err
		}
	}
	return p.flags.record(bytes.Clone(line), p.headers)
}

// unmarked returns the first line without the mark that editors on Windows put in front of UTF-8. It refuses UTF-16, which
// has such a mark, too, or begins with two letters of which each has a zero byte beside it; other bytes may be a record.
func unmarked(line []byte) ([]byte, error) {
	letters := func(at int) bool {
		text := func(b byte) bool { return b >= ' ' && b <= '~' || b == '\t' || b == '\r' }
		return len(line) >= 4 && text(line[at]) && text(line[at+2]) && line[1-at] == 0 && line[3-at] == 0
	}
	if bytes.HasPrefix(line, []byte{0xff, 0xfe}) || bytes.HasPrefix(line, []byte{0xfe, 0xff}) || letters(0) || letters(1) {
		return nil, errors.New("it is UTF-16; save it as UTF-8")
	}
	return bytes.TrimPrefix(line, []byte("\uFEFF")), nil
}

func (p *producing) ok() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed == nil
}

func (p *producing) answered(line int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case err == nil:
		p.sent++
	case p.failed == nil || line < p.at:
		p.failed, p.at = err, line
	}
}

func (f *produceFlags) record(line []byte, headers []kgo.RecordHeader) (*kgo.Record, error) {
	r := &kgo.Record{Value: line, Headers: headers, Partition: max(f.partition, 0)}
	if f.key != "" {
		key, value, ok := bytes.Cut(line, []byte(f.key))
		if !ok {
			return nil, fmt.Errorf("%.40q has no %q between key and value", line, f.key)
		}
		r.Key, r.Value = key, value
	}
	if f.tombstone && len(r.Value) == 0 {
		r.Value = nil
	}
	return r, nil
}
