package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstream/weir/broker"
	"github.com/weirstream/weir/cmd/weir/internal/cli"
	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/config/textfile"
	"github.com/weirstream/weir/internal/objectstore"
	"github.com/weirstream/weir/internal/objectstore/s3store"
)

const adminKey = "weir.admin.listener"

// config merges flags, environment, file and container image defaults, in that order of precedence. It fills in the
// data directory and the admin listener if they are not set.
func (f *serverFlags) config(environ []string) (cfg broker.Config, warnings []string, err error) {
	keys, err := broker.Keys()
	if err != nil {
		return cfg, nil, err
	}
	layers, err := f.layers(keys, environ)
	if err != nil {
		return cfg, nil, err
	}
	if layers, err = f.completeLayers(layers, environ); err != nil {
		return cfg, nil, err
	}
	user, warnings, err := resolve(keys, layers...)
	if err != nil {
		return cfg, nil, err
	}
	defaults, more, err := resolve(keys, keys.ParseImageEnv(environ))
	if err != nil {
		return cfg, nil, err
	}
	warnings = append(warnings, more...)

	key, _ := keys.Key(adminKey)
	cfg.DefaultAdmin = key.Default
	if addr, ok := defaults[adminKey]; ok {
		cfg.DefaultAdmin = addr
		delete(defaults, adminKey)
	}
	if !advertisedDefaultFits(user, defaults) {
		delete(defaults, "advertised.listeners")
	}
	dir := cmp.Or(user["log.dirs"], user["log.dir"], defaults["log.dirs"])
	if dir == "" {
		if dir, err = dataDir(); err != nil {
			return cfg, nil, err
		}
	}
	more, err = checkImageData(defaults["log.dirs"], dir)
	cfg.Properties, cfg.OpenBucket = defaults, openBucket
	maps.Copy(cfg.Properties, user)
	cfg.Properties["log.dirs"] = dir
	return cfg, append(warnings, more...), err
}

// openBucket opens the bucket of tiered storage.
func openBucket(l objectstore.Location) (objectstore.Store, error) {
	store, err := s3store.New(l)
	if err != nil {
		return nil, err
	}
	return store, nil
}

// layers returns the user's settings, highest precedence first.
func (f *serverFlags) layers(keys *config.Set, environ []string) ([]config.Layer, error) {
	set, err := cli.KeyValues("--set", f.set)
	if err != nil {
		return nil, err
	}
	flags := config.Layer{Origin: "flag", Values: map[string]string{}}
	for key, value := range set {
		flags.Values[key] = *value
	}
	if f.changed("data") {
		flags.Values["log.dirs"] = f.data
	}
	if f.changed("listen") {
		if _, _, err := net.SplitHostPort(f.listen); err != nil {
			return nil, cli.Usagef("--listen %s: want host:port, such as 127.0.0.1:9093", f.listen)
		}
	}
	if f.changed("join") {
		flags.Values["controller.quorum.bootstrap.servers"] = strings.Join(f.join, ",")
	}
	if f.changed("admin") {
		flags.Values[adminKey] = f.admin
	}
	layers := append([]config.Layer{flags}, keys.ParseEnv(environ)...)
	if f.file == "" {
		return layers, nil
	}
	text, err := os.ReadFile(f.file)
	if err != nil {
		return nil, fmt.Errorf("--config: %w; specify a readable properties file", err)
	}
	values, err := textfile.Properties(f.file, text)
	return append(layers, config.Layer{Origin: f.file, Values: values}), err
}

// completeLayers fills in the values that depend on other values or on files.
func (f *serverFlags) completeLayers(layers []config.Layer, environ []string) ([]config.Layer, error) {
	layers, err := readBitnami(layers)
	if err != nil {
		return nil, err
	}
	if err := resolveReferences(layers, environ); err != nil {
		return nil, err
	}
	if f.changed("listen") {
		layers[0].Values["listeners"] = listenOn(f.listen, merged(layers))
	}
	return layers, readImageSecrets(layers, imageSecrets)
}

func resolve(keys *config.Set, layers ...config.Layer) (values map[string]string, warnings []string, err error) {
	resolved, warnings, err := keys.Resolve(layers...)
	values = map[string]string{}
	for name, v := range resolved {
		values[name] = v.Text
	}
	return values, warnings, err
}

// dataDir returns the default data directory: under systemd the unit's first state directory, and otherwise the
// user's data directory. It is never a temporary directory.
func dataDir() (string, error) {
	if dir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":"); dir != "" {
		return dir, nil
	}
	if dir := os.Getenv("XDG_DATA_HOME"); dir != "" {
		return filepath.Join(dir, "weir"), nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", errors.New("no home directory to keep data in; specify a directory with --data")
	}
	return filepath.Join(home, ".local", "share", "weir"), nil
}
