package schema

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/httpapi/rest"
)

func importAll(c *commands) *cobra.Command {
	var from string
	cmd := &cobra.Command{
		Use: "import --from URL", Short: "Copy the schemas of another registry, with their ids", Args: cli.Args(cobra.NoArgs),
		Long: "Copies all versions, also soft-deleted ones, the aliases, the configs, and the modes of subjects and contexts.\n" +
			"It stops if an id or a version already means another schema. Run it again to copy what has been added since, and\n" +
			"before anything else is registered here.",
		Example: "  weir schema import --from https://registry.example.com",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if u, err := url.Parse(from); err != nil || u.Host == "" {
				return cli.Usagef("--from: want the URL of a registry, with its user and password if it has a login")
			}
			// The credential of --command-config is not for that registry.
			source := &commands{api: rest.Client{URL: from, Name: c.api.Name, Timeout: requestTimeout, Advice: "check --from"}}
			n, err := c.copyFrom(cmd.Context(), source)
			if err != nil {
				return escaped(err)
			}
			return c.PrintLine(map[string]int{"versions": n}, fmt.Sprintf("imported %d versions", n))
		},
	}
	cmd.Flags().StringVar(&from, "from", "", "URL of the registry to copy")
	return cmd
}

// copyFrom copies a registry and returns the number of its versions.
func (c *commands) copyFrom(ctx context.Context, source *commands) (int, error) {
	all, err := source.versions(ctx, url.Values{"deleted": {"true"}, "subjectPrefix": {":*:"}})
	if err != nil {
		return 0, err
	}
	live, err := source.versions(ctx, url.Values{"subjectPrefix": {":*:"}})
	if err != nil {
		return 0, err
	}
	scopes, err := source.scopes(ctx, all)
	if err != nil {
		return 0, err
	}
	// The mode of the whole source is not copied: it is usually READONLY only for the move.
	theirs, err := source.modes(ctx, scopes)
	if err != nil {
		return 0, err
	}
	modes, err := c.modes(ctx, scopes)
	if err != nil {
		return 0, err
	}
	// An earlier import may have copied read-only modes, which would refuse this one.
	maps.DeleteFunc(modes, func(_, mode string) bool { return !strings.HasPrefix(mode, "READONLY") })
	for scope := range modes {
		err = errors.Join(err, c.setMode(ctx, scope, ""))
	}
	if err == nil {
		err = c.copyVersions(ctx, source, all, live)
	}
	if err == nil {
		err = c.copyConfigs(ctx, source, scopes)
	}
	if err == nil {
		maps.Copy(modes, theirs)
	}
	for scope, mode := range modes {
		err = errors.Join(err, c.setMode(context.WithoutCancel(ctx), scope, mode))
	}
	return len(all), err
}

// scopes returns the subjects of the versions, their aliases and their contexts. The API cannot list other settings.
func (c *commands) scopes(ctx context.Context, all []version) ([]string, error) {
	aliased, err := c.versions(ctx, url.Values{"deleted": {"true"}, "subjectPrefix": {":*:"}, "latestOnly": {"true"}, "aliases": {"true"}})
	if err != nil {
		return nil, err
	}
	scopes := map[string]bool{}
	for _, v := range slices.Concat(all, aliased) {
		for _, subject := range append(v.Aliases, v.Subject) {
			scopes[subject], scopes[contextPrefix(subject)] = true, true
		}
	}
	delete(scopes, "")
	return slices.Sorted(maps.Keys(scopes)), nil
}

// modes returns the modes of the subjects and contexts that have their own.
func (c *commands) modes(ctx context.Context, scopes []string) (map[string]string, error) {
	modes := map[string]string{}
	for _, scope := range scopes {
		var own struct {
			Mode string `json:"mode"`
		}
		if err := c.get(ctx, "/mode/"+rest.Segment(scope), &own); err != nil && !hasStatus(err, http.StatusNotFound) {
			return nil, fmt.Errorf("read the mode of %s: %w", scope, err)
		}
		if own.Mode != "" {
			modes[scope] = own.Mode
		}
	}
	return modes, nil
}

// setMode sets the mode of a subject or a context. The empty mode removes it.
func (c *commands) setMode(ctx context.Context, scope, mode string) (err error) {
	if path := "/mode/" + rest.Segment(scope); mode == "" {
		err = c.call(ctx, http.MethodDelete, path, nil, nil)
	} else {
		err = c.call(ctx, http.MethodPut, path+"?force=true", map[string]string{"mode": mode}, nil)
	}
	if err != nil {
		return fmt.Errorf("change the mode of %s: %w", scope, err)
	}
	return nil
}

func (c *commands) copyVersions(ctx context.Context, source *commands, all, live []version) (err error) {
	// Ids grow, so references mostly come first. The rest waits for the next round.
	slices.SortStableFunc(all, func(a, b version) int { return cmp.Compare(a.ID, b.ID) })
	for todo := all; len(todo) > 0; {
		var failed []version
		for _, v := range todo {
			if failure := c.importVersion(ctx, &v); failure != nil {
				failed, err = append(failed, v), fmt.Errorf("import %s: %w", v.label(), failure)
				if len(v.References) == 0 || !hasStatus(failure, http.StatusUnprocessableEntity) {
					return err
				}
			}
		}
		if len(failed) == len(todo) {
			return err
		}
		todo = failed
	}
	if err := c.deleteMissing(ctx, all, live); err != nil {
		return err
	}
	return c.reserveIDs(ctx, source, all)
}

// contextPrefix returns the part of a subject that names its context. It is empty for the default context.
func contextPrefix(subject string) string {
	if !strings.HasPrefix(subject, ":.") {
		return ""
	}
	name, _, _ := strings.Cut(subject[1:], ":")
	return ":" + name + ":"
}

// reserveIDs keeps the ids that the source has permanently deleted from being assigned again: records and clients may
// still have them. The API has no call for that, so it imports a placeholder with the highest id, and deletes it.
func (c *commands) reserveIDs(ctx context.Context, source *commands, all []version) error {
	samples := map[string]version{}
	for _, v := range all {
		samples[contextPrefix(v.Subject)] = v
	}
	for prefix, v := range samples {
		var there, here struct {
			MaxID int `json:"maxId"`
		}
		path := "/schemas/ids/" + strconv.Itoa(v.ID) + "?fetchMaxId=true&subject=" + url.QueryEscape(v.Subject)
		if err := errors.Join(source.get(ctx, path, &there), c.get(ctx, path, &here)); err != nil && !hasStatus(err, http.StatusNotFound) {
			return fmt.Errorf("read the highest id: %w", err)
		}
		// An id that the source has assigned since it was listed must never mean the placeholder.
		path = "/schemas/ids/" + strconv.Itoa(there.MaxID) + "?subject=" + url.QueryEscape(v.Subject)
		if there.MaxID <= max(here.MaxID, v.ID) || source.get(ctx, path, &version{}) == nil {
			continue
		}
		placeholder := version{Subject: prefix + "weir-import-highest-id", Version: 1, ID: there.MaxID, Schema: `"null"`}
		err := c.importVersion(ctx, &placeholder)
		for _, query := range []string{"", "?permanent=true"} {
			if err == nil || hasStatus(err, http.StatusNotFound) { // an interrupted import has soft-deleted it
				err = c.call(ctx, http.MethodDelete, placeholder.path()+query, nil, nil)
			}
		}
		if err != nil {
			return fmt.Errorf("reserve the ids up to %d: %w", there.MaxID, err)
		}
	}
	return nil
}

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*rest.Error](err)
	return ok && e.Status == status
}

// importVersion registers a version under its id, unless it is there. It leaves the subject's mode as it was.
func (c *commands) importVersion(ctx context.Context, v *version) error {
	var known version
	if c.get(ctx, v.path()+"?deleted=true", &known) == nil && known.Subject == v.Subject && known.ID == v.ID && known.Schema == v.Schema {
		return nil
	}
	before, err := c.modes(ctx, []string{v.Subject})
	if err != nil {
		return err
	}
	if err := c.setMode(ctx, v.Subject, "IMPORT"); err != nil {
		return err
	}
	err = c.call(ctx, http.MethodPost, subjectPath(v.Subject)+"/versions", v, nil)
	return errors.Join(err, c.setMode(context.WithoutCancel(ctx), v.Subject, before[v.Subject]))
}

// deleteMissing soft-deletes the versions that are not live, the newest first because they may refer to older ones.
func (c *commands) deleteMissing(ctx context.Context, all, live []version) error {
	isLive := map[string]bool{}
	for _, v := range live {
		isLive[v.path()] = true
	}
	for _, v := range slices.Backward(all) {
		if isLive[v.path()] {
			continue
		}
		if err := c.call(ctx, http.MethodDelete, v.path(), nil, nil); err != nil && !hasStatus(err, http.StatusNotFound) {
			return fmt.Errorf("soft-delete %s: %w", v.label(), err)
		}
	}
	return nil
}

// copyConfigs copies the default config and those of the contexts and the subjects.
func (c *commands) copyConfigs(ctx context.Context, source *commands, scopes []string) error {
	paths := map[string]bool{"/config": true}
	for _, scope := range scopes {
		paths["/config/"+rest.Segment(scope)] = true
		if contextPrefix(scope) != "" {
			paths["/config/"+rest.Segment(":.__GLOBAL:")] = true // the default config includes it only for the default context
		}
	}
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		var settings map[string]json.RawMessage
		err := source.get(ctx, path, &settings)
		if level, ok := settings["compatibilityLevel"]; ok {
			settings["compatibility"] = level
		}
		if len(settings) > 0 {
			err = c.call(ctx, http.MethodPut, path, settings, nil)
		}
		if err != nil && !hasStatus(err, http.StatusNotFound) {
			return fmt.Errorf("copy %s: %w", path, err)
		}
	}
	return nil
}
