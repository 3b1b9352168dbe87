package query

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/big"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/registry/registrytest"

	"github.com/weirstream/weir/conformance/rig"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Uint64("seeds", 200, "how many seeds run on Weir")
)

func TestMain(m *testing.M) {
	testkit.SmallFlags(map[string]string{"seeds": "4"})
	os.Exit(rig.Main(m))
}

// site is a broker with a registry.
type site struct {
	addr, registry string
	isWeir         bool
	client         *kgo.Client
}

var eagerCleaner = []string{"log.cleaner.backoff.ms=50", "log.segment.delete.delay.ms=0"}

func startSite(t *testing.T, isWeir bool) *site {
	s := &site{isWeir: isWeir}
	if isWeir {
		s.addr = rig.StartWeir(t, eagerCleaner...).Addr()
	} else {
		s.addr = rig.StartKafkaCluster(t, 1, func(c *rig.MultiBroker) {
			c.Nodes[0].Set(eagerCleaner...)
			c.Nodes[0].Set("default.replication.factor=1", "min.insync.replicas=1", "offsets.topic.replication.factor=1",
				"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1")
		}).Addrs()[0]
	}
	server := httptest.NewServer(registrytest.New())
	t.Cleanup(server.Close)
	s.registry, s.client = server.URL, rig.NewClient(t, []string{s.addr})
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *site) configure(t *testing.T, topic, key, value string) {
	_, err := kadm.NewClient(s.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	must(t, err)
}

// weir runs the binary, and returns its output and its standard error.
func (s *site) weir(ctx context.Context, input string, args ...string) (out []byte, notices string, err error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, rig.Binary(), append(args, "-b", s.addr, "--registry", s.registry)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(input), &stderr
	if out, err = cmd.Output(); err != nil {
		err = fmt.Errorf("weir %s: %w\n%s", args, err, &stderr)
	}
	return out, stderr.String(), err
}

// sql returns the answer of each statement of a script.
func (s *site) sql(t *testing.T, script string, flags ...string) []string {
	t.Helper()
	out, _, err := s.weir(t.Context(), script, append([]string{"sql", "-o", "json"}, flags...)...)
	must(t, err)
	return answers(t, out)
}

func duckdb(t *testing.T, dir, script string) []string {
	t.Helper()
	if _, err := exec.LookPath("duckdb"); err != nil {
		testkit.SkipMissing(t, "duckdb is not installed")
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "duckdb", "-bail", "-list", "-noheader")
	cmd.Dir, cmd.Stdin, cmd.Stderr, cmd.Env = dir, strings.NewReader(script), &stderr, append(os.Environ(), "TZ=UTC")
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("duckdb: %v\n%s", err, &stderr)
	}
	return answers(t, out)
}

// asJSON makes DuckDB print an answer as weir sql does, but with each value as text.
func asJSON(query string) string {
	return "SELECT coalesce(json_group_array(answer), '[]') FROM (SELECT COLUMNS(*)::VARCHAR FROM (" + query + ")) answer;\n"
}

// answers returns a text for each array of rows, which depends neither on their order nor on how a number or a time is written.
func answers(t *testing.T, out []byte) (all []string) {
	t.Helper()
	decoder := json.NewDecoder(bytes.NewReader(out))
	for decoder.UseNumber(); ; {
		var rows []map[string]any
		if err := decoder.Decode(&rows); errors.Is(err, io.EOF) {
			return all
		} else if err != nil {
			t.Fatalf("%v in %.500s", err, out)
		}
		var lines []string
		for _, row := range rows {
			for name, value := range row {
				row[name] = canonical(value)
			}
			lines = append(lines, strings.TrimSuffix(strings.TrimPrefix(fmt.Sprint(row), "map["), "]"))
		}
		slices.Sort(lines)
		all = append(all, strings.Join(lines, "\n"))
	}
}

func canonical(value any) string {
	text := fmt.Sprint(value)
	if value == nil {
		return "NULL"
	}
	if n, ok := new(big.Rat).SetString(text); ok {
		return strings.TrimSuffix(strings.TrimRight(n.FloatString(30), "0"), ".")
	}
	for _, layout := range []string{time.RFC3339, time.DateTime, time.DateTime + "-07"} {
		if t, err := time.Parse(layout, text); err == nil {
			return t.UTC().Format(time.RFC3339Nano)
		}
	}
	return strings.NewReplacer("\n", `\n`, "NULL", "'NULL'").Replace(text)
}
