package rest

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/httpapi/login"
	"github.com/weirstream/weir/registry/internal/subjects"
)

// inherits reports whether a read of a setting falls back to the defaults. Only a subject can be without one.
func (c *call) inherits() bool { return c.flag("defaultToGlobal") || c.PathValue("subject") == "" }

func getConfig(c *call, s *subjects.State) (any, error) {
	if err := c.require(login.Describe, c.subject()); err != nil {
		return nil, err
	}
	return s.Config(c.subject(), c.inherits())
}

// setConfig takes and echoes the level as compatibility, whereas GET calls it compatibilityLevel.
func setConfig(c *call) (any, error) {
	var body struct {
		subjects.Config
		Compatibility subjects.Level `json:"compatibility,omitempty"`
	}
	if err := c.require(login.Alter, c.subject()); err != nil {
		return nil, err
	}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	if body.Compatibility == "" { // some clients send what GET returned
		body.Compatibility = body.Level
	}
	body.Compatibility = subjects.Level(strings.ToUpper(string(body.Compatibility)))
	body.Level = body.Compatibility
	if text, err := json.Marshal(body.Config); err != nil || string(text) == "{}" {
		return nil, subjects.Errorf(subjects.CodeInvalidLevel, `the request sets nothing; want a body such as {"compatibility": "FULL"}`)
	}
	_, err := update(c, func(s *subjects.State) (subjects.Config, []subjects.Record, error) {
		return s.SetConfig(c.subject(), body.Config)
	})
	body.Level = ""
	return body, err
}

func deleteConfig(c *call) (any, error) {
	if err := c.require(login.Alter, c.subject()); err != nil {
		return nil, err
	}
	return update(c, func(s *subjects.State) (subjects.Config, []subjects.Record, error) {
		return s.DeleteConfig(c.subject())
	})
}

type modeBody struct {
	Mode subjects.Mode `json:"mode"`
}

func getMode(c *call, s *subjects.State) (any, error) {
	if err := c.require(login.Describe, c.subject()); err != nil {
		return nil, err
	}
	mode, err := s.Mode(c.subject(), c.inherits())
	return modeBody{mode}, err
}

func setMode(c *call) (any, error) {
	var body modeBody
	if err := c.require(login.Alter, c.subject()); err != nil {
		return nil, err
	}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	body.Mode = subjects.Mode(strings.ToUpper(string(body.Mode)))
	if body.Mode == subjects.Import || body.Mode == subjects.Forwarding { // an import chooses ids, which all subjects share
		if err := c.requireAdministrator(); err != nil {
			return nil, err
		}
	}
	mode, err := update(c, func(s *subjects.State) (subjects.Mode, []subjects.Record, error) {
		return s.SetMode(c.subject(), body.Mode, c.flag("force"))
	})
	return modeBody{mode}, err
}

func deleteMode(c *call) (any, error) {
	if err := c.require(login.Alter, c.subject()); err != nil {
		return nil, err
	}
	mode, err := update(c, func(s *subjects.State) (subjects.Mode, []subjects.Record, error) {
		return s.DeleteMode(c.subject(), c.flag("recursive"))
	})
	return modeBody{mode}, err
}

func listContexts(c *call, s *subjects.State) (any, error) {
	shown := map[string]bool{subjects.DefaultContext: true}
	if c.caller != nil {
		names, err := visible(c, s.Subjects(":*:", subjects.All), itself)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			context, _ := subjects.Split(name)
			shown[context] = true
		}
	}
	return page(c, slices.DeleteFunc(slices.Clone(s.Contexts()), func(context string) bool {
		return !strings.HasPrefix(context, contextName(c.query.Get("contextPrefix"))) || !shown[context] && !c.caller.MayOnCluster(login.Alter)
	}))
}

func deleteContext(c *call) (any, error) {
	if err := c.requireAdministrator(); err != nil {
		return nil, err
	}
	return nil, c.store.Update(c.Context(), func(s *subjects.State) ([]subjects.Record, error) {
		return s.DeleteContext(contextName(c.PathValue("context")))
	})
}
