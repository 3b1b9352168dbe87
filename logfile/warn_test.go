package logfile

import (
	"testing"
	"time"
)

func TestOnlyASlowStepIsReported(t *testing.T) {
	said := make(chan string, 2)
	s := &Shipper{config: Config{OnWarning: func(message string) { said <- message }}}
	s.warnAfter(time.Hour, "fast")()
	stop := s.warnAfter(0, "slow")
	got := <-said
	if stop(); got != "slow" || len(said) > 0 {
		t.Errorf("got %q, and %d more", got, len(said))
	}
}
