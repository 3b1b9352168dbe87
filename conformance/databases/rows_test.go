package databases

import (
	"context"
	"encoding/json"
	"maps"
	"math"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/weirstream/weir/internal/testing/testkit"
	"github.com/weirstream/weir/registry/registrytest"
	"github.com/weirstream/weir/schema/avro"
	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/jsonschema"
	"github.com/weirstream/weir/schema/protobuf"
	"github.com/weirstream/weir/schema/rows"
)

// mariadbRow has the tags that JSON without the envelope needs.
type mariadbRow struct {
	ID       int32
	Tiny     uint8
	Count    uint32
	Signed   int64
	Unsigned uint64       `row:",scale=0"`
	Exact    data.Decimal `row:",scale=10"`
	Float    float32
	Double   float64
	Flag     bool
	Bit      bool
	Bits     []byte
	Text     string
	Blob     []byte
	Enum     string
	Set      string
	JSON     json.RawMessage
	Parsed   struct{ A []int }
	Date     time.Time     `row:",date"`
	Time     time.Duration `row:",millis"`
	Datetime time.Time     `row:",micros"`
	Stamp    time.Time     `row:",micros"`
	Year     int
	Missing  *time.Time `row:",micros"`
}

func createMariaDBRow(db *database) mariadbRow {
	db.run("CREATE TABLE t (id int PRIMARY KEY, tiny tinyint unsigned, count int unsigned, signed bigint, `unsigned` bigint unsigned, "+
		"exact decimal(30,10), `float` float, `double` double, flag boolean, bit bit, bits bit(12), text text, `blob` blob, "+
		"enum enum('a','ü'), `set` set('x','y'), json json, parsed json, date date, time time(3), datetime datetime(6), "+
		"stamp timestamp(6) null, year year, missing datetime)",
		`INSERT INTO t VALUES (1, 255, 4294967295, -9223372036854775808, 18446744073709551615, -12345678901234567890.0123456789, 0.1, 0.1,
		true, b'1', x'0abc', '🍵', x'00ff', 'ü', 'x,y', '{"a": [1, 2]}', '{"a": [1, 2]}', '1000-01-01', '23:59:59.999',
		'2026-01-31 10:11:12.123456', '2026-01-31 10:11:12.123456', 2155, NULL)`)
	_, exact := decimal("-12345678901234567890.0123456789")
	at := time.Date(2026, 1, 31, 10, 11, 12, 123456000, time.UTC)
	return mariadbRow{
		ID: 1, Tiny: 255, Count: math.MaxUint32, Signed: math.MinInt64, Unsigned: math.MaxUint64, Exact: exact, Float: 0.1, Double: 0.1,
		Flag: true, Bit: true, Bits: []byte{0x0a, 0xbc}, Text: "🍵", Blob: []byte{0, 0xff}, Enum: "ü", Set: "x,y",
		JSON: json.RawMessage(`{"a": [1, 2]}`), Parsed: struct{ A []int }{[]int{1, 2}}, Date: time.Date(1000, 1, 1, 0, 0, 0, 0, time.UTC),
		Time: 24*time.Hour - time.Millisecond, Datetime: at, Stamp: at, Year: 2155,
	}
}

// rowCheck decodes the key or the value of a record, and checks the result.
type rowCheck func(t *testing.T, b []byte, options []rows.Option)

func satisfies[T any](ok func(T) bool) rowCheck {
	return func(t *testing.T, b []byte, options []rows.Option) {
		t.Helper()
		if got, err := rows.Serde[T](options...).Decode("t", b); err != nil || !ok(got) {
			t.Errorf("read %+v from %q: %v", got, b, err)
		}
	}
}

func is[T any](want T) rowCheck {
	return satisfies(func(got T) bool { return reflect.DeepEqual(got, want) })
}

type rowSource struct {
	config     config
	key, value rowCheck // key is nil if records have none
}

func mariadbSources(t *testing.T) map[string]rowSource {
	db := open(t, "mariadb")
	want := createMariaDBRow(db)
	source := func(granularity string, value rowCheck) rowSource {
		return rowSource{config{
			"connector.class": "JdbcSourceConnector", "connection.url": db.url, "table.whitelist": "t", "mode": "bulk", "key.mode": "primary_key",
			"poll.interval.ms": 3600000, "bigint.unsigned.handling.mode": "precise", "timestamp.granularity": granularity,
		}, is(int64(1)), value}
	}
	type millis struct {
		Datetime time.Time `row:",millis"`
	}
	type nanos struct {
		Datetime time.Time `row:",nanos"`
	}
	sources := map[string]rowSource{"mariadb": source("micros_long", is(want))}
	if testkit.Full() {
		sources["millis"] = source("connect_logical", satisfies(func(m millis) bool { // Protobuf's Timestamp keeps more digits
			return m.Datetime.Truncate(time.Millisecond).Equal(want.Datetime.Truncate(time.Millisecond))
		}))
		sources["nanos"] = source("nanos_string", is(nanos{want.Datetime}))
		sources["iso"] = source("micros_iso_datetime_string", is(struct{ Datetime time.Time }{want.Datetime}))
	}
	return sources
}

func generatedSources(t *testing.T) map[string]rowSource {
	path := filepath.Join(t.TempDir(), "lines")
	if err := os.WriteFile(path, []byte(`{"a": "🍵"}`+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	type order struct {
		ID             int64
		Customer, Item string
		Quantity       int
		Price          data.Decimal `row:",scale=2"`
		OrderedAt      time.Time    `row:",millis"`
	}
	type click struct {
		User, Page string
		Referrer   *string
		ClickedAt  time.Time `row:",millis"`
	}
	type reading struct {
		Sensor     string
		Celsius    float64
		MeasuredAt time.Time `row:",millis"`
	}
	datagen := func(kind string) config { return config{"connector.class": "datagen", "kind": kind, "count": 1} }
	recent := func(at time.Time) bool { return time.Since(at).Abs() < time.Hour }
	hasPrefix := func(prefix string) rowCheck {
		return satisfies(func(s string) bool { return strings.HasPrefix(s, prefix) })
	}
	sources := map[string]rowSource{
		"file": {config{"connector.class": "FileStreamSource", "file": path}, nil, is(`{"a": "🍵"}`)},
		"orders": {datagen("orders"), is(int64(1)), satisfies(func(o order) bool {
			return o.ID == 1 && o.Item != "" && o.Quantity > 0 && strings.HasSuffix(o.Price.String(), "9") && recent(o.OrderedAt)
		})},
	}
	if testkit.Full() {
		sources["clicks"] = rowSource{datagen("clicks"), hasPrefix("user-"), satisfies(func(c click) bool { return recent(c.ClickedAt) })}
		sources["readings"] = rowSource{datagen("readings"), hasPrefix("sensor-"), satisfies(func(r reading) bool { return recent(r.MeasuredAt) })}
	}
	return sources
}

// TestRowsOfSources reads what the SQL source on MariaDB, the generator and the file source write into structs, with
// each converter.
func TestRowsOfSources(t *testing.T) {
	w, registry := startWorker(t), registrytest.New()
	server := httptest.NewServer(registry)
	defer server.Close()
	sources := mariadbSources(t)
	maps.Copy(sources, generatedSources(t))
	formats := []struct {
		name, converter string
		options         []rows.Option
	}{
		{"envelope", "org.apache.kafka.connect.json.JsonConverter", nil},
		{"plain", "org.apache.kafka.connect.json.JsonConverter", nil},
		{"avro", "io.confluent.connect.avro.AvroConverter", []rows.Option{avro.Rows(registry.Client())}},
		{"protobuf", "io.confluent.connect.protobuf.ProtobufConverter", []rows.Option{protobuf.Rows(registry.Client())}},
		{"jsonschema", "io.confluent.connect.json.JsonSchemaConverter", []rows.Option{jsonschema.Rows(registry.Client())}},
	}
	if !testkit.Full() {
		formats = formats[:3]
	}
	for _, format := range formats {
		for name, source := range sources {
			t.Run(format.name+"/"+name, func(t *testing.T) {
				c, prefix := maps.Clone(source.config), format.name+"-"+name+"-"
				if c["connector.class"] == "JdbcSourceConnector" {
					c["topic.prefix"] = prefix
				} else {
					c["topic"] = prefix + "t"
				}
				for _, converter := range []string{"key.converter", "value.converter"} {
					if c[converter] = format.converter; format.options == nil {
						c[converter+".schemas.enable"] = format.name == "envelope"
					} else {
						c[converter+".schema.registry.url"] = server.URL
					}
				}
				r := w.firstRecord(t, prefix+"t", c)
				if source.key != nil {
					source.key(t, r.Key, format.options)
				}
				source.value(t, r.Value, format.options)
			})
		}
	}
}

// firstRecord runs a source connector until it has written a record to a topic.
func (w *worker) firstRecord(t *testing.T, topic string, c config) *kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	client := w.Cluster.Client(t, kgo.ConsumeTopics(topic))
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, topic); err != nil {
		t.Fatal(err)
	}
	(&worker{w.Worker, t}).create(topic, c)
	defer w.request("DELETE", "/connectors/"+topic, nil)
	for ctx.Err() == nil {
		if records := client.PollFetches(ctx).Records(); len(records) > 0 {
			return records[0]
		}
	}
	_, status := w.request("GET", "/connectors/"+topic+"/status", nil)
	t.Fatalf("no record in %s: %s", topic, status)
	return nil
}
