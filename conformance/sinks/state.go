package sinks

import "context"

// MemoryState is a connector's state for a task that runs without a worker.
type MemoryState map[string]string

// Get returns a value, or "".
func (m MemoryState) Get(_ context.Context, key string) (string, error) { return m[key], nil }

// Set stores a value.
func (m MemoryState) Set(_ context.Context, key, value string) error { m[key] = value; return nil }

// GroupTopics returns no topics.
func (m MemoryState) GroupTopics(context.Context) ([]string, error) { return nil, nil }
