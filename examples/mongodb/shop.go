package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// runShop runs a command on the database shop, with the driver alone.
func runShop(ctx context.Context, uri, name string) (err error) {
	command, ok := map[string]func(context.Context, *mongo.Database) error{"load": load, "change": change, "show": show}[name]
	if !ok {
		return fmt.Errorf("unknown command %q; use load, change or show", name)
	}
	client, err := mongo.Connect(options.Client().ApplyURI(uri))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, client.Disconnect(ctx)) }()
	return command(ctx, client.Database("shop"))
}

// load inserts four orders of two customers.
func load(ctx context.Context, shop *mongo.Database) error {
	if err := initiate(ctx, shop.Client().Database("admin")); err != nil {
		return fmt.Errorf("start the replica set: %w", err)
	}
	newOrder := func(n, customer byte, day int, items ...bson.M) bson.M {
		return bson.M{"_id": objectID(n), "customer": objectID(customer), "placedAt": time.Date(2025, 3, day, 9, 0, 0, 0, time.UTC), "items": items}
	}
	_, err := shop.Collection("orders").InsertMany(ctx, []bson.M{
		newOrder(1, 0xa, 1, newItem("tea", "4.10", 3), newItem("salt", "1.20", 1)),
		newOrder(2, 0xa, 1, newItem("cocoa", "9.90", 1)),
		newOrder(3, 0xb, 1, newItem("coffee", "15.00", 2)),
		newOrder(4, 0xb, 2, newItem("tea", "4.10", 1)),
	})
	return err
}

// initiate makes a new server a replica set of one member, and waits until it takes writes.
func initiate(ctx context.Context, admin *mongo.Database) error {
	const alreadyInitialized = 23
	err := admin.RunCommand(ctx, bson.M{"replSetInitiate": bson.M{}}).Err()
	if failed, ok := errors.AsType[mongo.ServerError](err); err != nil && (!ok || !failed.HasErrorCode(alreadyInitialized)) {
		return err
	}
	for range 300 {
		var hello struct{ IsWritablePrimary bool }
		if err := admin.RunCommand(ctx, bson.M{"hello": 1}).Decode(&hello); err != nil || hello.IsWritablePrimary {
			return err
		}
		time.Sleep(100 * time.Millisecond)
	}
	return errors.New("the server is not the primary")
}

// change adds an item to one order, changes a quantity in another, and deletes a third.
func change(ctx context.Context, shop *mongo.Database) error {
	orders := shop.Collection("orders")
	_, pushErr := orders.UpdateByID(ctx, objectID(2), bson.M{"$push": bson.M{"items": newItem("sugar", "0.10", 3)}})
	_, incErr := orders.UpdateByID(ctx, objectID(3), bson.M{"$inc": bson.M{"items.0.quantity": 1}})
	_, deleteErr := orders.DeleteOne(ctx, bson.M{"_id": objectID(4)})
	return errors.Join(pushErr, incErr, deleteErr)
}

// show prints the collection spending in extended JSON.
func show(ctx context.Context, shop *mongo.Database) error {
	cursor, err := shop.Collection("spending").Find(ctx, bson.M{}, options.Find().SetSort(bson.M{"_id": 1}))
	if err != nil {
		return err
	}
	for cursor.Next(ctx) {
		text, err := bson.MarshalExtJSON(cursor.Current, false, false)
		if err != nil {
			return err
		}
		fmt.Println(string(text))
	}
	return cursor.Err()
}

func objectID(n byte) bson.ObjectID { return bson.ObjectID{11: n} }

func newItem(product, price string, quantity int) bson.M {
	decimal, _ := bson.ParseDecimal128(price) // the callers pass constants
	return bson.M{"product": product, "price": decimal, "quantity": quantity}
}
