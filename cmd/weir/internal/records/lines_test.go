package records

import (
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
)

// TestTimeoutCountsFromSending uses a record with an old timestamp.
func TestTimeoutCountsFromSending(t *testing.T) {
	t.Parallel()
	for _, input := range []string{inputText, inputJSON} {
		t.Run(input, func(t *testing.T) { testTimeout(t, input) })
	}
}

func testTimeout(t *testing.T, input string) {
	synctest.Test(t, func(t *testing.T) {
		c := &cli.CLI{Streams: cli.Streams{Err: io.Discard}}
		f := &produceFlags{input: input, codec: "none", acks: "all", partition: -1}
		opts, err := f.options(c, "t")
		if err != nil {
			t.Fatal(err)
		}
		hang := func(ctx context.Context, _, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		client, err := kgo.NewClient(append(opts, kgo.Dialer(hang))...)
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		p, start := lineProducer{cli: c, flags: f, client: client}, time.Now()
		_, err = p.produceAll(t.Context(), strings.NewReader(`{"timestamp_ms":1,"value":"v"}`))
		if !errors.Is(err, kgo.ErrRecordTimeout) || !strings.HasPrefix(err.Error(), "line 1: ") || time.Since(start) < deliveryTimeout {
			t.Errorf("%v after %s", err, time.Since(start))
		}
	})
}
