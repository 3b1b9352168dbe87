package topicconfig

import "testing"

func TestLimitsDoNotOverflow(t *testing.T) {
	if got := limitMillis(1 << 62); got != -1 {
		t.Errorf("an overflowing limit: %d", got)
	}
}
