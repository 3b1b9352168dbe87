package connect

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstream/weir/connect/connectors"
	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/formats"
	"github.com/weirstream/weir/internal/env"
)

func TestConfigurationsOfRegistryConvertersAreValidated(t *testing.T) {
	t.Parallel()
	c := catalog.New(connectors.All(env.Real(), nil), formats.All()...)
	for _, class := range []string{"avro.AvroConverter", "protobuf.ProtobufConverter", "json.JsonSchemaConverter"} {
		for url, want := range map[string]string{
			"http://registry:8081": "<nil>", "${file:/secrets:url}": "<nil>", "": "schema.registry.url", "registry:8081": "must be http://",
		} {
			report := c.Check(map[string]string{
				"name": "n", "connector.class": "FileStreamSink", "topics": "t", "file": "out",
				"value.converter": "io.confluent.connect." + class, "value.converter.schema.registry.url": url,
			})
			if got := fmt.Sprint(report.Err("")); !strings.Contains(got, want) {
				t.Errorf("%s at %q: got %s, want %s", class, url, got, want)
			}
		}
	}
}
