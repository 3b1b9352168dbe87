// Command keypage prints docs/connect-keys.md, the reference of all keys of workers, clients and plugins.
package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors"
	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/worker"
	"github.com/weirstream/weir/connect/plugin"
	"github.com/weirstream/weir/internal/env"
)

func main() {
	if _, err := os.Stdout.WriteString(render()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

const introduction = `# Keys of Connect

Rendered from the declarations in ` + "`connect`" + `. Each key is obeyed, refused or harmless.

- A **refused** key narrows, masks or protects, and cannot be obeyed. Any value but its default is an error, also when a stored
  connector starts.
- A **harmless** key is accepted and has no effect. Any value but its default gives a warning, and so does a key that is not listed.
`

const aboutClients = "A worker sets these with the prefix `producer.`, `consumer.` or `admin.`, and a connector with `producer.override.`,\n" +
	"`consumer.override.` or `admin.override.`. Those of all clients also work in a worker's properties without a prefix.\n"

func render() string {
	c := catalog.New(connectors.All(env.Real(), nil))
	p := &page{}
	p.text.WriteString(introduction)
	p.section("## Worker", workerKeys())
	p.text.WriteString("\nProperties such as `offset.storage.min.insync.replicas` configure the worker's topics when it creates them.\n")
	p.text.WriteString("\n## Clients\n\n" + aboutClients)
	p.section("### All clients", slices.Concat(client.Common(), client.Security()))
	p.section("### Producer", client.Keys(client.Producer))
	p.section("### Consumer", client.Keys(client.Consumer))
	p.section("### Admin client", client.Keys(client.Admin))
	sink := slices.IndexFunc(c.Connectors, func(x plugin.Connector) bool { return x.Sink != nil })
	ofSources, ofSinks := catalog.Keys(nil), catalog.Keys(&c.Connectors[sink])
	p.section("## All connectors", without(ofSources, without(ofSources, ofSinks)))
	p.section("### All sources", without(ofSources, ofSinks))
	p.section("### All sinks", without(ofSinks, ofSources))
	p.text.WriteString("\n## Connectors\n")
	for _, x := range c.Connectors {
		p.plugin(x.Class, x.Aliases, x.Doc, x.Keys)
	}
	p.text.WriteString("\n## Converters\n")
	for _, x := range c.Formats {
		p.plugin(x.Class, x.Aliases, "", x.Keys)
	}
	p.text.WriteString("\n## Transforms\n")
	for _, x := range c.Transforms {
		p.plugin(x.Class, x.Aliases, "", x.Keys)
	}
	p.text.WriteString("\n## Predicates\n")
	for _, x := range c.Predicates {
		p.plugin(x.Class, x.Aliases, "", x.Keys)
	}
	return p.text.String()
}

func workerKeys() (keys []plugin.Key) {
	for _, k := range worker.Keys() {
		keys = append(keys, plugin.Key{Name: k.Name, Default: k.Default, Doc: k.Doc, OneOf: k.OneOf, Ignored: k.Ignored})
	}
	return append(keys, worker.UnsupportedKeys()...)
}

func without(keys, others []plugin.Key) []plugin.Key {
	return slices.DeleteFunc(slices.Clone(keys), func(k plugin.Key) bool {
		return slices.ContainsFunc(others, func(other plugin.Key) bool { return other.Name == k.Name })
	})
}

type page struct {
	text                  strings.Builder
	lastClass, lastTables string // of the plugin before
}

// plugin writes the section of a plugin. One with the same keys as the plugin before, such as X$Value after X$Key, refers to it.
func (p *page) plugin(class string, aliases []string, doc string, keys []plugin.Key) {
	short := class[strings.LastIndexByte(class, '.')+1:]
	fmt.Fprintf(&p.text, "\n### `%s`\n\n%s\n", short, strings.TrimSpace(escape(doc)+" Class: "+code(append([]string{class}, aliases...))+"."))
	if text := tables(keys); text == "" || text != p.lastTables {
		p.text.WriteString(text)
		p.lastClass, p.lastTables = short, text
	} else {
		fmt.Fprintf(&p.text, "Its keys are those of `%s`.\n", p.lastClass)
	}
}

func (p *page) section(heading string, keys []plugin.Key) {
	p.text.WriteString("\n" + heading + "\n" + tables(keys))
}

// tables returns a row for each key that is obeyed, and one for each reason why keys are refused or harmless.
func tables(keys []plugin.Key) string {
	var obeyed strings.Builder
	for _, k := range keys {
		if k.Refused != "" || k.Ignored != "" {
			continue
		}
		value, doc := "–", escape(k.Doc)
		if k.Default != "" {
			value = code([]string{k.Default})
		} else if k.Required {
			value = "required"
		}
		if len(k.OneOf) > 0 {
			doc += " One of " + code(k.OneOf) + "."
		}
		fmt.Fprintf(&obeyed, "| %s | %s | %s |\n", code(append([]string{k.Name}, k.Aliases...)), value, doc)
	}
	return table("| key | default | effect |\n|---|---|---|\n", obeyed.String()) +
		table("| refused | reason |\n|---|---|\n", byReason(keys, func(k *plugin.Key) string { return k.Refused })) +
		table("| harmless | reason |\n|---|---|\n", byReason(keys, func(k *plugin.Key) string {
			if k.Refused != "" {
				return ""
			}
			return k.Ignored
		}))
}

func table(header, rows string) string {
	if rows == "" {
		return ""
	}
	return "\n" + header + rows
}

func byReason(keys []plugin.Key, reasonOf func(*plugin.Key) string) string {
	var reasons []string
	names := map[string][]string{}
	for _, k := range keys {
		if reason := reasonOf(&k); reason != "" {
			if names[reason] == nil {
				reasons = append(reasons, reason)
			}
			names[reason] = append(append(names[reason], k.Name), k.Aliases...)
		}
	}
	var rows strings.Builder
	for _, reason := range reasons {
		fmt.Fprintf(&rows, "| %s | %s |\n", code(names[reason]), escape(reason))
	}
	return rows.String()
}

// code returns a list of words as code.
func code(words []string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = "`" + strings.ReplaceAll(cmp.Or(word, `""`), "|", `\|`) + "`"
	}
	return strings.Join(quoted, ", ")
}

// escape keeps Markdown from interpreting plain text.
func escape(text string) string {
	return strings.NewReplacer(`\`, `\\`, "|", `\|`, "*", `\*`, "<", `\<`, "[", `\[`, "$", `\$`, "\n", " ").Replace(text)
}
