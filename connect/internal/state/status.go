package state

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstream/weir/internal/kafka/condition"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// RunState is the actual state of a connector or task, as opposed to its target state.
type RunState string

// The run states.
const (
	StateUnassigned RunState = "UNASSIGNED"
	StateRunning    RunState = "RUNNING"
	StatePaused     RunState = "PAUSED"
	StateFailed     RunState = "FAILED"
	StateRestarting RunState = "RESTARTING"
	StateStopped    RunState = "STOPPED"
	StateDestroyed  RunState = "DESTROYED" // never shown
)

// Status is the status of a connector or task, as last published by its worker.
type Status struct {
	State      RunState `json:"state"`
	Trace      string   `json:"trace,omitempty"`
	Worker     string   `json:"worker_id"`
	Generation int      `json:"generation"`
	Version    string   `json:"version,omitempty"` // of the connector

	Failure *condition.Failure `json:"failure,omitempty"` // of a failed task, if its error is typed

	Progress *Progress `json:"progress,omitempty"` // nil unless a long-running operation is in progress
	Backlog  *Backlog  `json:"backlog,omitempty"`  // nil if the external system retains no data for the task
	// Swept is the offset in the topic of the marks before which a sink has none left to sweep. It is nil if the task does not follow them.
	Swept *int64 `json:"swept,omitempty"`

	Stalls []stall.Cause `json:"stalls,omitempty"` // of a running task; Trace has their texts
	// Delivered identifies the configuration with which the task has last delivered a record. It is "never" or empty if there is none.
	Delivered string `json:"delivered,omitempty"`

	// A connector's status has these, so that weir streams why needs neither the configuration nor a worker.
	Group string `json:"group,omitempty"` // of a sink
	Tasks *int   `json:"tasks,omitempty"` // the statuses of further tasks are left over
}

// Backlog is the data that an external system retains for a task.
type Backlog struct {
	Bytes int64 `json:"bytes"`
}

// Progress is the progress of a task's long-running operation.
type Progress struct {
	What  string `json:"what"`
	Done  int64  `json:"done"`
	Total int64  `json:"total,omitempty"` // 0 if unknown
}

// Statuses is the view of the status topic. The zero value is empty.
type Statuses struct {
	connectors map[string]Status
	tasks      map[string]map[int]Status
	topics     map[string]map[string]bool
	conditions map[string]map[condition.ID]condition.Condition
}

const (
	connectorStatus = "status-connector-"
	taskStatus      = "status-task-"
	topicStatus     = "status-topic-"
)

// Apply applies a record.
func (s *Statuses) Apply(key string, value []byte) error {
	if s.connectors == nil {
		s.connectors, s.tasks, s.topics = map[string]Status{}, map[string]map[int]Status{}, map[string]map[string]bool{}
		s.conditions = map[string]map[condition.ID]condition.Condition{}
	}
	if name, id, ok := condition.ParseKey(key); ok {
		return s.applyCondition(name, id, value)
	}
	if name, ok := strings.CutPrefix(key, topicStatus); ok {
		s.applyTopic(name, value != nil)
		return nil
	}
	return s.applyStatus(key, value)
}

func (s *Statuses) applyStatus(key string, value []byte) error {
	var status Status
	if value != nil {
		if err := json.Unmarshal(value, &status); err != nil {
			return fmt.Errorf("record %s: %w", key, err)
		}
	}
	deleted := value == nil || status.State == StateDestroyed
	if name, ok := strings.CutPrefix(key, connectorStatus); ok {
		s.connectors[name] = status
		if deleted {
			delete(s.connectors, name)
		}
		return nil
	}
	name, ok := strings.CutPrefix(key, taskStatus)
	if !ok {
		return nil
	}
	dash := strings.LastIndexByte(name, '-')
	n, err := strconv.Atoi(name[dash+1:])
	if dash < 0 || err != nil {
		return fmt.Errorf("record %s has no task number", key)
	}
	if s.tasks[name[:dash]] == nil {
		s.tasks[name[:dash]] = map[int]Status{}
	}
	s.tasks[name[:dash]][n] = status
	if deleted {
		delete(s.tasks[name[:dash]], n)
	}
	return nil
}

func (s *Statuses) applyTopic(name string, used bool) {
	topic, connector, ok := strings.Cut(name, ":connector-")
	if !ok {
		return
	}
	if s.topics[connector] == nil {
		s.topics[connector] = map[string]bool{}
	}
	s.topics[connector][topic] = true
	if !used {
		delete(s.topics[connector], topic)
	}
}

// Connector returns the status of a connector.
func (s *Statuses) Connector(name string) (Status, bool) {
	status, ok := s.connectors[name]
	return status, ok
}

// Task returns the status of a task.
func (s *Statuses) Task(name string, n int) (Status, bool) {
	status, ok := s.tasks[name][n]
	return status, ok
}

// Tasks returns the numbers of the tasks that have a status, sorted.
func (s *Statuses) Tasks(name string) []int { return slices.Sorted(maps.Keys(s.tasks[name])) }

// Topics returns the topics that a connector has used, sorted.
func (s *Statuses) Topics(name string) []string { return slices.Sorted(maps.Keys(s.topics[name])) }

// Users returns the connectors that have used a topic.
func (s *Statuses) Users(topic string) (names []string) {
	for name, topics := range s.topics {
		if topics[topic] {
			names = append(names, name)
		}
	}
	return names
}

// SetConnectorStatus returns the record that stores a connector's status.
func SetConnectorStatus(name string, s Status) Record { return record(connectorStatus+name, s) }

// SetTaskStatus returns the record that stores a task's status.
func SetTaskStatus(name string, n int, s Status) Record {
	return record(taskStatus+name+"-"+strconv.Itoa(n), s)
}

// DeleteConnector returns the tombstones for a connector's statuses and active topics.
func (s *Statuses) DeleteConnector(name string) []Record {
	records := []Record{{Key: connectorStatus + name}}
	for _, n := range s.Tasks(name) {
		records = append(records, Record{Key: taskStatus + name + "-" + strconv.Itoa(n)})
	}
	return append(records, s.ResetTopics(name)...)
}

// UseTopic returns the record that marks a topic as an active topic of a connector.
func UseTopic(topic, connector string, task int, ms int64) Record {
	return record(topicStatus+topic+":connector-"+connector, map[string]any{"topic": map[string]any{
		"name": topic, "connector": connector, "task": task, "discoverTimestamp": ms,
	}})
}

// ResetTopics returns the tombstones for a connector's active topics.
func (s *Statuses) ResetTopics(name string) []Record {
	var records []Record
	for _, topic := range s.Topics(name) {
		records = append(records, Record{Key: topicStatus + topic + ":connector-" + name})
	}
	return records
}
