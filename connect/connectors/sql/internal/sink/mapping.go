package sink

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/sql/internal/changeevent"
	"github.com/weirstream/weir/connect/plugin"
)

// mapping is how a configuration makes rows of records.
type mapping struct {
	mode      string
	keys      keying
	deletes   bool
	truncates bool
	whole     string // column of values without fields
	defaults  bool   // a null becomes the default of its field
	fields    fieldFilter
	names     naming
	redacts   bool // errors of records have no details

	events      *changeevent.Reader // nil unless the class is Debezium's
	types       changeevent.Types   // set when the database is known
	placeholder changeevent.Placeholder

	timestamps    []string // fields that count the time since 1970
	timestampUnit time.Duration
	countedTime   *plugin.Schema // stands for their schemas
}

// newMapping reads a configuration. The mapping can be used if all problems are warnings.
func newMapping(c plugin.Config) (mapping, []plugin.Problem) {
	var problems []plugin.Problem
	debezium := strings.TrimSpace(c.String("connector.class")) == debeziumClass
	m := mapping{
		mode: word(c, "insert.mode"), keys: keying{mode: word(c, "pk.mode"), fields: c.List("pk.fields")},
		deletes: c.Flag("delete.enabled"), truncates: c.Flag("truncate.enabled"), whole: c.String("string.output.value.column.name"),
		defaults: c.Flag("replace.null.with.default"), fields: newFieldFilter(c), redacts: c.Flag("trim.sensitive.log"),
		timestamps: c.List("timestamp.fields.list"), timestampUnit: time.Microsecond,
		countedTime: &plugin.Schema{Kind: plugin.Int64, Name: "weir.CountedTime", Optional: true},
	}
	if m.mode == "multi" {
		m.mode = insert
	}
	if word(c, "timestamp.precision.mode") == "nanoseconds" {
		m.timestampUnit = time.Nanosecond
	}
	m.names, problems = newNaming(c, debezium)
	if why := refuseFieldExclusions(c.String("field.exclude.list")); why != "" {
		problems = append(problems, plugin.Problem{Key: "field.exclude.list", Text: why})
	}
	var err error
	if m.placeholder, err = changeevent.NewPlaceholder(c.String("unavailable.value.placeholder")); err != nil {
		problems = append(problems, plugin.Problem{Key: "unavailable.value.placeholder", Text: err.Error(), Warning: true})
	}
	if debezium {
		m.events = &changeevent.Reader{}
		if m.events.CloudEvents, err = wholeMatch(c.String("cloud.events.schema.name.pattern")); err != nil {
			problems = append(problems, plugin.Problem{Key: "cloud.events.schema.name.pattern", Text: err.Error(), Warning: true})
		}
	}
	return m, slices.Concat(problems, m.conflicts(), hibernateTLS(c))
}

func wholeMatch(expression string) (*regexp.Regexp, error) {
	return regexp.Compile("^(?:" + expression + ")$")
}

// conflicts finds keys that do not fit each other.
func (m *mapping) conflicts() (problems []plugin.Problem) {
	if m.mode != insert && m.keys.mode == noKey {
		problems = append(problems, plugin.Problem{
			Key: "pk.mode", Text: "insert.mode=" + m.mode + " needs a primary key; set pk.mode to record_key, record_value or kafka",
		})
	}
	inEvent := m.events != nil && (m.keys.mode == recordValue || m.keys.mode == recordHeader)
	if m.deletes && m.keys.mode != recordKey && !inEvent {
		problems = append(problems, plugin.Problem{
			Key: "delete.enabled", Text: "only the key of a deletion tells its row; set pk.mode=record_key",
		})
	}
	if m.truncates && m.events == nil {
		problems = append(problems, plugin.Problem{
			Key: "truncate.enabled", Text: "only " + debeziumClass + " reads change events", Warning: true,
		})
	}
	return problems
}

// hibernateTLS refuses the settings that a connection pool of Hibernate would hand to the driver to protect the
// connection. Those below hibernate.connection are obeyed.
func hibernateTLS(c plugin.Config) (problems []plugin.Problem) {
	values := c.All()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		parameter := name[strings.LastIndexByte(name, '.')+1:]
		protects := slices.ContainsFunc([]string{"ssl", "tls", "certificate", "channelbinding"}, func(part string) bool {
			return strings.Contains(strings.ToLower(parameter), part)
		})
		off := slices.Contains([]string{"", "false", "disable", "disabled", "allow", "prefer", "preferred"}, word(c, name))
		if strings.HasPrefix(name, "hibernate.") && !strings.HasPrefix(name, "hibernate.connection.") && protects && !off {
			problems = append(problems, plugin.Problem{
				Key: name, Text: fmt.Sprintf("%s would not protect the connection; remove it, and add %s to connection.url", name, parameter),
			})
		}
	}
	return problems
}

// firstError returns the first problem that is not a warning.
func firstError(problems []plugin.Problem) error {
	for _, p := range problems {
		if !p.Warning {
			return fmt.Errorf("%s: %s", p.Key, p.Text)
		}
	}
	return nil
}

// redact removes the details from the errors of records. Both the sink's messages and the servers' quote values.
func (m *mapping) redact(err error) error {
	bad := plugin.BadRecords(err)
	if !m.redacts || bad == nil {
		return err
	}
	redacted := make([]error, 0, len(bad))
	for _, i := range slices.Sorted(maps.Keys(bad)) {
		redacted = append(redacted, plugin.BadRecord(i, errRedacted))
	}
	return errors.Join(redacted...)
}

var errRedacted = errors.New("the record does not fit its table; set trim.sensitive.log=false to see why, " +
	"or errors.tolerance=all to go on")
