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
	"github.com/weirstream/weir/connect/connectors/sql/internal/dbtable"
	"github.com/weirstream/weir/connect/connectors/sql/internal/newcolumn"
	"github.com/weirstream/weir/connect/connectors/sql/internal/sinkkeys"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

// mapping holds the settings that turn records into rows.
type mapping struct {
	mode        string
	keys        keyConfig
	byKey       bool // a record replaces the row with its key
	deletes     bool
	anyDeletes  bool // also for the tombstones that do not come from change capture
	truncates   bool
	rounds      bool
	valueColumn string // column of values without fields
	defaults    bool   // a null becomes the default of its field
	fields      sinkkeys.FieldFilter
	names       sinkkeys.Naming
	redacts     bool // record errors omit their details

	missingFields string
	keepsDropped  bool // the values of a column that the source has dropped
	narrows       bool // a column to a new type that may not hold its values

	events      *changeevent.Reader // nil unless the class is Debezium's
	types       changeevent.Types   // set when the database is known
	chooser     newcolumn.Chooser   // likewise
	placeholder toast.Placeholder

	timestamps    []string // fields that hold a time since the Unix epoch
	timestampUnit time.Duration
	epochTime     *plugin.Schema // marker schema for those fields
}

// newMapping reads a configuration. The mapping can be used if all problems are warnings.
func newMapping(c plugin.Config) (mapping, []plugin.Problem) {
	var problems []plugin.Problem
	debezium := strings.TrimSpace(c.String("connector.class")) == debeziumClass
	m := mapping{
		mode: sinkkeys.Enum(c, "insert.mode"), keys: keyConfig{mode: sinkkeys.Enum(c, "pk.mode"), fields: c.List("pk.fields")},
		rounds: c.Flag(sinkkeys.Round), valueColumn: c.String("string.output.value.column.name"),
		defaults: c.Flag("replace.null.with.default"), fields: sinkkeys.NewFieldFilter(c), redacts: c.Flag("trim.sensitive.log"),
		timestamps: c.List("timestamp.fields.list"), timestampUnit: time.Microsecond, missingFields: sinkkeys.Enum(c, sinkkeys.Missing),
		epochTime: &plugin.Schema{Kind: plugin.Int64, Name: newcolumn.EpochTime, Optional: true},
	}
	m.keepsDropped = m.missingFields == sinkkeys.KeepMissing || !c.Flag(sinkkeys.Dropped)
	m.narrows = c.Flag(sinkkeys.Narrow)
	if m.mode == "multi" {
		m.mode = dbtable.Insert
	}
	m.chooseDeletes(c, debezium)
	if sinkkeys.Enum(c, "timestamp.precision.mode") == "nanoseconds" {
		m.timestampUnit = time.Nanosecond
	}
	m.names, problems = sinkkeys.NewNaming(c, debezium)
	if why := sinkkeys.ValidateExclusions(c.String("field.exclude.list")); why != "" {
		problems = append(problems, plugin.Problem{Key: "field.exclude.list", Text: why})
	}
	var err error
	if m.placeholder, err = toast.NewPlaceholder(c.String("unavailable.value.placeholder")); err != nil {
		problems = append(problems, plugin.Problem{Key: "unavailable.value.placeholder", Text: err.Error(), Warning: true})
	}
	if debezium {
		m.events = &changeevent.Reader{}
		if m.events.CloudEvents, err = compileAnchored(c.String("cloud.events.schema.name.pattern")); err != nil {
			problems = append(problems, plugin.Problem{Key: "cloud.events.schema.name.pattern", Text: err.Error(), Warning: true})
		}
	}
	return m, slices.Concat(problems, m.conflicts(), hibernateTLS(c))
}

// chooseDeletes lets a table that is written by key lose the rows that its source has lost, unless the configuration says otherwise.
func (m *mapping) chooseDeletes(c plugin.Config, debezium bool) {
	m.byKey = m.mode != dbtable.Insert && m.keys.mode != sinkkeys.KafkaKey
	m.anyDeletes, m.truncates = c.Flag("delete.enabled"), c.Flag("truncate.enabled")
	identifiesRow := m.keys.mode == sinkkeys.RecordKey || debezium && m.keys.mode == sinkkeys.RecordValue && len(m.keys.fields) > 0
	m.deletes = m.anyDeletes || !c.Has("delete.enabled") && m.byKey && identifiesRow
	m.truncates = m.truncates || !c.Has("truncate.enabled") && m.byKey && m.deletes && debezium
}

func compileAnchored(expression string) (*regexp.Regexp, error) {
	return regexp.Compile("^(?:" + expression + ")$")
}

// conflicts returns the problems caused by incompatible settings.
func (m *mapping) conflicts() (problems []plugin.Problem) {
	if m.mode != dbtable.Insert && m.keys.mode == sinkkeys.NoKey {
		problems = append(problems, plugin.Problem{
			Key: "pk.mode", Text: "insert.mode=" + m.mode + " needs a primary key; set pk.mode to record_key, record_value or kafka",
		})
	}
	inEvent := m.events != nil && (m.keys.mode == sinkkeys.RecordValue || m.keys.mode == sinkkeys.RecordHeader)
	if m.deletes && m.keys.mode != sinkkeys.RecordKey && !inEvent {
		problems = append(problems, plugin.Problem{
			Key: "delete.enabled", Text: "only the key of a deletion identifies its row; set pk.mode=record_key",
		})
	}
	if m.truncates && m.events == nil {
		problems = append(problems, plugin.Problem{
			Key: "truncate.enabled", Text: "only " + debeziumClass + " reads change events", Warning: true,
		})
	}
	return problems
}

// hibernateTLS rejects TLS settings that a Hibernate connection pool would pass to the driver, since ignoring them would
// weaken the connection. Settings under hibernate.connection are supported.
func hibernateTLS(c plugin.Config) (problems []plugin.Problem) {
	values := c.All()
	for _, name := range slices.Sorted(maps.Keys(values)) {
		parameter := name[strings.LastIndexByte(name, '.')+1:]
		protects := slices.ContainsFunc([]string{"ssl", "tls", "certificate", "channelbinding"}, func(part string) bool {
			return strings.Contains(strings.ToLower(parameter), part)
		})
		off := slices.Contains([]string{"", "false", "disable", "disabled", "allow", "prefer", "preferred"}, sinkkeys.Enum(c, name))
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

// redact removes the details from record errors, because both the sink's and the server's messages quote values.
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
	"or errors.tolerance=all to skip it")
