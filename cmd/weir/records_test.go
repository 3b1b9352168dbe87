package main

import (
	"context"
	endian "encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/testing/testkit"
)

// shell runs commands in this process against one broker.
type shell struct {
	*testing.T
	addr string
}

// run returns the stdout and stderr of a command, which must exit on its own.
func (s shell) run(in, args string) (string, string) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 30*time.Second)
	defer cancel()
	var out, stderr strings.Builder
	cli.Run(ctx, strings.Fields(args+" -b "+s.addr), cli.Streams{In: strings.NewReader(in), Out: &out, Err: &stderr}, commands)
	if ctx.Err() != nil {
		s.Fatalf("%s did not exit; stdout %q, stderr %q", args, &out, &stderr)
	}
	return out.String(), stderr.String()
}

func (s shell) expect(in, args, want, wantStderr string) {
	s.Helper()
	if out, stderr := s.run(in, args); out != want || !strings.Contains(stderr, wantStderr) || (wantStderr == "") != (stderr == "") {
		s.Errorf("%s: stdout %q, stderr %q; want %q and %q", args, out, stderr, want, wantStderr)
	}
}

func (s shell) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s shell) producer(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(s.addr), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	s.check(err)
	s.Cleanup(client.Close)
	return client
}

// TestConsumeRanges uses event times that are much older than the markers between them.
// TestConsumeExitsAtEmptyTailBatch appends an empty batch, like one whose records were all removed by compaction.
func TestConsumeExitsAtEmptyTailBatch(t *testing.T) {
	t.Parallel()
	s, dir := shell{T: t}, testkit.MemDir(t)
	brokers, stop, err := testcluster.Broker(t.Context(), dir)
	s.check(err)
	s.addr = brokers[0]
	s.run("a\nb\n", "produce t")
	s.check(stop())
	now := time.Now().UnixMilli()
	batch := (&kmsg.RecordBatch{
		FirstOffset: 2, Length: 49, Magic: 2, LastOffsetDelta: 4, FirstTimestamp: now, MaxTimestamp: now,
		ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}).AppendTo(nil)
	endian.BigEndian.PutUint32(batch[17:], crc32.Checksum(batch[21:], crc32.MakeTable(crc32.Castagnoli)))
	s.check(filepath.WalkDir(dir, func(path string, _ os.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "/t-0/00000000000000000000.log") {
			return err
		}
		log, _ := os.ReadFile(path)
		return os.WriteFile(path, append(log, batch...), 0o600)
	}))
	brokers, stop, err = testcluster.Broker(t.Context(), dir)
	s.check(err)
	defer func() { s.check(stop()) }()
	s.addr = brokers[0]
	for flags, want := range map[string]string{
		"": "ab", "--last 1": "b", "--from 3": "", "--isolation-level read_uncommitted": "ab", "-g g": "ab",
	} {
		s.expect("", "consume t -e -f %v "+flags, want, "")
	}
	s.run("c\n", "produce t")
	s.expect("", "consume t -e --last 2 -f %o%v", "1b7c", "")
}

func TestConsumeDecodes(t *testing.T) {
	t.Parallel()
	s := shell{t, startBroker(t)}
	long := func(n int64) string { return string(endian.BigEndian.AppendUint64(nil, uint64(n))) }
	client := s.producer(kgo.AllowAutoTopicCreation())
	const second = "1970-01-01T00:00:0%d.000Z"
	for i, c := range []struct{ key, value, flags, want, wantStderr string }{
		{"\xff\xff\xff\xfe", long(-3), "--key-type int32 --value-type int64", "-2=-3", ""},
		{"a", long(int64(math.Float64bits(1234567.5))), "--key-type hex --value-type float64", "61=1234567.5", ""},
		{"a" + long(1000), "v", "--key-type windowed", fmt.Sprintf("a@"+second+"=v", 1), ""},
		{long(7) + long(2000) + long(1000), "v", "--key-type session:int64", fmt.Sprintf("7@"+second+"/"+second+"=v", 1, 2), ""},
		{"a", "v", "--value-type int64", "", "offset 0: cannot decode with --value-type int64"},
		{"a long plain key", "v", "--key-type windowed", "", "does not end with a time"},
	} {
		topic := fmt.Sprint("t", i)
		s.run("", "topic create "+topic)
		s.check(client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Key: []byte(c.key), Value: []byte(c.value)}).FirstErr())
		s.expect("", "consume -e -f %k=%v "+topic+" "+c.flags, c.want, c.wantStderr)
	}
	if out, _ := s.run("", "consume t0 -e -o json --value-type int64"); !strings.HasSuffix(out, `"//////////0=","value_text":"-3"}`+"\n") {
		t.Errorf("JSON must have the bytes and the text: %s", out)
	}
}

func TestProduceReadsWhatConsumeWrote(t *testing.T) {
	t.Parallel()
	s := shell{t, startBroker(t)}
	s.run("", "topic create from to -p 2")
	s.run("", "topic create one")
	headers := []kgo.RecordHeader{{Key: "b", Value: []byte{0xff}}, {Key: "a"}, {Key: "b", Value: []byte{}}}
	s.check(s.producer(kgo.DefaultProduceTopic("from")).ProduceSync(t.Context(),
		&kgo.Record{Partition: 1, Key: []byte{}, Headers: headers, Timestamp: time.Now().Add(-time.Hour)}, // older than the timeout
		&kgo.Record{Partition: 1, Value: []byte{}},
		&kgo.Record{Key: []byte{0xff, 0}, Value: []byte("\uFEFFa\r\n")},
	).FirstErr())
	dump := func(topic string) []string {
		out, _ := s.run("", "consume -e -o json "+topic)
		return slices.Sorted(strings.Lines(strings.ReplaceAll(out, `"topic":"`+topic, `"topic":"t`)))
	}
	want := dump("from")
	lines := strings.Join(want, "")
	s.expect("\uFEFF"+strings.ReplaceAll(lines, "\n", "\r\n \r\n"), "produce to --input json", "", "3 records")
	if got := dump("to"); !slices.Equal(got, want) || !strings.Contains(lines, `{"key":"a","value":null},{"key":"b","value":""}]`) {
		t.Errorf("the copy is\n%s, the original\n%s", got, want)
	}
	s.expect(lines, "produce one --input json", "", "no partition 1; records for missing partitions are partitioned by key\n3 records")
	s.expect(lines, "produce one", "", "add --input json")
	s.expect("\xff\xfea\x00", "produce one", "", "line 1: it is UTF-16")
	s.expect("a\x00", "produce one", "", "line 1 has a NUL")
	s.expect(lines, "produce one --input json -k :", "", "omit --key")
	s.expect(lines, "produce one --input xml", "", "want text, csv, objects or json")
	s.expect("{}\n\n[]\n", "produce one --input json", "", "line 3: ")
}

func TestProduceALineThatFitsOnceCompressed(t *testing.T) {
	t.Parallel()
	s, lines := shell{t, startBroker(t)}, "first\n"+strings.Repeat("x", 2_000_000)+"\nlast\n"
	s.run("", "topic create large -p 1")
	s.expect(lines, "produce large -z zstd", "", "3 records")
	if out, _ := s.run("", "consume large -e"); out != lines {
		t.Errorf("consumed %d bytes of %d, or in another order", len(out), len(lines))
	}
	s.expect(lines, "produce large", "", "weir topic alter large -c max.message.bytes=")
}

func TestProduceAndBlankLines(t *testing.T) {
	t.Parallel()
	s := shell{t, startBroker(t)}
	for i, c := range []struct{ in, flags, want, wantStderr string }{
		{"\na:1\r\n \r\nb:\r\n\r\n\t", "-k :", "a=1,b=,", "2 records"},
		{"a\n\n \nb\n\n  \n", "", "=a,=,= ,=b,", "from line 5 on, are not sent\n4 records"},
		{"a\rb\r", "", "=a\rb,", "only LF and CRLF end a line"},
		{"\n", "", "=,", "1 record"},
		{"\na\n", "", "=,=a,", "2 records"},
		{"\n{}\n \n\uFEFF{}\n\n", "", "={},={},", "2 records"},
		{"{}\n\n", "--tombstone", "={},=,", "2 records"},
		{"{\"cut\":\n[INFO] a,\n", "", "={\"cut\":,=[INFO] a,,", "2 records"},
		{"a\n\n", "--tombstone", "=a,=,", "2 records"},
	} {
		topic := fmt.Sprint("t", i)
		s.run("", "topic create "+topic)
		s.expect(c.in, "produce "+topic+" "+c.flags, "", c.wantStderr)
		s.expect("", "consume -e -f %k=%v, "+topic, c.want, "")
	}
}
