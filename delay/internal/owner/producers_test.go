package owner

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/kafka"
)

// TestOwnersThatOpenAtTheSameTime interleaves two owners so that each holds one of the two producers. Only one owner can
// send, and it is fenced on its next transaction.
func TestOwnersThatOpenAtTheSameTime(t *testing.T) {
	k, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	cluster := kafka.Cluster{Brokers: k.ListenAddrs()}
	openProducer := func(n int) (*kafka.TxnProducer, error) {
		return kafka.OpenTxnProducer(t.Context(), cluster, fmt.Sprintf("pair-%d", n), time.Minute)
	}
	var slow, fast producerPair
	defer slow.close()
	defer fast.close()
	if err := slow.open(func(n int) (*kafka.TxnProducer, error) {
		if n == 1 {
			if err := fast.open(openProducer); err != nil {
				return nil, err
			}
		}
		return openProducer(n)
	}); err != nil {
		t.Fatal(err)
	}
	cl, err := cluster.Client(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if _, err := kadm.NewClient(cl).CreateTopic(t.Context(), 1, 1, nil, "sent"); err != nil {
		t.Fatal(err)
	}
	send := func(u *producerPair) error {
		err := u.current.Send(t.Context(), []*kgo.Record{{Topic: "sent", Value: []byte("x")}}, false)
		if err == nil {
			err = u.commit(t.Context())
		}
		return err
	}
	fenced := func(err error) bool {
		return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch)
	}
	if err := send(&slow); !fenced(err) {
		t.Errorf("an owner without the first producer sends: %v", err)
	}
	if err := send(&fast); err != nil {
		t.Errorf("the owner of the first producer does not send: %v", err)
	}
	if err := send(&fast); !fenced(err) {
		t.Errorf("it continues without the second producer: %v", err)
	}
}
