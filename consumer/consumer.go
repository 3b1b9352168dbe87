// Package consumer handles the records of topics. It is for programs that consume and need no more: several
// handlers at a time for each partition, in order where order counts, with retries, dead letters and
// progress that is never ahead of the work.
//
//	err := consumer.Run(ctx, consumer.Config{
//		Brokers: []string{"localhost:9092"},
//		Group:   "mailer",
//		Topics:  []string{"orders"},
//	}, func(ctx context.Context, r *consumer.Record, out *consumer.Output) error {
//		return send(ctx, r.Value)
//	})
//
// It works on any Kafka from version 2.5 on.
package consumer

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Handler handles one record. It is called from several goroutines at once, though never for two records
// that have to keep their order.
//
// A nil error means that the record is done: the records sent to out count, and the record does not come
// again, except at least once after a crash. With any other error, and after a panic, what was sent
// to out is dropped, and the record is tried again as [Config.Retries] or [RetryAfter] says. After the last attempt,
// or at once if the error is [Dead], it goes to the dead letters.
//
// ctx ends when the partition belongs to another member of the group, or when the time to stop is
// over; a record that fails after that was not tried. It also ends at [Config.HandlerTimeout], and that attempt counts.
// r is the handler's to keep and to change, but for the bytes that it shares with the next try; out is not.
type Handler func(ctx context.Context, r *Record, out *Output) error

// Run handles records until ctx ends. It is [New] and [Consumer.Run] in one.
func Run(ctx context.Context, config Config, handle Handler) error {
	c, err := New(config, handle)
	if err != nil {
		return err
	}
	return c.Run(ctx)
}

// Consumer is one member of a group. Its methods may be called from any goroutine.
type Consumer struct {
	config Config
	handle Handler

	mu      sync.Mutex
	ran     bool
	paused  bool
	session *session // nil before it runs
}

// New checks the configuration, and connects to nothing. An error is an [ErrConfig].
func New(config Config, handle Handler) (*Consumer, error) {
	config, err := config.withDefaults()
	if err != nil {
		return nil, err
	}
	if handle == nil {
		return nil, fmt.Errorf("%w: there is no handler", ErrConfig)
	}
	if handle, err = config.wrap(handle); err != nil {
		return nil, err
	}
	return &Consumer{config: config, handle: handle}, nil
}

// Run handles records until ctx ends; it is called once. At the end it lets the handlers that run finish, for
// [Config.StopTimeout] at most, commits their progress and leaves the group. It returns an error
// if it cannot go on without a change: a topic is missing, a right, or room for a dead letter. What it was
// about is not committed, and comes again. While Kafka cannot be reached it tries again.
func (c *Consumer) Run(ctx context.Context) error {
	c.mu.Lock()
	if c.ran {
		c.mu.Unlock()
		return errors.New("the consumer ran before: make a new one")
	}
	c.ran = true
	c.mu.Unlock()
	if err := c.run(ctx); err != nil {
		return fmt.Errorf("consumer %s: %w", c.config.Group, err)
	}
	return nil
}

func (c *Consumer) run(ctx context.Context) error {
	topics, err := prepare(ctx, &c.config)
	if err != nil {
		if ctx.Err() != nil {
			return nil //nolint:nilerr // it was told to stop
		}
		return err
	}
	s := newSession(ctx, &c.config, c.handle, topics)
	c.mu.Lock()
	c.session = s
	s.pause(c.paused)
	c.mu.Unlock()
	return s.run(ctx)
}

// Pause lets no more handlers begin until Resume is called. Those that run go on, and the consumer keeps
// its partitions.
func (c *Consumer) Pause() { c.pause(true) }

// Resume ends a pause.
func (c *Consumer) Resume() { c.pause(false) }

func (c *Consumer) pause(paused bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.paused = paused; c.session != nil {
		c.session.pause(paused)
	}
}

// Stats returns how far the consumer is. Before it runs they are zero.
func (c *Consumer) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == nil {
		return Stats{}
	}
	return c.session.stats()
}
