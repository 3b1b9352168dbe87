package worker

import "testing"

func TestTaskLearnsThatSchemasCannotBeRegistered(t *testing.T) {
	const key = "value.converter.auto.register.schemas"
	for converter, want := range map[string]string{"": "false", "io.confluent.connect.avro.AvroConverter": ""} {
		task := map[string]string{}
		inheritRegistration(task, map[string]string{"value.converter": converter}, map[string]string{key: "false"})
		if task[key] != want {
			t.Errorf("with value.converter=%s the task has %q, want %q", converter, task[key], want)
		}
	}
}
