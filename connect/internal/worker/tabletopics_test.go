package worker

import (
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/internal/repair"
)

func TestKeysThatKeepRowsOutOfATopic(t *testing.T) {
	for setting, want := range map[string]bool{
		"snapshot.mode=when_needed": false, "snapshot.mode=never": true, "skipped.operations=t": false, "skipped.operations=t,c": true,
		"snapshot.include.collection.list=public.o.*": false, "snapshot.include.collection.list=public.items": true,
		"snapshot.select.statement.overrides=public.items": false, "snapshot.select.statement.overrides=public.items,public.orders": true,
	} {
		key, value, _ := strings.Cut(setting, "=")
		if got := omitsRows(map[string]string{"topic.prefix": "shop", key: value}, "shop.public.orders"); got != want {
			t.Errorf("%s: got %t", setting, got)
		}
	}
}

func TestTopicsOfEventsAreNotCompacted(t *testing.T) {
	for class, want := range map[string]bool{"io.debezium.transforms.outbox.EventRouter": true, "TimestampRouter": true, "RegexRouter": false} {
		values := map[string]string{"transforms": "a", "transforms.a.type": class}
		if isEventTopic(values, repair.Topic{Name: "to", From: "from"}) != want || isEventTopic(values, repair.Topic{Name: "from", From: "from"}) {
			t.Errorf("%s: want %t, and only for a topic that it has chosen", class, want)
		}
	}
}
