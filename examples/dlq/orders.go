package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/weirstream/weir/consumer"
)

// order is the value of a record in the orders topic.
type order struct {
	ID    int    `json:"id"`
	Price string `json:"price"`
}

// priceParser parses a price.
type priceParser func(string) (float64, error)

// parsePrice is the original parser, which fails on a decimal comma.
func parsePrice(text string) (float64, error) { return strconv.ParseFloat(text, 64) }

// parsePriceFixed also accepts a decimal comma.
func parsePriceFixed(text string) (float64, error) {
	return parsePrice(strings.Replace(text, ",", ".", 1))
}

var errBank = errors.New("the bank is not responding")

// charge returns the order handler. The bank is unreliable: every tenth order needs a second attempt.
func charge(price priceParser) consumer.Handler {
	return func(ctx context.Context, r *consumer.Record, out *consumer.Output) error {
		var o order
		if err := json.Unmarshal(r.Value, &o); err != nil {
			return consumer.Dead(fmt.Errorf("invalid order: %w", err)) // a retry would not help
		}
		amount, err := price(o.Price)
		if err != nil {
			return consumer.Dead(fmt.Errorf("the price %q is not a number", o.Price))
		}
		if o.ID%10 == 5 && consumer.Attempt(ctx) == 1 {
			return errBank // any other error is retried
		}
		out.Send(&consumer.Record{Topic: chargedTopic, Key: r.Key, Value: strconv.AppendFloat(nil, amount, 'f', 2, 64)})
		return nil
	}
}
