package protodata

import (
	"fmt"

	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/schema/data"
)

// Local returns the schema to register for a Connect schema.
func (o Options) Local(s *data.Schema) (schemaclient.Local, error) {
	p, err := FromConnect(s, o)
	if err != nil {
		return schemaclient.Local{}, err
	}
	evolve := func(versions []*schemaclient.Schema) (string, error) { return o.evolve(s, p.Name(), versions) }
	return schemaclient.Local{Type: schemaformat.Protobuf, Name: p.Name(), Text: p.Text(), Evolve: evolve}, nil
}

// evolve returns the text of a schema whose fields keep their numbers. Numbered by position, the fields after a dropped
// one would be read as their neighbors.
func (o Options) evolve(s *data.Schema, name string, versions []*schemaclient.Schema) (string, error) {
	var earlier history
	var texts []string
	for _, v := range versions {
		p, err := protobuf.Parse(v.Text, v.Refs, true)
		if err != nil {
			return "", fmt.Errorf("schema %d: %w", v.ID, err)
		}
		if selected, err := p.Select(name); err == nil {
			earlier, texts = append(earlier, selected.Main()), append(texts, p.Text())
		}
	}
	// A writer that has registered a version finds it again, whatever was registered since.
	for i := range earlier {
		if p, err := generate(s, o, earlier[i+1:]); err == nil && p.Text() == texts[i] {
			return texts[i], nil
		}
	}
	p, err := generate(s, o, earlier)
	if err != nil {
		return "", err
	}
	return p.Text(), nil
}

// EncoderFor returns an encoder for a registered schema. It writes the message that has the name that Local would give
// it, and otherwise the first one, unless the option Strict is set.
func (o Options) EncoderFor(from *data.Schema, to *schemaclient.Schema) (Encoder, error) {
	p, err := protobuf.Parse(to.Text, to.Refs, true)
	if err != nil {
		return nil, err
	}
	own, err := FromConnect(from, o)
	if err != nil {
		return nil, err
	}
	selected, err := p.Select(string(own.Main().FullName()))
	if err != nil && !o.Strict {
		selected, err = p.Select(string(own.Main().Name()))
	}
	switch {
	case err == nil:
		p = selected
	case o.Strict && p.Main() != nil && (from.Name != "" || p.Main().ParentFile().Messages().Len() > 1):
		return nil, fmt.Errorf("the row does not name a message of the Protobuf schema: give rows.Name one, in place of %q", from.Name)
	}
	return NewEncoder(from, p.Main(), o)
}

// DecoderFor returns a decoder for a registered schema.
func (o Options) DecoderFor(s *schemaclient.Schema) (*Decoder, error) {
	p, err := protobuf.Parse(s.Text, s.Refs, true)
	if err != nil {
		return nil, err
	}
	return NewDecoder(p, o), nil
}
