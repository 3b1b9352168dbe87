package broker_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"

	"github.com/weirstream/weir/broker"
)

func dial(address string) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	return conn.Close()
}

// This example embeds a broker in a program. It serves any Kafka client until it is stopped.
func Example() {
	dir, err := os.MkdirTemp("", "broker-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)

	node, stop, err := broker.Start(context.Background(), broker.Config{Dir: dir, Listen: "127.0.0.1:0"})
	if err != nil {
		log.Fatal(err)
	}
	address := node.ClientAddr()

	fmt.Println("a client dials it:", dial(address))
	fmt.Println("ended with", stop())
	// Output:
	// a client dials it: <nil>
	// ended with <nil>
}

// The properties also work on a secured node. Pass them as ClientProperties to streams and consumer, or as Properties to connect.
func ExampleNode_ClientProperties() {
	dir, err := os.MkdirTemp("", "broker-")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx, stop := context.WithCancel(context.Background())
	defer stop()

	node, err := broker.New(broker.Config{Dir: dir, Properties: map[string]string{
		"listeners": "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms": "SCRAM-SHA-512",
	}})
	if err != nil {
		log.Fatal(err)
	}
	_, err = node.ClientProperties()
	fmt.Println(err)
	ended := make(chan error, 1)
	go func() { ended <- node.Run(ctx) }()
	select {
	case <-node.Ready():
	case err := <-ended:
		log.Fatal(err)
	}

	properties, err := node.ClientProperties()
	fmt.Println(properties["security.protocol"], properties["sasl.mechanism"], err)
	stop()
	<-ended
	// Output:
	// the node is not ready
	// SASL_PLAINTEXT SCRAM-SHA-512 <nil>
}
