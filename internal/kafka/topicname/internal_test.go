package topicname

import "testing"

func TestInternal(t *testing.T) {
	t.Parallel()
	internal := Internal(map[string]string{"config.storage.topic": "my-configs"})
	for topic, want := range map[string]bool{"__dlq.state": true, "connect-status": true, "my-configs": true, "connect-orders": false} {
		if internal(topic) != want {
			t.Errorf("%s: want %v", topic, want)
		}
	}
}
