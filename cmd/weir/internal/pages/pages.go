// Package pages renders the reference pages from the declarations in the code.
package pages

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/telemetry/metric"
)

// Render returns the text of each page by file name.
func Render() (map[string]string, error) {
	configs, err := configPage()
	if err != nil {
		return nil, err
	}
	return map[string]string{"config.md": configs, "protocol.md": protocolPage(), "metrics.md": metricsPage()}, nil
}

func configPage() (string, error) {
	brokers, err := broker.Keys()
	if err != nil {
		return "", err
	}
	topics, err := broker.TopicKeys()
	if err != nil {
		return "", err
	}
	var b strings.Builder
	b.WriteString("# Configuration\n\nRendered from the declarations in `broker`. " +
		"Keys that Kafka also has use Kafka's names and defaults.\n" +
		"In order of precedence, a value comes from a flag (`--set key=value`), a `WEIR_*` variable, a `KAFKA_*` variable,\n" +
		"the properties file, or the container image's defaults (`WEIR_IMAGE_*`).\n" +
		"An unknown key is an error; an unknown `KAFKA_*` variable logs a warning.\n")
	keyTable(&b, "Topic keys", topics, func(k config.Key) bool { return k.Ignored == "" })
	keyTable(&b, "Broker keys", brokers, func(k config.Key) bool { return k.Ignored == "" })
	b.WriteString("\n## Accepted without effect\n\nKafka has these keys, or had them before version 4. " +
		"Weir ignores them and logs a warning.\n\n| key | reason |\n|---|---|\n")
	for _, set := range []*config.Set{topics, brokers} {
		for _, k := range set.Keys() {
			if k.Ignored != "" {
				fmt.Fprintf(&b, "| `%s` | %s |\n", k.Name, k.Ignored)
			}
		}
	}
	return b.String(), nil
}

func keyTable(b *strings.Builder, title string, set *config.Set, include func(config.Key) bool) {
	fmt.Fprintf(b, "\n## %s\n\n| key | type | default | effect |\n|---|---|---|---|\n", title)
	for _, k := range set.Keys() {
		if !include(k) {
			continue
		}
		value := "`" + k.Default + "`"
		if k.NoDefault || k.Default == "" {
			value = "–"
		}
		doc := k.Doc
		if len(k.Synonyms) > 0 && k.Synonyms[0] != k.Name {
			doc += " Default from `" + strings.Join(k.Synonyms, "`, `") + "`."
		}
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", k.Name, k.Type, value, doc)
	}
}

func protocolPage() string {
	var b strings.Builder
	b.WriteString("# Protocol\n\nRendered from the API table. A broker advertises exactly these versions in ApiVersions.\n" +
		"As in Kafka, Produce versions 0 to 2 are advertised for compatibility with old clients, but rejected.\n\n" +
		"| key | API | versions |\n|---|---|---|\n")
	apis := broker.APIs()
	slices.SortFunc(apis, func(a, b broker.API) int { return int(a.Key) - int(b.Key) })
	for _, a := range apis {
		fmt.Fprintf(&b, "| %d | %s | %d–%d |\n", a.Key, a.Name, a.Min, a.Max)
	}
	return b.String()
}

func metricsPage() string {
	var b strings.Builder
	b.WriteString("# Metrics\n\nRendered from the metric declarations. All metrics are served in the Prometheus text format.\n")
	metricTable(&b, "Broker", "`/metrics` on the admin listener serves these, along with the standard Go runtime and process metrics.\n"+
		"Rates are updated every five seconds and decay like Kafka's meters. A summary has a `quantile` label and a `_count` counter.",
		broker.Metrics())
	metricTable(&b, "Connect", "`/metrics` on the REST listener of a [Connect worker](../connect/guide.md) serves these for the connectors\n"+
		"and tasks that run on that worker.", metric.Connect())
	metricTable(&b, "Delay", "`/metrics` of the [delay service](../messaging/delay.md) serves these, along with the Go runtime and process metrics.",
		metric.Delay())
	metricTable(&b, "Mirror", "`/metrics` of a [mirror's runner](../broker/mirror.md#watch-it) serves these for the mirrors that it runs.", metric.Mirror())
	metricTable(&b, "Backup", "`/metrics` of [`weir backup run`](../broker/backup.md#watch-it) serves these.", metric.Backup())
	metricTable(&b, "Copy", "`/metrics` of [`weir copy run --listen`](../connect/copy.md#watch-it) serves these.", metric.Copy())
	metricTable(&b, "Dead letters", "`/metrics` of [`weir dlq serve`](../messaging/dead-letters.md) serves these.", metric.DeadLetters())
	metricTable(&b, "Schema registry", "`/metrics` of the [schema registry](../schemas/registry.md) serves these.", metric.Registry())
	metricTable(&b, "Streams", "`App.Handler` of a [streams app](../streams/guide.md) serves these.", metric.Streams())
	metricTable(&b, "Consumers", "`Consumer.Handler` of a [consumer](../messaging/consumer.md) serves these.", metric.Consumer())
	return b.String()
}

func metricTable(b *strings.Builder, title, introduction string, metrics []metric.Description) {
	fmt.Fprintf(b, "\n## %s\n\n%s\n\n| metric | type | labels | meaning |\n|---|---|---|---|\n", title, introduction)
	for _, m := range metrics {
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", m.Name, m.Kind, strings.Join(slices.Sorted(slices.Values(m.Labels)), ", "), m.Help)
	}
}
