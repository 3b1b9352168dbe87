package main

import (
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/mongodb"
	"github.com/weirstream/weir/streams"
)

// The fields that are read from the collection orders.
type (
	order struct {
		Customer bson.ObjectID `bson:"customer"`
		PlacedAt time.Time     `bson:"placedAt"`
		Items    []item        `bson:"items"`
	}
	item struct {
		Price    data.Decimal `bson:"price"`
		Quantity int64        `bson:"quantity"`
	}
)

// The _id and the other fields of the collection spending.
type (
	customerDay struct {
		Customer bson.ObjectID `bson:"customer"`
		Day      time.Time     `bson:"day"`
	}
	sum struct {
		Total  data.Decimal `bson:"total"`
		Orders int64        `bson:"orders"`
	}
)

func (o order) total() (total data.Decimal) {
	for _, i := range o.Items {
		total = total.Add(i.Price.Mul(data.NewDecimal(i.Quantity, 0)))
	}
	return total
}

func topology() (*streams.Topology, error) {
	b := streams.NewBuilder()
	orders := streams.TableFromChanges(b, "shop.orders", mongodb.Key[bson.ObjectID](), mongodb.Serde[mongodb.Change[order]]())

	id, document := mongodb.Key[customerDay](), mongodb.Serde[sum]()
	spending := streams.GroupTableBy(orders, func(_ bson.ObjectID, o order) (customerDay, sum) {
		return customerDay{o.Customer, o.PlacedAt.Truncate(24 * time.Hour)}, sum{o.total(), 1}
	}, id, document).Reduce(
		func(a, b sum) sum { return sum{a.Total.Add(b.Total), a.Orders + b.Orders} },
		func(a, b sum) sum { return sum{a.Total.Sub(b.Total), a.Orders - b.Orders} },
		streams.DeleteWhen(func(s sum) bool { return s.Orders == 0 }))
	spending.ToStream().To("spending", id, document)
	return b.Build()
}
