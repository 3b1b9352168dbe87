//go:build integration

package integration_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/env"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/testing/testcluster"
	"github.com/weirstream/weir/internal/tools/dbcopy"
)

func TestTrimOfCopyKeepsWhatIsRecentOrNotWritten(t *testing.T) {
	t.Parallel()
	client, err := kgo.NewClient(kgo.SeedBrokers(testcluster.Start(t)...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	c, tables := &dbcopy.Copy{Name: "shop", Host: &dbcopy.Host{Client: client}, Clock: env.RealClock()}, []string{"behind", "current", "empty", "unread", "open", "marked"}
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(c.CreateTopics(t.Context(), tables))
	for _, table := range []string{"behind", "current", "unread", "open", "marked"} {
		for _, days := range []int{300, 30, 2, 0} {
			must(kafka.Produce(t.Context(), client, &kgo.Record{Topic: c.Name.Topic(table), Timestamp: time.Now().AddDate(0, 0, -days)}))
		}
	}
	written := kadm.Offsets{}
	written.AddOffset(c.Name.Topic("behind"), 0, 1, -1)
	written.AddOffset(c.Name.Topic("current"), 0, 4, -1)
	admin := kadm.NewClient(client)
	must(c.Trim(t.Context(), tables)) // without a topic of marks
	_, err = admin.CreateTopic(t.Context(), 1, 1, nil, "_weir-marks")
	must(err)
	for key, mark := range map[string]string{"open": `"start": [1]`, "marked": `"start": [2], "end": [4]`, "current": `"start": [0], "end": [2]`} {
		written.AddOffset(c.Name.Topic(key), 0, 4, -1)
		value := `{"mark": {"topic": "` + c.Name.Topic(key) + `", ` + mark + `}}`
		must(kafka.Produce(t.Context(), client, &kgo.Record{Topic: "_weir-marks", Key: []byte(key), Value: []byte(value)}))
	}
	must(admin.CommitAllOffsets(t.Context(), c.Name.Group(), written))

	must(c.Trim(t.Context(), tables))
	for table, want := range map[string]int64{"behind": 1, "current": 3, "empty": 0, "unread": 0, "open": 1, "marked": 2} {
		topic := c.Name.Topic(table)
		starts, err := admin.ListStartOffsets(t.Context(), topic)
		must(err)
		if start, ok := starts.Lookup(topic, 0); !ok || start.Offset != want {
			t.Errorf("%s starts at %+v, want offset %d", topic, start, want)
		}
	}
}
