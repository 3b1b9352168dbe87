package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// order is a row of the orders table, and the payload of its events.
type order struct {
	ID     int64  `json:"id"`
	Item   string `json:"item"`
	Status string `json:"status"` // placed, paid, shipped
}

// shop places orders and advances them, with a few open at a time, until all are shipped.
func shop(ctx context.Context, db *pgx.Conn, orders int) error {
	const minOpen = 5
	for n := range orders {
		if err := place(ctx, db, fmt.Sprintf("item %d", n+1)); err != nil {
			return err
		}
		for range 2 {
			if n < minOpen {
				break
			}
			if _, err := advance(ctx, db); err != nil {
				return err
			}
		}
	}
	for {
		if advanced, err := advance(ctx, db); err != nil || !advanced {
			return err
		}
	}
}

// place writes an order and its event in one transaction: there is never one without the other.
func place(ctx context.Context, db *pgx.Conn, item string) error {
	return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		o := order{Item: item, Status: "placed"}
		err := tx.QueryRow(ctx, "insert into outbox_example.orders (item, status) values ($1, $2) returning id", o.Item, o.Status).Scan(&o.ID)
		if err != nil {
			return err
		}
		return writeEvent(ctx, tx, o)
	})
}

// advance moves a random open order to its next status. It reports whether there was one.
func advance(ctx context.Context, db *pgx.Conn) (advanced bool, err error) {
	err = pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
		var o order
		err := tx.QueryRow(ctx, `
			update outbox_example.orders set status = case status when 'placed' then 'paid' else 'shipped' end
			where id = (select id from outbox_example.orders where status <> 'shipped' order by random() limit 1 for update)
			returning id, item, status`).Scan(&o.ID, &o.Item, &o.Status)
		if err != nil {
			return err
		}
		return writeEvent(ctx, tx, o)
	})
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	return err == nil, err
}

// writeEvent inserts an event into the outbox. The connector publishes it once the transaction commits.
func writeEvent(ctx context.Context, tx pgx.Tx, o order) error {
	_, err := tx.Exec(ctx, "insert into outbox_example.outbox (aggregatetype, aggregateid, type, payload) values ('order', $1, $2, $3)", fmt.Sprint(o.ID), "order "+o.Status, o)
	return err
}
