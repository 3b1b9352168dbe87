package transform

import (
	"errors"
	"strings"

	"github.com/weirstream/weir/connect/plugin"
)

// timestampRouter is the TimestampRouter transform, which adds the record's timestamp to its topic name.
func timestampRouter() plugin.Transformation {
	return plugin.Transformation{
		Class: classPrefix + "TimestampRouter",
		Keys: []plugin.Key{
			{
				Name: "topic.format", Default: "${topic}-${timestamp}", Importance: plugin.High,
				Doc: "New topic name, with ${topic} and ${timestamp}.",
			},
			{
				Name: "timestamp.format", Default: "yyyyMMdd", Importance: plugin.High,
				Doc: "Java SimpleDateFormat pattern, in UTC.", Refuse: func(v string) string { return errText(parsePattern(v)) },
			},
		},
		New: func(c plugin.Config) (plugin.Transform, error) {
			p, err := parsePattern(c.String("timestamp.format"))
			if err != nil {
				return nil, err
			}
			format := c.String("topic.format")
			return func(r *plugin.Record) (*plugin.Record, error) {
				if r.Time.IsZero() {
					return nil, errors.New("TimestampRouter: the record has no timestamp")
				}
				r.Topic = strings.NewReplacer("${topic}", r.Topic, "${timestamp}", p.format(r.Time.UTC())).Replace(format)
				return r, nil
			}, nil
		},
	}
}
