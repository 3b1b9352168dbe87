package schemaclient

import (
	"context"
	"errors"
	"sync"
)

// Guard keeps all writers of the process from registering schemas for some topics. A serde can be wrapped, so nothing else finds them all.
type Guard struct {
	Covers  func(topic string) bool
	Refused func(subject string) // is called for a schema that the registry does not have
}

var activeGuards sync.Map //nolint:gochecknoglobals // see Guard

var errGuarded = errors.New("a trial is running in this process, and must not register a schema")

// Start puts the guard into effect.
func (g *Guard) Start() { activeGuards.Store(g, nil) }

// Stop ends its effect.
func (g *Guard) Stop() { activeGuards.Delete(g) }

type guardsKey struct{}

func withGuards(ctx context.Context, topic string) context.Context {
	var guards []*Guard
	for key := range activeGuards.Range {
		if g, _ := key.(*Guard); g.Covers(topic) {
			guards = append(guards, g)
		}
	}
	return context.WithValue(ctx, guardsKey{}, guards)
}

func guardsOf(ctx context.Context) []*Guard {
	guards, _ := ctx.Value(guardsKey{}).([]*Guard)
	return guards
}
