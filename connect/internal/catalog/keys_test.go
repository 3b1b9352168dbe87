package catalog

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weirstream/weir/connect/plugin"
)

func testCatalog() *Catalog {
	keys := []plugin.Key{
		{Name: "narrow", Aliases: []string{"old.narrow"}, Default: "false", Refused: "use a view"},
		{Name: "mask.*", Refused: "use a view"},
		{Name: "harmless", Default: "1", Ignored: "it is tuning"},
		{Name: "password", Aliases: []string{"pass"}, Type: plugin.Secret},
		{Name: "url"},
		{Name: "user"},
		{Name: "table"},
	}
	c := New([]plugin.Connector{
		{Class: "Source", Keys: keys},
		{Class: "Sink", Sink: func(context.Context, plugin.Task) (plugin.Sink, error) { return nil, errors.ErrUnsupported }},
	})
	c.Transforms = append(c.Transforms, plugin.Transformation{
		Class: "Own", Keys: keys, New: func(plugin.Config) (plugin.Transform, error) { return nil, nil },
	})
	return c
}

func TestKeyErrorsAndWarnings(t *testing.T) {
	t.Parallel()
	const sink, own = "connector.class=Sink topics=t ", "transforms=a transforms.a.type=Own "
	const creates = "topic.creation.default.partitions=1 topic.creation.default.replication.factor=1 "
	for text, want := range map[string]string{
		"narrow=true":                          "rejected: narrow is not supported: use a view",
		"old.narrow=true":                      "rejected: narrow is not supported",
		"narrow=${x}":                          "rejected: narrow is not supported",
		"mask.a=b":                             "rejected: mask.a is not supported",
		"narrow=FALSE":                         "",
		"narrow=":                              "",
		"harmless=1":                           "",
		"harmless=2":                           "warning: harmless has no effect: it is tuning",
		"errors.tolerance.percent=10":          "",
		"value.converter.schemas.enable=false": "warning: also sets value.converter",
		"value.converter=com.example.connect.ThriftConverter":       "error: Supported converters: ",
		"transforms=a transforms.a.type=Missing":                    "error: MaskField",
		own + "transforms.a.narrow=true":                            "rejected: transforms.a.narrow is not supported",
		own + "transforms.a.mask.b=c":                               "rejected: transforms.a.mask.b is not supported",
		own + "transforms.a.pass=c":                                 "warning: transforms.a.pass is read as transforms.a.password.",
		"producer.override.linger.ms=5":                             "",
		"producer.override.linger.ms=soon":                          "error: producer.override.linger.ms",
		"producer.override.lingr.ms=5":                              "warning: producer.override.lingr.ms is ignored",
		"producer.override.acks=0":                                  "warning: all in-sync replicas",
		"producer.override.interceptor.classes=com.example.Encrypt": "rejected: producer.override.interceptor.classes",
		"consumer.override.auto.offset.reset=latest":                "warning: a source has no consumer",
		creates + "topic.creation.default.retention.ms=1":           "",
		creates + "topic.creation.other.retention.ms=1":             "warning: topic.creation.other.retention.ms is ignored",
		sink + creates: "warning: topic.creation.default.partitions is ignored",
		sink + "consumer.override.auto.offset.reset=latest": "",
		sink + "consumer.override.auto.offset.reset=newest": "error: want earliest",
		sink + "consumer.override.isolation.level=none":     "error: want read_committed",
		sink + "producer.override.sasl.mechanism=PLAIN":     "warning: set consumer.override.sasl.mechanism",
	} {
		values := map[string]string{"name": "a", "connector.class": "Source"}
		for pair := range strings.FieldsSeq(text) {
			name, value, _ := strings.Cut(pair, "=")
			values[name] = value
		}
		r, kind, message := testCatalog().Check(values), "", ""
		switch {
		case r.RejectedErr() != nil:
			kind, message = "rejected", r.RejectedErr().Error()
		case r.Errors() > 0:
			kind, message = "error", r.Err("").Error()
		case len(r.Warnings) > 0:
			kind, message = "warning", strings.Join(r.Warnings, "; ")+"."
		}
		if wantKind, words, _ := strings.Cut(want, ": "); kind != wantKind || !strings.Contains(message, words) {
			t.Errorf("%s: %s: %s, want %s", text, kind, message, want)
		}
	}
}

func TestSecretsAreRedacted(t *testing.T) {
	t.Parallel()
	written := map[string]string{
		"connector.class": "Source", "pass": "hunter2", "url": "db://me:p%40ss@host/db?password=other&x=1", "table": "${env:T}",
		"user": "postgres", "ssl.key.password": "postgres",
	}
	resolved := maps.Clone(written)
	resolved["table"] = "orders"
	r := testCatalog().Redactor(written, resolved, map[string]string{"orders": "${env:T}"})
	const text = `"hunter2", p%40ss, p@ss, other: postgres has no orders, another reorders`
	const want = `"***", ***, ***, ***: postgres has no ${env:T}, another reorders`
	cause := errors.New(text)
	if err := r.Error(cause); err.Error() != want || !errors.Is(err, cause) {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

func TestTasksKeepReferences(t *testing.T) {
	t.Parallel()
	written := map[string]string{"connector.class": "Source", "pass": "${env:P}", "url": "db://me:${env:U}@${env:H}/db", "table": "${env:T}"}
	resolved := map[string]string{"connector.class": "Source", "pass": "abc", "url": "db://me:hunter2@host/db", "table": "orders"}
	filled := map[string]string{"abc": "${env:P}", "hunter2": "${env:U}", "host": "${env:H}", "orders": "${env:T}"}
	c := testCatalog()
	task, want := plugin.NewConfig(c.Connectors[0].Keys, resolved).All(), maps.Clone(written)
	task["tables"], task["dsn"] = "public.orders", "host=host password=hunter2"
	want["tables"], want["dsn"], want["password"] = "public.orders", "host=host password=${env:U}", "${env:P}"
	if diff := cmp.Diff(want, c.Unresolve(task, written, resolved, filled)); diff != "" {
		t.Error(diff)
	}
}

func TestPasswordsInURLsAreMasked(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]string{
		"jdbc:postgresql:shop?user=a@b&password=x":     "jdbc:postgresql:shop?user=a@b&password=***",
		"jdbc:mysql://host/db?password2=x&useSSL=true": "jdbc:mysql://host/db?password2=***&useSSL=true",
	} {
		c := testCatalog()
		shown := c.Mask(map[string]string{"url": url})
		if _, err := c.Unmask(shown, nil); shown["url"] != want || err == nil {
			t.Errorf("%s is shown as %s, and without the stored password: %v", url, shown["url"], err)
		}
	}
}

func TestMongoDBKeysOverrideErrorSettings(t *testing.T) {
	for own, want := range map[string]bool{"": true, "none": false, "data": true} {
		if got := Tolerates(map[string]string{"errors.tolerance": "all", "mongo.errors.tolerance": own}); got != want {
			t.Errorf("%q: got %v", own, got)
		}
	}
}
