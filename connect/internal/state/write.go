package state

import (
	"encoding/json"
	"strconv"
)

// Record is a record for one of the internal topics. A nil value is a tombstone.
type Record struct {
	Key   string
	Value []byte
}

func record(key string, value any) Record {
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // strings, numbers and maps of them always marshal
	}
	return Record{Key: key, Value: text}
}

// SetConnector returns the record that stores a connector's configuration.
func SetConnector(name string, config map[string]string) Record {
	return record(connectorKey+name, properties{config})
}

// DeleteConnector returns the records that delete a connector.
func DeleteConnector(name string) []Record {
	return []Record{{Key: connectorKey + name}, {Key: targetKey + name}}
}

// SetTasks returns the records that store and commit a connector's task configurations.
func SetTasks(name string, tasks []map[string]string) []Record {
	records := make([]Record, 0, len(tasks)+1)
	for n, config := range tasks {
		records = append(records, record(taskKey+name+"-"+strconv.Itoa(n), properties{config}))
	}
	return append(records, record(commitKey+name, map[string]int{"tasks": len(tasks)}))
}

// SetTarget returns the record that stores a connector's target state. Older Kafka Connect workers do not know STOPPED,
// and read PAUSED instead.
func SetTarget(name string, t Target) Record {
	old := t
	if t == Stopped {
		old = Paused
	}
	return record(targetKey+name, map[string]Target{"state": old, "state.v2": t})
}

// SetFencing returns the record that confirms that the producers of earlier tasks are fenced. tasks is the current task
// count, which is the number of producers to fence before the next set of tasks starts.
func SetFencing(name string, tasks int) Record {
	return record(fencingKey+name, map[string]int{"task-count": tasks})
}

// RequestRestart returns the record that requests a restart.
func RequestRestart(r Restart) Record {
	value := map[string]any{"include-tasks": r.Tasks, "only-failed": r.OnlyFailed}
	if r.Task >= 0 {
		value["task"] = r.Task
	}
	return record(restartKey+r.Connector, value)
}

// SetLogger returns the record that sets a logger's level on all workers.
func SetLogger(name, level string) Record {
	return record(loggerKey+name, map[string]string{"level": level})
}
