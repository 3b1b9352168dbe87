package streamstest_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/processor"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

// TestConformance runs the cases in the driver. They describe one task of Kafka Streams.
func TestConformance(t *testing.T) { replayCases(t, loadCases(t), streamstest.Partitions(1)) }

// A test that was written for one partition passes on four, except where it depends on there being one task.
func TestConformanceOnSeveralPartitions(t *testing.T) {
	needOneTask := []string{
		"SU-03", // the limit of a suppression is that of each task
	}
	replayCases(t, slices.DeleteFunc(loadCases(t), func(c testCase) bool { return slices.Contains(needOneTask, c.id) }))
}

func replayCases(t *testing.T, cases []testCase, opts ...streamstest.Option) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.id, func(t *testing.T) {
			r := c.rig(t)
			drive := func(topology *streams.Topology) (target, error) {
				d, err := streamstest.New(topology, opts...)
				return driverTarget{d}, err
			}
			if r.cached {
				if err := r.replay(&c, drive); err != nil {
					t.Errorf("%s:%d: %v", c.file, c.line, err)
				}
			}
			if r.uncached {
				if err := r.replay(&c, drive, streams.NoCache()); err != nil {
					t.Errorf("%s:%d, without a cache: %v", c.file, c.line, err)
				}
			}
		})
	}
}

// loadCases returns the cases in testdata/cases, or in the directory that WEIR_CASES names.
func loadCases(t *testing.T) []testCase {
	t.Helper()
	dir := filepath.Join("testdata", "cases")
	if d, ok := os.LookupEnv("WEIR_CASES"); ok {
		dir = d
	}
	cases, err := readCases(dir)
	if err != nil {
		t.Fatal(err)
	}
	return cases
}

// rigs returns the rig constructor for each op.
func rigs() map[string]func(*testCase) (*rig, error) {
	return map[string]func(*testCase) (*rig, error){
		"ssjoin":      ssJoinRig,
		"selfjoin":    selfJoinRig,
		"stjoin":      stJoinRig,
		"gtjoin":      gtJoinRig,
		"ttjoin":      ttJoinRig,
		"fkjoin":      fkJoinRig,
		"timewin":     timeWinRig,
		"slidewin":    slideWinRig,
		"sesswin":     sessWinRig,
		"winsuppress": winSuppressRig,
		"ktagg":       ktAggRig,
		"cogroup":     cogroupRig,
	}
}

// rig is the test harness of one case: a topology from its input topics to "out", and the key serdes. Values are strings.
type rig struct {
	// build builds the topology; opts are for the operator under test.
	build            func(opts ...streams.Option) (*streams.Topology, error)
	inputs           keys // by the topic of an in line
	out              serde.Serde[string]
	cached, uncached bool // runs as built, and with NoCache
}

type keys map[string]serde.Serde[string]

// texts returns inputs whose keys are text.
func texts(topics ...string) keys {
	m := keys{}
	for _, topic := range topics {
		m[topic] = serde.String()
	}
	return m
}

// topic returns the full name of one of the case's topics.
func (c *testCase) topic(name string) string { return c.prefix + name }

// rig returns the harness for the case.
func (c *testCase) rig(t *testing.T) *rig {
	t.Helper()
	open, known := rigs()[c.op]
	if !known {
		t.Fatalf("%s:%d: unknown op %q", c.file, c.line, c.op)
	}
	r, err := open(c)
	if err != nil {
		t.Fatalf("%s:%d: %v", c.file, c.line, err)
	}
	return r
}

// target runs a topology: the driver, or an app on a broker.
type target interface {
	// PipeMessage ensures that a record is fully processed before any record that is piped later.
	PipeMessage(m processor.Message) error
	// Pause is called before the records of each "in" line.
	Pause() error
	// Received returns the records written to a topic since the last call.
	Received(topic string) ([]processor.Message, error)
	Close() error
}

// driverTarget adapts the driver to target.
type driverTarget struct{ *streamstest.Driver }

// Pause implements target.
func (driverTarget) Pause() error { return nil }

// Received implements target. The topologies of cases write one topic.
func (d driverTarget) Received(string) ([]processor.Message, error) { return d.Drain(), nil }

// replay runs the lines of a case.
func (r *rig) replay(c *testCase, run func(*streams.Topology) (target, error), opts ...streams.Option) error {
	topology, err := r.build(opts...)
	if err != nil {
		return err
	}
	on, err := run(topology)
	if err != nil {
		return err
	}
	for i := range c.body {
		if err := r.line(c, &c.body[i], on); err != nil {
			return fmt.Errorf("%w%s", err, closeAfterFailure(on))
		}
	}
	return on.Close()
}

// closeAfterFailure closes a target and returns the text of its error, if any.
func closeAfterFailure(on target) string {
	if err := on.Close(); err != nil {
		return "\nand then: " + err.Error()
	}
	return ""
}

// line pipes the records of an "in" line, or compares an "out" line with the output.
func (r *rig) line(c *testCase, l *caseLine, on target) error {
	if l.verb != "in" {
		got, err := on.Received(c.topic("out"))
		if err != nil {
			return fmt.Errorf("line %d: %w", l.line, err)
		}
		recs := make([]caseRec, len(got))
		for i := range got {
			if recs[i], err = r.read(&got[i]); err != nil {
				return err
			}
		}
		return l.check(recs)
	}
	key, ok := r.inputs[l.topic]
	if !ok {
		return fmt.Errorf("line %d: %s does not read %s", l.line, c.op, l.topic)
	}
	if err := on.Pause(); err != nil {
		return fmt.Errorf("line %d: %w", l.line, err)
	}
	for _, rec := range l.recs {
		m := processor.Message{Topic: c.topic(l.topic), Timestamp: rec.at}
		var err error
		if rec.key != nil {
			m.Key, err = key.Append([]byte{}, m.Topic, *rec.key)
		}
		if rec.value != nil {
			m.Value = []byte(*rec.value)
		}
		if err == nil {
			err = on.PipeMessage(m)
		}
		if err != nil {
			return fmt.Errorf("line %d, %s: %w", l.line, rec, err)
		}
	}
	return nil
}

// read formats an output record as in the case files.
func (r *rig) read(m *processor.Message) (caseRec, error) {
	rec := caseRec{at: m.Timestamp}
	if m.Key != nil {
		key, err := r.out.Decode(m.Topic, m.Key)
		if err != nil {
			return rec, err
		}
		rec.key = &key
	}
	if m.Value != nil {
		value := string(m.Value)
		rec.value = &value
	}
	return rec, nil
}

// number formats a number as text.
func number(n int64) string { return strconv.FormatInt(n, 10) }

// nullable is a string that lets user functions distinguish null from empty.
type nullable = *string

type nullableSerde struct{}

func (nullableSerde) Append(dst []byte, _ string, v nullable) ([]byte, error) {
	return append(dst, *v...), nil
}

func (nullableSerde) Decode(_ string, b []byte) (nullable, error) {
	s := string(b)
	return &s, nil
}

// javaString formats v as Java would.
func javaString(v nullable) string {
	if v == nil {
		return "null"
	}
	return *v
}
