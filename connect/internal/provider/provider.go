// Package provider fills references such as ${file:/run/secrets/db:password} into
// configurations. Values are looked up when a task starts and stored nowhere.
package provider

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstream/weir/internal/config"
	"github.com/weirstream/weir/internal/textfile"
)

// Source looks up what it is asked for, by path and key.
type Source func(path, key string) (string, error)

// Machine is where values come from.
type Machine struct {
	ReadFile func(name string) ([]byte, error)
	Getenv   func(name string) (string, bool)
}

// Set has the providers of a worker by name.
type Set map[string]Source

// New reads config.providers and what belongs to it. Without them nothing is looked up.
func New(properties map[string]string, m Machine) (Set, error) {
	set := Set{}
	for _, name := range config.SplitList(properties["config.providers"]) {
		prefix := "config.providers." + name + "."
		class := properties[prefix+"class"]
		paths := config.SplitList(properties[prefix+"param.allowed.paths"])
		switch class[strings.LastIndexByte(class, '.')+1:] {
		case "FileConfigProvider":
			set[name] = m.file(paths)
		case "DirectoryConfigProvider":
			set[name] = m.directory(paths)
		case "EnvVarConfigProvider":
			allowed, err := regexp.Compile("^(?:" + properties[prefix+"param.allowlist.pattern"] + ")$")
			if err != nil {
				return nil, fmt.Errorf("%sparam.allowlist.pattern: %w", prefix, err)
			}
			set[name] = m.variable(allowed, properties[prefix+"param.allowlist.pattern"] == "")
		default:
			return nil, fmt.Errorf("%sclass=%s: want FileConfigProvider, DirectoryConfigProvider or EnvVarConfigProvider", prefix, class)
		}
	}
	return set, nil
}

// inside says that a path is below one of the folders, or that there are none to be below.
func inside(path string, folders []string) bool {
	return len(folders) == 0 || slices.ContainsFunc(folders, func(folder string) bool {
		below, err := filepath.Rel(folder, filepath.Clean(path))
		return err == nil && below != ".." && !strings.HasPrefix(below, ".."+string(filepath.Separator))
	})
}

func (m Machine) read(path string, allowed []string) ([]byte, error) {
	if !inside(path, allowed) {
		return nil, fmt.Errorf("%s is not below allowed.paths", path)
	}
	return m.ReadFile(path)
}

func (m Machine) file(allowed []string) Source {
	return func(path, key string) (string, error) {
		text, err := m.read(path, allowed)
		if err != nil {
			return "", err
		}
		values, err := textfile.Properties(path, text)
		if err != nil {
			return "", err
		}
		value, ok := values[key]
		if !ok {
			return "", fmt.Errorf("%s has no key %s", path, key)
		}
		return value, nil
	}
}

func (m Machine) directory(allowed []string) Source {
	return func(path, key string) (string, error) {
		if strings.ContainsRune(key, filepath.Separator) {
			return "", fmt.Errorf("%s is no name of a file in %s", key, path)
		}
		text, err := m.read(filepath.Join(path, key), allowed)
		if err != nil {
			return "", err
		}
		if text, err = textfile.UTF8(text); err != nil {
			return "", fmt.Errorf("%s: %w", filepath.Join(path, key), err)
		}
		return string(textfile.TrimEnd(text)), nil // echo and editors end a password with a line feed
	}
}

func (m Machine) variable(allowed *regexp.Regexp, all bool) Source {
	return func(_, key string) (string, error) {
		if !all && !allowed.MatchString(key) {
			return "", fmt.Errorf("allowlist.pattern does not allow the variable %s", key)
		}
		value, ok := m.Getenv(key)
		if !ok {
			return "", fmt.Errorf("there is no variable %s", key)
		}
		return value, nil
	}
}

// Resolve returns values with all references filled in. One to a provider that is not
// configured stays as it is: it may be text.
func (s Set) Resolve(values map[string]string) (map[string]string, error) {
	whole, _, err := s.Lookup(values)
	return whole, err
}

// Lookup is [Set.Resolve], and also returns the references by the text that was filled in for them.
func (s Set) Lookup(values map[string]string) (whole, filled map[string]string, err error) {
	reference := regexp.MustCompile(`\$\{([^}:]+):(?:([^}]*?):)?([^}:]*)\}`)
	whole, filled = make(map[string]string, len(values)), map[string]string{}
	for name, value := range values {
		var failed error
		whole[name] = reference.ReplaceAllStringFunc(value, func(text string) string {
			parts := reference.FindStringSubmatch(text)
			source := s[parts[1]]
			if source == nil {
				return text
			}
			found, err := source(parts[2], parts[3])
			if err != nil {
				failed = fmt.Errorf("%s: %s: %w", name, text, err)
			}
			filled[found] = text
			return found
		})
		if failed != nil {
			return nil, nil, failed
		}
	}
	return whole, filled, nil
}
