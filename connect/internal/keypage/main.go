// Command keypage prints docs/reference/connect-keys.md, the reference for all worker, client and plugin keys.
package main

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/weirstream/weir/connect/connectors"
	"github.com/weirstream/weir/connect/connectors/mysql"
	"github.com/weirstream/weir/connect/connectors/redis"
	"github.com/weirstream/weir/connect/connectors/s3"
	"github.com/weirstream/weir/connect/internal/catalog"
	"github.com/weirstream/weir/connect/internal/client"
	"github.com/weirstream/weir/connect/internal/formats"
	"github.com/weirstream/weir/connect/internal/keypage/markdown"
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

const introduction = `# Connect configuration keys

Rendered from the declarations in ` + "`connect`" + `. Each key is supported, rejected or ignored.

- A **rejected** key filters, masks or protects data, and Weir does not implement it. Any value other than its default is an error,
  even when a stored connector starts.
- An **ignored** key is accepted and has no effect. Any value other than its default causes a warning, as does an unlisted key.
`

const clientsIntroduction = "A worker sets these with the prefix `producer.`, `consumer.` or `admin.`, and a connector with `producer.override.`,\n" +
	"`consumer.override.` or `admin.override.`. The keys common to all clients also work in a worker's properties without a prefix.\n"

func render() string {
	c := catalog.New(append(connectors.All(env.Real(), nil), mysql.Source(), redis.Sink(), s3.Sink()), formats.All()...)
	p := &page{}
	p.text.WriteString(introduction)
	p.section("## Worker", workerKeys())
	p.text.WriteString("\nProperties such as `offset.storage.min.insync.replicas` configure the worker's topics when it creates them.\n")
	p.text.WriteString("\n## Clients\n\n" + clientsIntroduction)
	p.section("### All clients", slices.Concat(client.Common(), client.Security()))
	p.section("### Producer", client.Keys(client.Producer))
	p.section("### Consumer", client.Keys(client.Consumer))
	p.section("### Admin client", client.Keys(client.Admin))
	sink := slices.IndexFunc(c.Connectors, func(x plugin.Connector) bool { return x.Sink != nil })
	sourceKeys, sinkKeys := catalog.Keys(nil), catalog.Keys(&c.Connectors[sink])
	p.section("## All connectors", without(sourceKeys, without(sourceKeys, sinkKeys)))
	p.section("### All sources", without(sourceKeys, sinkKeys))
	p.section("### All sinks", without(sinkKeys, sourceKeys))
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
	lastClass, lastTables string // of the previous plugin
}

// plugin writes a plugin's section. If it has the same keys as the previous plugin, as X$Value does after X$Key, the
// section refers to that one.
func (p *page) plugin(class string, aliases []string, doc string, keys []plugin.Key) {
	short := class[strings.LastIndexByte(class, '.')+1:]
	fmt.Fprintf(&p.text, "\n### `%s`\n\n%s\n", short, strings.TrimSpace(markdown.Escape(doc)+" Class: "+markdown.Code(append([]string{class}, aliases...))+"."))
	if text := markdown.Tables(keys); text == "" || text != p.lastTables {
		p.text.WriteString(text)
		p.lastClass, p.lastTables = short, text
	} else {
		fmt.Fprintf(&p.text, "It has the same keys as `%s`.\n", p.lastClass)
	}
}

func (p *page) section(heading string, keys []plugin.Key) {
	p.text.WriteString("\n" + heading + "\n" + markdown.Tables(keys))
}
