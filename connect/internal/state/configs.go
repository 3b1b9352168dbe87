// Package state encodes the records of a Connect cluster's config, offset and status topics, in Kafka Connect's formats,
// and builds in-memory views from them. It makes no decisions and performs no I/O.
package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Target is the target state of a connector.
type Target string

// The target states.
const (
	Started Target = "STARTED"
	Paused  Target = "PAUSED"
	Stopped Target = "STOPPED"
)

// Connector is the stored configuration of one connector.
type Connector struct {
	Config map[string]string
	Target Target
	Tasks  []map[string]string // nil until task configurations are committed
	// TasksComplete is false if compaction removed some task configurations of the last commit. They must then be
	// regenerated.
	TasksComplete bool
	// ZombiesFenced is false from the time new task configurations are committed until the producers of all earlier tasks
	// are fenced. Source tasks must not start before then, because a zombie task may still be reading the same data.
	ZombiesFenced    bool
	FencingTaskCount int // task count in the last fencing record: the producers to fence next time
	Version          int // incremented on each change
}

// Restart is a request for an immediate restart.
type Restart struct {
	Connector  string
	Tasks      bool // also restart the tasks
	Task       int  // restart only this task; -1 for none
	OnlyFailed bool
}

// Configs is the view of the config topic. The zero value is empty.
type Configs struct {
	connectors map[string]*Connector
	deferred   map[string]map[int]map[string]string // task configurations that are not committed yet
	targets    map[string]Target                    // may include connectors whose configuration comes later in the topic
	loggers    map[string]string
	defaults   map[string]Defaults
}

// Names returns the connectors, sorted.
func (c *Configs) Names() []string { return slices.Sorted(maps.Keys(c.connectors)) }

// Connector returns a copy of one connector. Its maps are shared and never change.
func (c *Configs) Connector(name string) (Connector, bool) {
	x, ok := c.connectors[name]
	if !ok {
		return Connector{}, false
	}
	connector := *x
	connector.Target = c.target(name)
	return connector, true
}

func (c *Configs) target(name string) Target {
	if t := c.targets[name]; t != "" {
		return t
	}
	return Started
}

// Loggers returns the levels that were set for all workers.
func (c *Configs) Loggers() map[string]string { return maps.Clone(c.loggers) }

// The key prefixes of the config topic.
const (
	connectorKey = "connector-"
	taskKey      = "task-"
	commitKey    = "commit-"
	targetKey    = "target-state-"
	fencingKey   = "tasks-fencing-"
	restartKey   = "restart-connector-"
	loggerKey    = "logger-cluster-"
)

// Apply applies a record, and returns the restart that it requests, if any. Records of unknown types, such as those of
// Java workers, are ignored.
func (c *Configs) Apply(key string, value []byte) (*Restart, error) {
	if c.connectors == nil {
		c.connectors, c.deferred = map[string]*Connector{}, map[string]map[int]map[string]string{}
		c.targets, c.loggers, c.defaults = map[string]Target{}, map[string]string{}, map[string]Defaults{}
	}
	for _, kind := range []struct {
		prefix string
		apply  func(name string, value []byte) error
	}{
		{connectorKey, c.applyConnector},
		{taskKey, c.applyTask},
		{commitKey, c.applyCommit},
		{targetKey, c.applyTarget},
		{fencingKey, c.applyFencing},
		{loggerKey, c.applyLogger},
		{defaultsKey, c.applyDefaults},
	} {
		if name, ok := strings.CutPrefix(key, kind.prefix); ok {
			if err := kind.apply(name, value); err != nil {
				return nil, fmt.Errorf("record %s: %w", key, err)
			}
			return nil, nil
		}
	}
	if name, ok := strings.CutPrefix(key, restartKey); ok && value != nil {
		return readRestart(name, value)
	}
	return nil, nil
}

type properties struct {
	Properties map[string]string `json:"properties"`
}

func (c *Configs) applyConnector(name string, value []byte) error {
	if value == nil {
		delete(c.connectors, name)
		delete(c.deferred, name)
		return nil
	}
	var p properties
	if err := json.Unmarshal(value, &p); err != nil {
		return err
	}
	x := c.connectors[name]
	if x == nil {
		x = &Connector{TasksComplete: true}
		c.connectors[name] = x
	}
	x.Config = p.Properties
	x.Version++
	return nil
}

// applyTask buffers a task configuration until the connector's commit record arrives.
func (c *Configs) applyTask(name string, value []byte) error {
	dash := strings.LastIndexByte(name, '-') // connector names may contain dashes
	if dash < 0 || value == nil {
		return nil
	}
	n, err := strconv.Atoi(name[dash+1:])
	if err != nil {
		return err
	}
	var p properties
	if err := json.Unmarshal(value, &p); err != nil {
		return err
	}
	name = name[:dash]
	if c.deferred[name] == nil {
		c.deferred[name] = map[int]map[string]string{}
	}
	c.deferred[name][n] = p.Properties
	return nil
}

func (c *Configs) applyCommit(name string, value []byte) error {
	x := c.connectors[name]
	if x == nil || value == nil {
		return nil
	}
	var commit struct {
		Tasks int `json:"tasks"`
	}
	if err := json.Unmarshal(value, &commit); err != nil {
		return err
	}
	tasks := make([]map[string]string, 0, len(c.deferred[name]))
	for n := 0; n < commit.Tasks && c.deferred[name][n] != nil; n++ {
		tasks = append(tasks, c.deferred[name][n])
	}
	x.TasksComplete = len(tasks) == commit.Tasks
	if !x.TasksComplete {
		return nil
	}
	x.Tasks, x.ZombiesFenced = tasks, false
	x.Version++
	delete(c.deferred, name)
	return nil
}

func (c *Configs) applyTarget(name string, value []byte) error {
	if value == nil {
		delete(c.targets, name)
		return nil
	}
	var t struct {
		State Target `json:"state"`
		V2    Target `json:"state.v2"`
	}
	if err := json.Unmarshal(value, &t); err != nil {
		return err
	}
	if t.V2 != "" {
		t.State = t.V2
	}
	c.targets[name] = t.State
	return nil
}

func (c *Configs) applyFencing(name string, value []byte) error {
	x := c.connectors[name]
	if x == nil || value == nil {
		return nil
	}
	var f struct {
		Count int `json:"task-count"`
	}
	err := json.Unmarshal(value, &f)
	x.FencingTaskCount, x.ZombiesFenced = f.Count, true
	return err
}

func (c *Configs) applyLogger(name string, value []byte) error {
	var l struct {
		Level string `json:"level"`
	}
	if value == nil {
		return nil
	}
	err := json.Unmarshal(value, &l)
	c.loggers[name] = l.Level
	return err
}

func readRestart(name string, value []byte) (*Restart, error) {
	r := struct {
		Tasks      bool `json:"include-tasks"`
		OnlyFailed bool `json:"only-failed"`
		Task       *int `json:"task"`
	}{}
	if err := json.Unmarshal(value, &r); err != nil {
		return nil, fmt.Errorf("record %s%s: %w", restartKey, name, err)
	}
	restart := &Restart{Connector: name, Tasks: r.Tasks, OnlyFailed: r.OnlyFailed, Task: -1}
	if r.Task != nil {
		restart.Task = *r.Task
	}
	return restart, nil
}
