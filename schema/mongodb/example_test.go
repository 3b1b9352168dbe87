package mongodb_test

import (
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/mongodb"
	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/streamstest"
)

type Order struct {
	ID       bson.ObjectID `bson:"_id"`
	Total    data.Decimal  `bson:"total"`
	PlacedAt time.Time     `bson:"placedAt"`
	Tags     []string      `bson:"tags,omitempty"`
}

// A table follows a collection, also through an update that names only the changed fields.
func Example() {
	b := streams.NewBuilder()
	orders := streams.TableFromChanges(b, "shop.orders", mongodb.Key[bson.ObjectID](), mongodb.Serde[mongodb.Change[Order]]())
	orders.ToStream().To("copy", mongodb.Key[bson.ObjectID](), mongodb.Serde[Order]())
	topology, _ := b.Build()
	d, _ := streamstest.New(topology)
	defer d.Close()

	const id = `"_id": {"$oid": "67c2cd100000000000000001"}`
	for _, event := range []string{
		`{"_id": {"_data": "01"}, "operationType": "insert", "fullDocument": {` + id + `, "total": {"$numberDecimal": "12.50"}, "tags": []}}`,
		`{"_id": {"_data": "02"}, "operationType": "update", "updateDescription": {"updatedFields": {"tags.0": "gift"}}}`,
	} {
		if err := d.PipeMessage(streams.Message{Topic: "shop.orders", Key: []byte("{" + id + "}"), Value: []byte(event)}); err != nil {
			fmt.Println(err)
		}
	}
	for _, m := range d.Drain() {
		order, err := mongodb.Serde[Order]().Decode(m.Topic, m.Value)
		fmt.Println(order.Total, order.Tags, err)
	}
	// Output:
	// 12.50 [] <nil>
	// 12.50 [gift] <nil>
}

// A consumer sees each event. This one is in SimplifiedJson.
func ExampleChange() {
	const event = `{"_id": {"_data": "01"}, "operationType": "insert", "ns": {"db": "shop", "coll": "orders"},
		"fullDocument": {"_id": "67c2cd100000000000000001", "total": "12.50", "placedAt": "2025-03-01T09:00:00Z"}}`
	c, err := mongodb.Serde[mongodb.Change[Order]]().Decode("shop.orders", []byte(event))
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println(c.Op, c.Collection, c.After.ID.Hex(), c.After.Total, c.After.PlacedAt)
	// Output: insert orders 67c2cd100000000000000001 12.50 2025-03-01 09:00:00 +0000 UTC
}

// A struct is a compound _id.
func ExampleKey() {
	type productDay struct {
		Product string    `bson:"product"`
		Day     time.Time `bson:"day"`
	}
	key, err := mongodb.Key[productDay]().Append(nil, "sales", productDay{"tea", time.Date(2025, 3, 1, 0, 0, 0, 0, time.UTC)})
	fmt.Println(string(key), err)
	// Output: {"_id": {"product": "tea", "day": {"$date": {"$numberLong": "1740787200000"}}}} <nil>
}
