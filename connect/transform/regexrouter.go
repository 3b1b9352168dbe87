package transform

import (
	"github.com/weirstream/weir/connect/plugin"
)

// regexRouter is the RegexRouter transform, which renames topics.
func regexRouter() plugin.Transformation {
	return plugin.Transformation{
		Class: classPrefix + "RegexRouter",
		Keys: []plugin.Key{
			{
				Name: "regex", Required: true, Importance: plugin.High, Doc: "Regex for the entire topic name.",
				Refuse: func(v string) string { return errText(compile(v)) },
			},
			{Name: "replacement", Required: true, Importance: plugin.High, Doc: "New topic name; $1 is the first capture group."},
		},
		New: func(c plugin.Config) (plugin.Transform, error) {
			regex, err := compile(c.String("regex"))
			if err != nil {
				return nil, err
			}
			replacement := c.String("replacement")
			return func(r *plugin.Record) (*plugin.Record, error) {
				if groups := regex.FindStringSubmatch(r.Topic); groups != nil {
					if r.Topic, err = expand(replacement, regex, groups); err != nil {
						return nil, err
					}
				}
				return r, nil
			}, nil
		},
	}
}
