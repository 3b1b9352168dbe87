// Package records implements the commands that produce and consume records.
package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/tools/admin/inspect"
	"github.com/weirstream/weir/internal/tools/admin/recordjson"
)

// deliveryTimeout is how long a record may remain unacknowledged.
const deliveryTimeout = 30 * time.Second

type produceFlags struct {
	key, codec, acks string
	headers          []string
	partition        int32
	tombstone        bool
	input            string
	namesInput       bool // --input was given
	keepPartition    bool // records go to the partition that their JSON names

	fileFlags
	keySchema, valueSchema schemaFlags
	parser                 recordjson.Parser
}

// The values of --input.
const (
	inputText    = "text"
	inputJSON    = "json"
	inputCSV     = "csv"
	inputObjects = "objects"
)

const produceHelp = `Produces each line of standard input as a record. A byte order mark, the CR of CRLF and blank lines
at the end are dropped. If the first line is a JSON object, all blank lines are.

With --input csv each row below the header becomes a JSON object. A column has numbers or booleans
only if all its cells are such, and an empty cell is null. With --input objects each JSON object is a
record, whether they are in an array, indented or in lines. Both check the whole input before they
send a record, except that JSON from a pipe is sent as it arrives.

With --input json each line is a record as weir consume -o json prints it. Key, value, headers and
timestamp are kept byte for byte. So is the partition, if the topic has it and --partition is not given.

If a registry is named, values are JSON, and are written with the latest schema of the subject
TOPIC-value. So are keys, if the subject TOPIC-key exists.`

// Produce returns weir produce.
func Produce(c *cli.CLI) *cobra.Command {
	var f produceFlags
	cmd := &cobra.Command{
		Use: "produce TOPIC", Short: "Produce lines, CSV or JSON from standard input as records", Args: cli.Args(cobra.ExactArgs(1)),
		Long: produceHelp,
		Example: "  echo 'user1:hello' | weir produce greetings --key :\n" +
			"  weir produce orders --input csv --key-field id < orders.csv\n" +
			"  weir consume orders --exit -o json | weir produce copy --input json",
		RunE: func(cmd *cobra.Command, topics []string) error {
			f.keepPartition = f.input == inputJSON && !cmd.Flags().Changed("partition")
			f.namesInput = cmd.Flags().Changed("input")
			opts, err := f.options(c, topics[0])
			if err != nil {
				return err
			}
			if err := f.parse(cmd, f.input); err != nil {
				return err
			}
			headers, err := f.recordHeaders()
			if err != nil {
				return err
			}
			if err := f.encoders(cmd.Context(), c, topics[0], cmd.Flags().Changed("registry")); err != nil {
				return err
			}
			client, err := c.Client(cmd.Context(), opts...)
			if err != nil {
				return err
			}
			defer client.Close()
			introduce(cmd.Context(), c, client, topics[0])
			p := lineProducer{cli: c, flags: &f, headers: headers, client: client, topic: topics[0]}
			return p.run(cmd.Context())
		},
	}
	c.BrokersFlag(cmd)
	c.RegistryFlag(cmd)
	f.add(cmd)
	f.keySchema.add(cmd, "key")
	f.valueSchema.add(cmd, "value")
	cmd.Flags().StringVarP(&f.input, "input", "i", inputText, "text, csv, objects for any JSON objects, or json for the lines of weir consume -o json")
	cmd.Flags().StringVarP(&f.key, "key", "k", "", "separator between key and value; without it records have no key")
	cmd.Flags().StringArrayVarP(&f.headers, "header", "H", nil, "name=value on every record, repeatable")
	cmd.Flags().StringVarP(&f.codec, "codec", "z", "none", "compression: none, gzip, snappy, lz4 or zstd")
	cmd.Flags().StringVar(&f.acks, "acks", "all", "required acknowledgments: all (the ISR), 1, or 0")
	cmd.Flags().Int32VarP(&f.partition, "partition", "p", -1, "the partition; -1 picks one by key")
	cmd.Flags().BoolVar(&f.tombstone, "tombstone", false, "send empty values as null (tombstones)")
	return cmd
}

// run produces standard input, and reports the result.
func (p *lineProducer) run(ctx context.Context) error {
	c := p.cli
	sent, err := p.produceAll(ctx, c.In)
	if errors.Is(err, kgo.ErrRecordTimeout) {
		err = errors.Join(err, inspect.CheckDiskSpace(ctx, kadm.NewClient(p.client)))
	}
	if errors.Is(err, kerr.PolicyViolation) { // the client drops the broker's message
		if mirrored := kafka.CheckPromoted(ctx, p.client, p.topic); errors.Is(mirrored, kerr.PolicyViolation) {
			err = mirrored
		}
	}
	switch {
	case errors.Is(err, errNothingSent):
		return err
	case err != nil:
		return fmt.Errorf("%w (%d records were acknowledged, no line after %d was read)", err, sent, p.read)
	case c.JSON():
		return c.Print(map[string]any{"topic": p.topic, "records": sent}, nil, nil)
	}
	noun := "records"
	if sent == 1 {
		noun = "record"
	}
	c.Noticef("%d %s acknowledged\n", sent, noun)
	return nil
}

// introduce says what a user should know before the first line is read. A broker may create a misspelled topic without an error.
func introduce(ctx context.Context, c *cli.CLI, client *kgo.Client, topic string) {
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}} // through kadm, this client would create it
	resp, err := req.RequestWith(ctx, client)
	if err == nil && len(resp.Topics) == 1 && resp.Topics[0].ErrorCode == kerr.UnknownTopicOrPartition.Code { // producing reports other errors
		c.WarnOfTypo("topic", topic, inspect.TopicHint(ctx, kadm.NewClient(client), topic))
	}
	if c.Interactive() {
		c.Noticef("each line is a record; press Ctrl-D to finish\n")
	}
}

func (f *produceFlags) options(c *cli.CLI, topic string) ([]kgo.Opt, error) {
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
		kgo.UnknownTopicRetries(20),
	}
	if err := f.checkInput(); err != nil {
		return nil, err
	}
	if f.keepPartition {
		opts = append(opts, kgo.RecordPartitioner(recordjson.Partitioner(func(missing int32) {
			c.Noticef("warning: topic %s has no partition %d; records for missing partitions are partitioned by key\n", topic, missing)
		})))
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

func (f *produceFlags) checkInput() error {
	switch {
	case f.input == inputText:
	case f.input != inputJSON && !hasFields(f.input):
		return cli.Usagef("--input %s: want text, csv, objects or json", f.input)
	case f.key == "" && !f.tombstone:
	case f.input == inputJSON:
		return cli.Usagef("--input json has keys and null values in its lines; omit --key and --tombstone")
	default:
		return cli.Usagef("--key and --tombstone are for lines of text; with --input %s, name the key with --key-field", f.input)
	}
	return nil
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
