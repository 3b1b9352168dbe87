package mapping

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/connectors/internal/unchanged"
	"github.com/weirstream/weir/connect/connectors/mongodb/internal/sink/document"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/schema/toast"
)

// The classes that the code distinguishes.
const (
	defaultModel        = "DefaultWriteModelStrategy"
	deleteByKey         = "DeleteOneDefaultStrategy"
	changeStreamHandler = "mongodb.ChangeStreamHandler"
	idAdder             = "DocumentIdAdder"
	mappingRenamer      = "field.renaming.RenameByMapping"
	regexpRenamer       = "field.renaming.RenameByRegExp"
)

// Rules are the configuration for one topic.
type Rules struct {
	// Namespace is the default if FromFields is set. Its Collection is empty if the topic names it.
	Namespace  Namespace
	FromFields bool
	TimeSeries TimeSeries
	Inserts    bool // a repeated record is not simply written over its document
	Deletes    bool
	Warnings   []plugin.Problem

	fields      []nameField
	strictNames bool
	handler     string

	id         idStrategy
	chain      []processor
	model      model
	tombstones *model // nil if they fail

	keys, values document.Encoder
}

// TakesRows reports whether the records are change events of SQL tables.
func (r *Rules) TakesRows() bool { return r.handler != "" && r.handler != changeStreamHandler }

// TakesEvents reports whether the records are the events of a MongoDB change stream.
func (r *Rules) TakesEvents() bool { return r.handler == changeStreamHandler }

// TimeSeries has the options for a new collection. TimeField is empty for an ordinary one.
type TimeSeries struct {
	TimeField, MetaField, Granularity string
	ExpireSeconds                     int64
}

// model is a write model strategy.
type model struct {
	kind       Kind
	byFields   bool // the fields of the _id are a business key, and the document gets no _id
	timestamps bool
	fromKey    bool
}

func newModel(class string) model {
	m := model{byFields: strings.Contains(class, "BusinessKey"), timestamps: strings.Contains(class, "Timestamp"), fromKey: class == deleteByKey}
	switch {
	case strings.HasPrefix(class, "Insert"):
		m.kind = Insert
	case strings.HasPrefix(class, "Update"):
		m.kind = Update
	case strings.HasPrefix(class, "Delete"):
		m.kind = Delete
	}
	return m
}

// KeyError is an error in the value of a key.
type KeyError struct {
	Key string
	Err error
}

// Error implements error.
func (e *KeyError) Error() string { return e.Key + ": " + e.Err.Error() }

func keyError(key, text string) error { return &KeyError{key, errors.New(text)} }

func text(c plugin.Config, key string) string { return strings.TrimSpace(c.String(key)) }

// splitOverrides returns the keys of topic.override by topic.
func splitOverrides(values map[string]string) (map[string]map[string]string, error) {
	// A topic may have dots, and one key may end in another. The longest key is meant.
	keys := slices.SortedFunc(slices.Values(Keys()), func(a, b plugin.Key) int { return len(b.Name) - len(a.Name) })
	topics := map[string]map[string]string{}
	for name, value := range values {
		rest, ok := strings.CutPrefix(name, overridePrefix)
		if !ok {
			continue
		}
		i := slices.IndexFunc(keys, func(k plugin.Key) bool { return strings.HasSuffix(rest, "."+k.Name) })
		if i < 0 {
			return nil, keyError(name, "it does not end in a key that can differ between topics; use a connector for each topic")
		}
		topic := strings.TrimSuffix(rest, "."+keys[i].Name)
		if topics[topic] == nil {
			topics[topic] = map[string]string{}
		}
		topics[topic][keys[i].Name] = value
	}
	return topics, nil
}

// newRules validates the values itself, since the worker does not know the keys behind topic.override.
func newRules(values, overrides map[string]string) (_ *Rules, err error) {
	values = maps.Clone(values)
	maps.Copy(values, overrides)
	c := plugin.NewConfig(Keys(), values)
	for _, k := range Keys() {
		if value := text(c, k.Name); value == "" || value == k.Default {
			continue
		} else if k.Refused != "" {
			return nil, keyError(k.Name, "it is not supported: "+k.Refused)
		} else if err := k.Check(value); err != nil {
			return nil, &KeyError{k.Name, err}
		}
	}
	r := &Rules{handler: className(c.String(handlerKey), "cdc.")}
	for _, read := range []func(plugin.Config) error{
		r.readNamespace, r.readTimeSeries, r.readEncoders, r.id.read, r.readModels, r.readTombstones, r.readChain,
	} {
		if err := read(c); err != nil {
			return nil, err
		}
	}
	return r, nil
}

func (r *Rules) warn(key, text string) {
	r.Warnings = append(r.Warnings, plugin.Problem{Key: key, Text: text, Warning: true})
}

func (r *Rules) readTimeSeries(c plugin.Config) error {
	r.TimeSeries = TimeSeries{
		TimeField: text(c, timeFieldKey), MetaField: text(c, "timeseries.metafield"),
		Granularity: text(c, "timeseries.granularity"), ExpireSeconds: c.Int("timeseries.expire.after.seconds"),
	}
	if r.TimeSeries.TimeField == "" && r.TimeSeries != (TimeSeries{}) {
		return keyError(timeFieldKey, "the other keys of a time series need it")
	}
	return nil
}

func (r *Rules) readEncoders(c plugin.Config) (err error) {
	r.keys.Defaults = c.Flag("replace.null.with.default")
	r.values = r.keys
	if r.values.Placeholder, err = toast.NewPlaceholder(c.String(unchanged.Key().Name)); err != nil {
		return &KeyError{unchanged.Key().Name, err}
	}
	switch r.handler {
	case "":
		r.values.RowDepth = 1
	case changeStreamHandler:
	default: // the key keeps its types, since rounded times could give two rows the same _id
		r.values.RowDepth, r.values.Decimals = 2, true
		r.values.DateUnit = map[string]time.Duration{"exact": time.Millisecond, "all": time.Nanosecond}[text(c, datesKey)]
	}
	return nil
}

func (r *Rules) readModels(c plugin.Config) error {
	class := cmp.Or(className(c.String(modelKey), modelPackage), defaultModel)
	if r.model = newModel(class); class == defaultModel && r.TimeSeries.TimeField != "" {
		r.model.kind = Insert
	}
	if r.TimeSeries.TimeField != "" && (r.model.kind != Insert || r.handler != "" || c.Flag(deleteKey)) {
		return keyError(timeFieldKey, "a time series takes only inserts; remove "+modelKey+", "+handlerKey+" and "+deleteKey)
	}
	if r.handler != "" {
		r.Deletes = true
		return nil
	}
	r.Inserts, r.Deletes = r.model.kind == Insert, r.model.kind == Delete || c.Flag(deleteKey)
	return nil
}

func (r *Rules) readTombstones(c plugin.Config) error {
	if !c.Flag(deleteKey) || r.handler != "" {
		return nil
	}
	r.tombstones = new(newModel(cmp.Or(className(c.String("delete."+modelKey), modelPackage), deleteByKey)))
	switch id := r.id.class; {
	case r.tombstones.byFields && id != partialKey:
		return keyError("delete."+modelKey, "it needs "+idKey+"="+partialKey)
	case id != fullKey && id != partialKey && id != providedInKey:
		return keyError(deleteKey, fmt.Sprintf("a tombstone has only a key, so %s must be %s, %s or %s", idKey, fullKey, partialKey, providedInKey))
	case r.model.byFields && !r.tombstones.byFields:
		r.warn("delete."+modelKey, "tombstones delete by _id, but documents have a business key; use DeleteOneTombstoneBusinessKeyStrategy")
	}
	return nil
}
