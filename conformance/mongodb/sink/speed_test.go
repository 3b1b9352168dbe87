package sink

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/weirstream/weir/conformance/sinks"
)

type order struct {
	Key      string  `json:"-"        bson:"_id"`
	ID       int64   `json:"id"       bson:"id"`
	Customer string  `json:"customer" bson:"customer"`
	Amount   float64 `json:"amount"   bson:"amount"`
	Paid     bool    `json:"paid"     bson:"paid"`
	Note     string  `json:"note"     bson:"note"`
}

// BenchmarkReplace compares the sink with a program that sends the same upserts with BulkWrite, at least once.
func BenchmarkReplace(b *testing.B) {
	compare(b, "ReplaceOneDefaultStrategy", 40_000, func(o *order) mongo.WriteModel {
		return mongo.NewReplaceOneModel().SetFilter(bson.D{{Key: "_id", Value: o.Key}}).SetReplacement(o).SetUpsert(true)
	})
}

func BenchmarkInsert(b *testing.B) {
	compare(b, "InsertOneDefaultStrategy", 100_000, func(o *order) mongo.WriteModel { return mongo.NewInsertOneModel().SetDocument(o) })
}

func compare(b *testing.B, model string, records int, newWrite func(*order) mongo.WriteModel) {
	d := use(b, replicaSet, "collection=t", ids+"FullKeyStrategy", models+model)
	sinks.Compare(b, sinks.Comparison{
		Target:  sinks.Target{Config: func(string) map[string]string { return d.config() }},
		Records: records,
		Plain: func(string) func(context.Context, []*kgo.Record) error {
			return func(ctx context.Context, records []*kgo.Record) (err error) {
				writes := make([]mongo.WriteModel, len(records))
				for i, r := range records {
					o := &order{Key: string(r.Key)}
					if err := json.Unmarshal(r.Value, o); err != nil {
						return err
					}
					writes[i] = newWrite(o)
				}
				if len(writes) > 0 {
					_, err = d.Collection("t").BulkWrite(ctx, writes)
				}
				return err
			}
		},
		Verify: func(_ string, records int) {
			if got := d.count(`{paid: true, amount: 12.5}`); got != records {
				b.Fatalf("got %d documents, want %d", got, records)
			}
			d.run(`{drop: "t"}`)
		},
	})
}
