package login

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

func TestUnreachableBrokersAreNotAFailedLogin(t *testing.T) {
	t.Parallel()
	k, dials := newFake(t, nil), 0
	refuse := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
		dials++
		return nil, errors.New("connection refused")
	})
	k.gate.ask = (&brokers{cluster: kafka.Cluster{Brokers: []string{"a:1", "b:1"}, Options: []kgo.Opt{refuse}}}).ask
	const requests = addressBurst + 1
	for range requests {
		if w := send(t.Context(), api(k.gate), "GET /look", basic("ann", "right"), "192.0.2.1"); w.Code != http.StatusServiceUnavailable {
			t.Fatal(w.Code, w.Body)
		}
	}
	if dials < 2*requests {
		t.Errorf("%d dials; each request must try both brokers", dials)
	}
}
