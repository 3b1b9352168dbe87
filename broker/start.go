package broker

import (
	"context"
	"errors"
)

// Start runs a node in the background, and returns once it is ready. ctx only limits that wait, so the node's clients can finish after it
// is done. stop shuts the node down, and returns the result of [Node.Run]. It must be called once.
func Start(ctx context.Context, c Config) (_ *Node, stop func() error, _ error) {
	node, err := New(c)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, nil, err
	}
	serving, cancel := context.WithCancel(context.WithoutCancel(ctx))
	served := make(chan error, 1)
	go func() { served <- node.Run(serving) }()
	stop = func() error {
		cancel()
		return <-served
	}
	select {
	case <-node.Ready():
		return node, stop, nil
	case err := <-served:
		cancel()
		return nil, nil, err
	case <-ctx.Done():
		return nil, nil, errors.Join(ctx.Err(), stop())
	}
}
