package streams_test

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/weirstream/weir/streams"
	"github.com/weirstream/weir/streams/serde"
	"github.com/weirstream/weir/streams/streamstest"
)

var errTimeout = errors.New("shop request timed out")

// This handler retries timeouts and sends all other failed records to the dead-letter topic.
func ExampleErrorHandler() {
	onError := func(e streams.ErrorEvent) streams.Decision {
		if errors.Is(e.Err, errTimeout) && e.Attempts < 5 {
			return streams.Retry
		}
		return streams.DeadLetter
	}

	b := streams.NewBuilder()
	streams.From(b, "orders", serde.String(), serde.JSON[int]()).To("accepted", serde.String(), serde.JSON[int]())
	topology, err := b.Build()
	if err != nil {
		panic(err)
	}
	d, err := streamstest.New(topology, streamstest.OnError(onError))
	if err != nil {
		panic(err)
	}
	in := streamstest.Input(d, "orders", serde.String(), serde.String())
	for i, value := range []string{"12", "a dozen", "13"} {
		if err := in.Pipe("order "+strconv.Itoa(i), value, 1); err != nil {
			panic(err)
		}
	}
	for _, m := range d.Drain() {
		fmt.Println(m.Topic, string(m.Value))
	}
	// Output:
	// accepted 12
	// dlq.test a dozen
	// accepted 13
}
