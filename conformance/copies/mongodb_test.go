package copies

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/internal/testing/testkit"
	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/conformance/rig"
)

var mongoDB = rig.NewMongoDB(1)

// TestCopyInMongoDBEqualsSource has the MongoDB sink read the change events. A row is a document whose _id has the key's columns.
func TestCopyInMongoDBEqualsSource(t *testing.T) {
	t.Parallel()
	testkit.Soak(t, "it repeats all seeds with another sink")
	mongoDB.Use(t)
	runSeeds(t, func(seed uint64) route {
		r := captureRoute(seed)
		if r.flattened, r.schemaless, r.documents = "", false, true; r.topics == plainKeys {
			r.topics = expiring
		}
		return r
	})
}

func (s *site) mongoSinkConfig(name string) config {
	handler := s.either("postgres.PostgresHandler", "mysql.MysqlHandler")
	if s.capitals {
		handler = "RdbmsHandler"
	}
	return config{
		"connector.class": "com.mongodb.kafka.connect.MongoSinkConnector", "connection.uri": mongoDB.URI(), "database": s.copyName(name),
		"topics.regex": copiedTopics, "consumer.override.metadata.max.age.ms": 500,
		"change.data.capture.handler": "com.mongodb.kafka.connect.sink.cdc.debezium.rdbms." + handler,
		"transforms":                  "table", "transforms.table.type": "org.apache.kafka.connect.transforms.RegexRouter",
		"transforms.table.regex": `.*\.[tT](.*)`, "transforms.table.replacement": "t$1", // a server may fold the names of its tables
	}
}

// documentRows returns the documents of a table as rows.
func (s *site) documentRows(sink string, t *table) (rows []row, err error) {
	cursor, err := mongoDB.Client.Database(s.copyName(sink)).Collection(strings.ToLower(t.name)).Find(s.t.Context(), bson.D{})
	if err != nil {
		return nil, err
	}
	var documents []bson.Raw
	if err := cursor.All(s.t.Context(), &documents); err != nil {
		return nil, err
	}
	for _, document := range documents {
		r := row{}
		for _, part := range []bson.Raw{document, document.Lookup("_id").Document()} {
			elements, err := part.Elements()
			s.must(err)
			for _, e := range elements {
				if e.Key() != "_id" && e.Value().Type != bson.TypeNull {
					r[e.Key()] = bsonText(t.kindOf(e.Key()), e.Value())
				}
			}
		}
		rows = append(rows, r)
	}
	return rows, nil
}

func bsonText(kind string, v bson.RawValue) string {
	switch v.Type {
	case bson.TypeInt32, bson.TypeInt64:
		return numberText(fmt.Sprint(v.AsInt64()), "", kind)
	case bson.TypeDouble:
		return fmt.Sprint(v.Double())
	case bson.TypeDecimal128:
		return v.Decimal128().String()
	case bson.TypeDateTime:
		return formatTime(v.Time())
	case bson.TypeBinary:
		_, data := v.Binary()
		return string(data)
	case bson.TypeString:
		return v.StringValue()
	default:
		return v.String()
	}
}
