package worker

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/state"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka/stall"
)

// Info describes a connector. Passwords in its configuration are masked.
type Info struct {
	Name   string
	Config map[string]string
	Tasks  int
	Kind   string
	// Warnings come from validation. Only Create, Put and Patch set them.
	Warnings []string
}

// Names returns all connectors, sorted.
func (w *Worker) Names() (names []string) {
	w.state.withLock(func(c *state.Configs, _ *state.Offsets, _ *state.Statuses) { names = c.Names() })
	return names
}

// Connector describes a connector.
func (w *Worker) Connector(name string) (Info, error) {
	c, ok := w.state.connector(name)
	if !ok {
		return Info{}, notFound(name)
	}
	return w.info(name, c), nil
}

func (w *Worker) info(name string, c state.Connector) Info {
	return Info{Name: name, Config: w.Catalog.Mask(c.Config), Tasks: len(c.Tasks), Kind: w.kindOf(c.Config)}
}

// Tasks returns the configurations of a connector's tasks.
func (w *Worker) Tasks(name string) ([]map[string]string, error) {
	c, ok := w.state.connector(name)
	if !ok {
		return nil, notFound(name)
	}
	tasks, redactor := make([]map[string]string, len(c.Tasks)), w.redactor(c.Config)
	for n, config := range c.Tasks {
		shown := make(map[string]string, len(config))
		for key, value := range config {
			if shown[key] = value; value != c.Config[key] { // the connector may have built it from a password or a provider's value
				shown[key] = redactor.Text(value)
			}
		}
		shown["connector.class"] = c.Config["connector.class"] // Mask needs the class to know which keys are secret
		shown = w.Catalog.Mask(shown)
		if _, has := config["connector.class"]; !has {
			delete(shown, "connector.class")
		}
		tasks[n] = shown
	}
	return tasks, nil
}

// Request describes a connector to create.
type Request struct {
	Name    string
	Config  map[string]string
	Target  state.Target // initial target state; "" means started
	Offsets []plugin.Position
}

// Create adds a connector.
func (w *Worker) Create(ctx context.Context, n Request) (Info, error) {
	if _, exists := w.state.connector(n.Name); exists {
		return Info{}, conflict("Connector %s already exists", n.Name)
	}
	config, checked, err := w.prepare(ctx, n.Name, n.Config, nil)
	if err != nil {
		return Info{}, err
	}
	if err := w.clearAdvice(ctx, n.Name, anyTask); err != nil { // for an earlier connector with this name
		return Info{}, err
	}
	store := func(records ...state.Record) error {
		return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
			if _, exists := c.Connector(n.Name); exists {
				return nil, conflict("Connector %s already exists", n.Name)
			}
			return append(changeDefaults(c, n.Name, checked.defaults), records...), nil
		})
	}
	if len(n.Offsets) > 0 {
		if err := store(); err != nil { // first, or a second attempt would take these offsets for those of an earlier release
			return Info{}, err
		}
		if err := w.setInitialOffsets(ctx, n.Name, config, n.Offsets); err != nil {
			return Info{}, err
		}
	}
	records := []state.Record{state.SetConnector(n.Name, config)}
	if n.Target != "" {
		records = append([]state.Record{state.SetTarget(n.Name, n.Target)}, records...)
	}
	if err := store(records...); err != nil {
		return Info{}, err
	}
	info, err := w.Connector(n.Name)
	info.Warnings = checked.Warnings
	return info, err
}

// Put replaces the configuration of a connector, or creates it.
func (w *Worker) Put(ctx context.Context, name string, config map[string]string) (info Info, created bool, err error) {
	before, exists := w.state.connector(name)
	if !exists {
		info, err = w.Create(ctx, Request{Name: name, Config: config})
		return info, err == nil, err
	}
	config, checked, err := w.prepare(ctx, name, config, before.Config)
	if err != nil {
		return info, false, err
	}
	if !maps.Equal(config, before.Config) {
		if err := w.clearAdvice(ctx, name, anyTask); err != nil {
			return info, false, err
		}
	}
	err = w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		return append(changeDefaults(c, name, checked.defaults), state.SetConnector(name, config)), nil
	})
	if err != nil {
		return info, false, err
	}
	info, err = w.Connector(name)
	info.Warnings = checked.Warnings
	return info, false, err
}

// Patch changes keys of a configuration. A nil value removes its key.
func (w *Worker) Patch(ctx context.Context, name string, changes map[string]*string) (Info, error) {
	before, exists := w.state.connector(name)
	if !exists {
		return Info{}, notFound(name)
	}
	config := maps.Clone(before.Config)
	for key, value := range changes {
		if value == nil {
			delete(config, key)
			continue
		}
		config[key] = *value
	}
	info, _, err := w.Put(ctx, name, config)
	return info, err
}

// checkTimeout limits how long a connector may take to validate its configuration against its external system.
const checkTimeout = 30 * time.Second

// prepare restores the masked secrets of a configuration and validates it.
func (w *Worker) prepare(ctx context.Context, name string, config, before map[string]string) (map[string]string, *validation, error) {
	config = maps.Clone(config)
	if config == nil {
		config = map[string]string{}
	}
	if own, has := config["name"]; has && own != name {
		return nil, nil, invalid("Connector name configuration (%s) doesn't match connector name in the URL (%s)", own, name)
	}
	config["name"] = name
	config, err := w.Catalog.Unmask(config, before)
	if err != nil {
		return nil, nil, invalid("%v", err)
	}
	if strings.TrimSpace(config["connector.class"]) == "" {
		return nil, nil, invalid("The configuration contains no connector type: set connector.class")
	}
	report, err := w.check(ctx, config)
	if err != nil {
		return nil, nil, err
	}
	if err := report.Err(config["connector.class"]); err != nil {
		return nil, nil, invalid("%v", err)
	}
	if err := w.checkAddress(name, config); err != nil {
		return nil, nil, invalid("%v", w.redactor(config).Error(err))
	}
	return config, report, report.undecided
}

// validation is the result of a check.
type validation struct {
	*catalog.Report

	defaults  state.Defaults // with which the configuration was checked
	undecided error          // why they are unknown, so that it cannot be stored
}

// check validates a configuration, including the connector's own checks.
func (w *Worker) check(ctx context.Context, config map[string]string) (*validation, error) {
	if err := w.checkAccess(ctx, config); err != nil { // first, because validation opens files
		return nil, err
	}
	report := &validation{Report: w.inspect(config)}
	group := "consumer.override.group.id"
	if own := w.settings.Get("group.id"); w.kindOf(config) == "sink" && sinkGroup(config["name"], config) == own {
		report.Warnings = append(report.Warnings, group+" conflicts with the Connect worker group")
		for _, item := range report.Items {
			if item.Key.Name == "name" {
				item.Errors = append(item.Errors, "Consumer group for sink connector named "+config["name"]+" conflicts with Connect worker group "+own)
			}
		}
	}
	values, err := w.providers.Resolve(config)
	if err != nil {
		return nil, invalid("%v", err)
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if report.Errors() == 0 {
		report.defaults, report.undecided = w.chooseDefaults(ctx, config["name"], config)
		report.undecided = w.redactor(config).Error(report.undecided)
	}
	values = w.withFormer(report.defaults, values)
	w.Catalog.CheckExternal(stall.WithRunning(ctx, w.hasRunningTask(config["name"])), values, report.Report)
	if w.kindOf(config) == "sink" && report.Errors() == 0 {
		report.Warnings = append(report.Warnings, w.checkInput(ctx, values)...)
	}
	if c, exists := w.state.connector(config["name"]); exists && c.Target != state.Started {
		report.Warnings = append(report.Warnings, "the connector is "+strings.ToLower(string(c.Target))+
			", and moves no records until it is resumed")
	}
	redactor := w.redactor(config)
	redact := func(texts []string) {
		for i := range texts {
			texts[i] = redactor.Text(texts[i])
		}
	}
	redact(report.Warnings)
	for _, item := range report.Items {
		redact(item.Errors)
	}
	return report, nil
}

func (w *Worker) hasRunningTask(name string) bool {
	s, _ := w.Status(name) // an unknown connector has no tasks
	return slices.ContainsFunc(s.Tasks, func(task state.Status) bool { return task.State == state.StateRunning })
}

// Validate validates a configuration for a connector class.
func (w *Worker) Validate(ctx context.Context, class string, config map[string]string) (*catalog.Report, error) {
	named := config["connector.class"]
	if named == "" {
		return nil, invalid("The configuration contains no connector type: set connector.class")
	}
	if a, b := w.Catalog.Connector(named), w.Catalog.Connector(class); a != b || a == nil && !strings.HasSuffix(named, class) {
		return nil, invalid("Included connector type %s does not match request type %s", named, class)
	}
	var before map[string]string
	if c, exists := w.state.connector(config["name"]); exists {
		before = c.Config
	}
	unmasked, err := w.Catalog.Unmask(config, before)
	if err != nil {
		return nil, invalid("%v", err)
	}
	checked, err := w.check(ctx, unmasked)
	if err != nil {
		return nil, err
	}
	return checked.Report, nil
}

// Delete removes a connector. Its offsets are kept, so it resumes if it is created again. If clean is set, Delete also
// removes the offsets and the resources that the connector created in its external system.
func (w *Worker) Delete(ctx context.Context, name string, clean bool) error {
	c, exists := w.state.connector(name)
	if !exists {
		return notFound(name)
	}
	if err := w.write(ctx, func(*state.Configs) ([]state.Record, error) { return state.DeleteConnector(name), nil }); err != nil {
		return err
	}
	defer w.deleteStatuses(ctx, name)
	if clean {
		if err := w.clean(ctx, name, c.Config); err != nil {
			return rest.Errorf(http.StatusInternalServerError, "the connector was deleted, but its cleanup failed: %v", err)
		}
	}
	return nil
}

func (w *Worker) clean(ctx context.Context, name string, config map[string]string) error {
	connector := w.Catalog.Connector(config["connector.class"])
	if connector == nil {
		return nil
	}
	values, err := w.resolve(name, config)
	if err != nil {
		return err
	}
	if connector.Clean != nil {
		if err := connector.Clean(ctx, plugin.NewConfig(connector.Keys, values)); err != nil {
			return w.redactor(config).Error(err) // keep the offsets as long as the resources exist
		}
	}
	if err := w.deleteOffsets(ctx, name, config); err != nil {
		return err
	}
	return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		if _, exists := c.Connector(name); exists { // again
			return nil, nil
		}
		return []state.Record{state.DeleteDefaults(name)}, nil
	})
}

// Leftovers describes the resources that stay in the external system if a connector is deleted without cleanup. It returns
// "" if there are none.
func (w *Worker) Leftovers(name string) string {
	c, _ := w.state.connector(name)
	connector := w.Catalog.Connector(c.Config["connector.class"])
	if connector == nil || connector.Remains == nil {
		return ""
	}
	return connector.Remains(plugin.NewConfig(connector.Keys, c.Config))
}

// SetTarget starts, pauses or stops a connector.
func (w *Worker) SetTarget(ctx context.Context, name string, t state.Target) error {
	return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		current, exists := c.Connector(name)
		if !exists {
			return nil, notFound(name)
		}
		if current.Target == t {
			return nil, nil
		}
		return []state.Record{state.SetTarget(name, t)}, nil
	})
}

// Restart restarts a connector, its tasks, or one task.
func (w *Worker) Restart(ctx context.Context, r state.Restart) error {
	s, _ := w.Status(r.Connector) // the request for an unknown connector fails
	err := w.clearAdvice(ctx, r.Connector, func(n int) bool {
		if n >= len(s.Tasks) || s.Tasks[n].State == state.StatePaused {
			return false
		}
		return n == r.Task || r.Tasks && (!r.OnlyFailed || s.Tasks[n].State == state.StateFailed)
	})
	if err != nil {
		return err
	}
	return w.requestRestart(ctx, r)
}

func (w *Worker) requestRestart(ctx context.Context, r state.Restart) error {
	return w.write(ctx, func(c *state.Configs) ([]state.Record, error) {
		current, exists := c.Connector(r.Connector)
		if !exists {
			return nil, notFound(r.Connector)
		}
		if r.Task >= len(current.Tasks) {
			return nil, rest.Errorf(http.StatusNotFound, "Unknown task: %s", workItem{r.Connector, r.Task}.String())
		}
		return []state.Record{state.RequestRestart(r)}, nil
	})
}

// SetLogger changes the level of a logger on all workers.
func (w *Worker) SetLogger(ctx context.Context, name, level string) error {
	return w.write(ctx, func(*state.Configs) ([]state.Record, error) {
		return []state.Record{state.SetLogger(name, level)}, nil
	})
}

// syncConnectors creates, updates and deletes connectors to match Options.Connectors, unless that is nil.
func (w *Worker) syncConnectors(ctx context.Context) error {
	if w.Connectors == nil {
		return nil
	}
	for _, name := range w.Names() {
		if w.Connectors[name] == nil {
			if err := w.Delete(ctx, name, false); err != nil {
				return err
			}
		}
	}
	for name, config := range w.Connectors {
		info, _, err := w.Put(ctx, name, config)
		logged := w.inspect(config).Warnings // these are logged when the connector starts
		for _, text := range info.Warnings {
			if !slices.Contains(logged, text) {
				w.log.Warn("connector configuration", slog.String("connector", name), slog.String("warning", text))
			}
		}
		if err != nil && w.isStored(name, config) { // it ran before, so stricter validation must not stop it
			w.log.Warn("connector configuration", slog.String("connector", name), slog.Any("warning", err))
			err = w.inspect(config).RejectedErr()
		}
		if err != nil {
			return fmt.Errorf("connector %s: %w", name, err)
		}
	}
	return nil
}

// isStored reports whether a connector exists with this configuration.
func (w *Worker) isStored(name string, config map[string]string) bool {
	named := map[string]string{"name": name}
	maps.Copy(named, config)
	stored, ok := w.state.connector(name)
	return ok && maps.Equal(stored.Config, named)
}
