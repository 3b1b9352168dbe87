package rest

import (
	"net/http"
	"slices"

	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

// plugins returns the routes that list plugins and validate configurations.
func (a *API) plugins() []rest.Route {
	return []rest.Route{
		{Pattern: "GET /connector-plugins", Permission: look(), Handle: func(r *http.Request) (any, error) {
			return a.allPlugins(r.URL.Query().Get("connectorsOnly") != "false", isTrue(r, "describe")), nil
		}},
		{Pattern: "GET /connector-plugins/{class}/config", Permission: look(), Handle: func(r *http.Request) (any, error) {
			keys, known := a.keys(r.PathValue("class"))
			if !known {
				return nil, rest.Errorf(http.StatusNotFound, "Unknown plugin %s.%s", r.PathValue("class"), a.Worker.Catalog.Hint(r.PathValue("class")))
			}
			order, shown := map[string]int{}, make([]definition, len(keys))
			for i := range keys {
				order[keys[i].Group]++
				shown[i] = define(&keys[i], order[keys[i].Group])
			}
			return shown, nil
		}},
		{Pattern: "PUT /connector-plugins/{class}/config/validate", Permission: change(), Handle: a.validate},
	}
}

type pluginInfo struct {
	Class   string `json:"class"`
	Type    string `json:"type"`
	Version string `json:"version,omitempty"`
	// Name and Doc are not in Kafka Connect's responses, and only in ours if the request has ?describe=true.
	Name string `json:"name,omitempty"`
	Doc  string `json:"documentation,omitempty"`
}

func (a *API) allPlugins(connectorsOnly, describe bool) []pluginInfo {
	all, c := []pluginInfo{}, a.Worker.Catalog
	for _, kind := range []string{"sink", "source"} {
		for i := range c.Connectors {
			x := &c.Connectors[i]
			info := pluginInfo{Class: x.Class, Type: kind, Version: x.Version}
			if describe {
				info.Name, info.Doc = catalog.ShortName(x), x.Doc
			}
			if catalog.Kind(x) == kind {
				all = append(all, info)
			}
		}
	}
	if connectorsOnly {
		return all
	}
	for _, x := range c.Transforms {
		all = append(all, pluginInfo{Class: x.Class, Type: "transformation", Version: a.Version})
	}
	for _, x := range c.Predicates {
		all = append(all, pluginInfo{Class: x.Class, Type: "predicate", Version: a.Version})
	}
	for _, kind := range []string{"converter", "header_converter"} {
		for _, x := range c.Formats {
			all = append(all, pluginInfo{Class: x.Class, Type: kind, Version: a.Version})
		}
	}
	return all
}

// keys returns the configuration keys of a plugin. A connector's own keys come before the common ones.
func (a *API) keys(class string) ([]plugin.Key, bool) {
	c := a.Worker.Catalog
	if x := c.Connector(class); x != nil {
		return append(slices.Clip(x.Keys), catalog.Keys(x)...), true
	}
	if x := c.Format(class); x != nil {
		return x.Keys, true
	}
	if x := c.Transformation(class); x != nil {
		return x.Keys, true
	}
	if x := c.Condition(class); x != nil {
		return x.Keys, true
	}
	return nil, false
}

// definition describes a configuration key.
type definition struct {
	Name       string   `json:"name"`
	Type       string   `json:"type"`
	Required   bool     `json:"required"`
	Default    *string  `json:"default_value"`
	Importance string   `json:"importance"`
	Doc        string   `json:"documentation"`
	Group      *string  `json:"group"`
	Width      string   `json:"width"`
	Label      string   `json:"display_name"`
	Dependents []string `json:"dependents"`
	Order      int      `json:"order_in_group"`
}

func define(k *plugin.Key, order int) definition {
	types := [...]string{"STRING", "BOOLEAN", "INT", "LONG", "DOUBLE", "LIST", "CLASS", "PASSWORD"}
	d := definition{
		Name: k.Name, Type: types[k.Type], Required: k.Required, Importance: [...]string{"MEDIUM", "HIGH", "LOW"}[k.Importance],
		Doc: k.Doc, Width: "MEDIUM", Label: k.Label, Dependents: []string{}, Order: order,
	}
	if d.Label == "" {
		d.Label = k.Name
	}
	if k.Group != "" {
		d.Group = &k.Group
	}
	if k.Default != "" || k.Type == plugin.Items && !k.Required {
		d.Default = &k.Default
	}
	return d
}

// validatedValue is the validation result for the value of a key.
type validatedValue struct {
	Name        string   `json:"name"`
	Value       *string  `json:"value"`
	Recommended []string `json:"recommended_values"`
	Errors      []string `json:"errors"`
	Visible     bool     `json:"visible"`
}

func (a *API) validate(r *http.Request) (any, error) {
	var body map[string]any
	if err := rest.Read(r, maxBody, &body); err != nil {
		return nil, err
	}
	config, err := stringValues(body)
	if err != nil {
		return nil, err
	}
	report, err := a.Worker.Validate(r.Context(), r.PathValue("class"), config)
	if err != nil {
		return nil, err
	}
	type pair struct {
		Definition *definition    `json:"definition"`
		Value      validatedValue `json:"value"`
	}
	groups, pairs := []string{}, make([]pair, 0, len(report.Items))
	shown := a.Worker.Catalog.Mask(config)
	for _, item := range report.Items {
		p := pair{Value: validatedValue{Name: item.Key.Name, Recommended: notNil(item.Recommended), Errors: notNil(item.Errors), Visible: true}}
		if !item.Unknown {
			d := define(&item.Key, item.Order)
			p.Definition = &d
			if g := item.Key.Group; g != "" && !slices.Contains(groups, g) {
				groups = append(groups, g)
			}
		}
		if value := item.Value; item.Set || value != "" {
			if masked, ok := shown[item.Key.Name]; ok {
				value = masked
			}
			p.Value.Value = &value
		}
		pairs = append(pairs, p)
	}
	return map[string]any{
		"name": config["connector.class"], "error_count": report.Errors(), "groups": groups, "configs": pairs, "warnings": notNil(report.Warnings),
	}, nil
}

func notNil(list []string) []string {
	if list == nil {
		return []string{}
	}
	return list
}
