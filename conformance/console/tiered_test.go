package console

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
	"github.com/weirstream/weir/conformance/rig/browser"
)

func TestTieredTopic(t *testing.T) {
	b := browser.New(t)
	broker := rig.StartWeir(t, "weir.remote.storage.url="+t.TempDir(),
		"remote.log.manager.task.interval.ms=50", "log.retention.check.interval.ms=50")
	client := broker.Client(t, kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer client.Close()
	rig.CreateTopic(t, client, "plain", 1, nil)
	rig.CreateTopic(t, client, "history", 1, map[string]string{"remote.storage.enable": "true", "segment.bytes": "1048576", "local.retention.bytes": "1"})
	for _, key := range []string{"oldest", "middle", "newest"} {
		check(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "history", Key: []byte(key), Value: make([]byte, 700<<10)}).FirstErr())
	}
	rig.Wait(t, "two segments to leave the disk", func() bool {
		const earliestLocal = -4
		start, err := rig.ListOffset(t.Context(), client, "history", 0, earliestLocal)
		return err == nil && start == 2
	})
	url := spawn(t, "console:", "console", "--listen=127.0.0.1:0", "-b", broker.Addr())

	b.Open(url + "/#/topics")
	b.AwaitText("main td", "700.1 KiB local")
	b.AwaitText("main td", "1.4 MiB remote")
	b.Screenshot("tiered-topics")
	b.Open(url + "/#/topics/history")
	b.AwaitText("main", "700.1 KiB local · 1.4 MiB remote")
	b.AwaitText("main", "oldest")
	b.Open(url + "/#/topics/history?tab=partitions")
	b.AwaitText("main th", "Remote size")
	b.AwaitText("main td", "1.4 MiB")
	b.CheckAccessibility("the partitions of a tiered topic")
	b.Screenshot("tiered-partitions")
	b.Open(url + "/#/topics/plain?tab=partitions")
	b.AwaitText("main th", "End offset")
	b.Await(`!/local|remote/i.test(document.querySelector("main").innerText)`)
	checkLog(t, b)
}
