package rows_test

import (
	"fmt"
	"time"

	"github.com/weirstream/weir/schema/data"
	"github.com/weirstream/weir/schema/rows"
)

// Without the envelope, tags give the scale of a decimal and the unit of a time.
func ExampleSerde() {
	type Order struct {
		ID       int64
		Total    data.Decimal `row:",scale=2,base64"`
		PlacedAt time.Time    `row:",millis"`
		Note     *string
	}
	o, err := rows.Serde[Order]().Decode("orders", []byte(`{"id":7,"total":"BOI=","placed_at":1700000000000,"note":null}`))
	fmt.Println(o.ID, o.Total, o.PlacedAt, o.Note, err)
	// Output: 7 12.50 2023-11-14 22:13:20 +0000 UTC <nil> <nil>
}

func ExampleChange() {
	type Customer struct {
		ID   int64
		Name string
	}
	event := `{"before":null,"after":{"id":1,"name":"Ada"},"source":{"table":"customers"},"op":"u"}`
	c, err := rows.Serde[rows.Change[Customer]]().Decode("shop.public.customers", []byte(event))
	fmt.Println(c.Op == rows.Update, c.Source.Table, c.After.Name, err)
	// Output: true customers Ada <nil>
}

func ExampleCodec_Append() {
	type Total struct {
		CustomerID int64
		Sum        data.Decimal `row:",scale=2,precision=12"`
		Day        time.Time    `row:",date"`
	}
	totals := rows.Serde[Total]()
	record, _ := totals.Append(nil, "totals", Total{7, data.NewDecimal(125, 1), time.Date(2026, 1, 2, 9, 0, 0, 0, time.UTC)})
	fmt.Println(totals.Decode("totals", record))
	// Output: {7 12.50 2026-01-02 00:00:00 +0000 UTC} <nil>
}

func ExampleColumn() {
	key, err := rows.Serde[int64](rows.Column("id")).Append(nil, "totals", 7)
	fmt.Println(string(key), err)
	// Output: {"schema":{"type":"struct","fields":[{"type":"int64","optional":false,"field":"id"}],"optional":false},"payload":{"id":7}} <nil>
}
