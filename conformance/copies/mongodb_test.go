package copies

import (
	"fmt"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/conformance/rig"
)

var mongoDB = rig.NewMongoDB(1)

// TestCopyInMongoDBEqualsSource has the MongoDB sink read the change events. A row is a document whose _id has the key's columns.
func TestCopyInMongoDBEqualsSource(t *testing.T) {
	t.Parallel()
	testkit.Soak(t, "it repeats all seeds with another sink")
	mongoDB.Use(t)
	runSeeds(t, func(seed uint64) route {
		r := newRoute(seed)
		r.mode, r.flattened, r.documents = capture, false, true
		return r
	})
}

func (d *database) mongoSinkConfig() config {
	handler := d.either("postgres.PostgresHandler", "mysql.MysqlHandler")
	if d.capitals {
		handler = "RdbmsHandler"
	}
	return config{
		"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "connection.uri": mongoDB.URI(), "database": d.copyName(),
		"topics.regex": `db\..*\.` + captured, "consumer.override.metadata.max.age.ms": 500,
		"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms." + handler,
		"transforms":                  "table", "transforms.table.type": "org.apache.kafka.connect.transforms.RegexRouter",
		"transforms.table.regex": `.*\.[tT](.*)`, "transforms.table.replacement": "t$1", // a server may fold the names of its tables
	}
}

// copyName returns the name of the database in MongoDB, which the SQL servers share.
func (d *database) copyName() string { return d.server.Scheme + "_" + d.name }

func (d *database) collection(table string) *mongo.Collection {
	return mongoDB.Client.Database(d.copyName()).Collection(strings.ToLower(table))
}

// documentDifference is [database.difference] for a copy in MongoDB. A missing field counts as null.
func (d *database) documentDifference() string {
	for _, t := range d.tables {
		query := fmt.Sprintf("SELECT %s FROM `%s`", names(t.columns), t.name)
		want, err := d.formatRows(d.source, query, func(i int, value string) string { return sqlValue(t.columns[i].kind, value) })
		d.must(err)
		cursor, err := d.collection(t.name).Find(d.t.Context(), bson.D{})
		d.must(err)
		var documents []bson.Raw
		d.must(cursor.All(d.t.Context(), &documents))
		var got []string
		for _, document := range documents {
			var line []string
			for _, c := range t.columns {
				value := document.Lookup("_id", c.name)
				if value.IsZero() {
					value = document.Lookup(c.name)
				}
				line = append(line, bsonValue(c.kind, value))
			}
			got = append(got, strings.Join(line, " "))
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			return fmt.Sprintf("%s\nonly in the copy:\n%s\nonly in the source:\n%s", query, without(got, want), without(want, got))
		}
	}
	return ""
}

// timeUnits has the unit of each kind of time, where a change event has it as a number.
var timeUnits = map[string]time.Duration{"day": 24 * time.Hour, "time": time.Millisecond, "micros": time.Microsecond, "instant": 0}

// sqlValue returns a column's text in a form that does not depend on the server.
func sqlValue(kind, text string) string {
	if _, ok := timeUnits[kind]; ok {
		for _, layout := range []string{time.RFC3339, time.DateTime, time.DateOnly} {
			if at, err := time.Parse(layout, text); err == nil {
				return formatTime(at)
			}
		}
	}
	switch kind {
	case "smallint", "int", "bigint", "money", "amount", "real", "double", "flag":
		return formatNumber(strings.NewReplacer("true", "1", "false", "0").Replace(text))
	case "json":
		return strconv.Quote(jsonSpaces.Replace(text))
	default:
		return strconv.Quote(text)
	}
}

// bsonValue returns a field in the form of [sqlValue].
func bsonValue(kind string, v bson.RawValue) string {
	switch v.Type {
	case 0, bson.TypeNull:
		return "NULL"
	case bson.TypeInt32, bson.TypeInt64:
		if unit, ok := timeUnits[kind]; ok {
			return formatTime(time.UnixMicro(v.AsInt64() * unit.Microseconds()))
		}
		return fmt.Sprint(v.AsInt64())
	case bson.TypeDouble:
		return formatNumber(fmt.Sprint(v.Double()))
	case bson.TypeDecimal128:
		return formatNumber(v.Decimal128().String())
	case bson.TypeBoolean:
		return sqlValue("flag", fmt.Sprint(v.Boolean()))
	case bson.TypeDateTime:
		return formatTime(v.Time())
	case bson.TypeBinary:
		_, data := v.Binary()
		return strconv.Quote(string(data))
	case bson.TypeArray:
		return strconv.Quote(strings.NewReplacer("[", "{", "]", "}").Replace(v.String()))
	case bson.TypeString:
		if kind == "instant" || kind == "json" {
			return sqlValue(kind, v.StringValue())
		}
		return strconv.Quote(v.StringValue())
	default:
		return v.String()
	}
}

func formatTime(at time.Time) string { return at.UTC().Format(time.RFC3339Nano) }

// formatNumber returns a number as an exact fraction.
func formatNumber(text string) string {
	if number, ok := new(big.Rat).SetString(text); ok {
		return number.RatString()
	}
	return text
}
