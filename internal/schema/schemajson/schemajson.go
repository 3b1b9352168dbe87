// Package schemajson shows records that a schema registry describes as JSON, and writes them from JSON, for the commands
// and the dead-letter service. It links all formats.
package schemajson

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/internal/httpapi/rest"
	"github.com/weirstream/weir/internal/kafka"
	"github.com/weirstream/weir/internal/schema/schemaclient"
	"github.com/weirstream/weir/internal/schema/schemaformat"
	"github.com/weirstream/weir/internal/schema/schemaformat/all"
	"github.com/weirstream/weir/internal/schema/schemaformat/protobuf"
	"github.com/weirstream/weir/internal/security/secure"
)

// Codec converts keys and values. It is safe for concurrent use.
type Codec struct {
	client       *schemaclient.Client
	keys, values *schemaclient.Reader[parsed]
}

type parsed struct {
	schemaformat.Schema
	stored *schemaclient.Schema
	typed  func() typedReader // made at its first use
}

// New returns a codec for the registry that schema.registry.url names in a Kafka client's properties, or nil if they name
// none. It does no I/O. Unless the properties have other keys for the registry, it uses the client's key stores, and the
// client's credential if the registry asks for a login, as the commands do with every API.
func New(properties map[string]string, read func(name string) ([]byte, error), logger *slog.Logger) (*Codec, error) {
	if properties[schemaclient.KeyURL] == "" {
		return nil, nil //nolint:nilnil // no registry
	}
	cfg := schemaclient.Config{Properties: schemaclient.Properties(properties), Logger: logger}
	if len(cfg.Properties) == 1 {
		cfg.HTTPClient = &http.Client{
			Transport:     asKafkaUser(maps.Clone(properties), read),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
	}
	client, err := schemaclient.New(cfg)
	if err != nil {
		return nil, err
	}
	return WithClient(client), nil
}

// WithClient returns a codec for the registry of a client.
func WithClient(client *schemaclient.Client) *Codec {
	return &Codec{
		client: client,
		keys:   schemaclient.NewReader(client, "", schemaclient.Options{Key: true}, parse),
		values: schemaclient.NewReader(client, "", schemaclient.Options{}, parse),
	}
}

// kafkaUser is a transport with the credential of a Kafka client.
type kafkaUser rest.Client

func asKafkaUser(properties map[string]string, read func(name string) ([]byte, error)) kafkaUser {
	source := sync.OnceValues(func() (func(context.Context) (string, error), error) {
		return kafka.HTTPAuthorization(properties, read)
	})
	return kafkaUser{
		Name: "schema registry", Advice: "start one with: weir registry run",
		TLS: secure.Settings{Values: properties, ReadFile: read}.ClientTLS,
		Login: func(ctx context.Context) (string, error) {
			header, err := source()
			if header == nil {
				return "", err
			}
			return header(ctx)
		},
	}
}

// RoundTrip implements http.RoundTripper.
func (u kafkaUser) RoundTrip(req *http.Request) (*http.Response, error) {
	u.URL = req.URL.Scheme + "://" + req.URL.Host
	if req.Header.Get("Authorization") != "" { // from the URL
		u.Login = nil
	}
	return rest.Client(u).Exchange(req)
}

func parse(s *schemaclient.Schema) (parsed, error) {
	format, ok := all.Format(s.Type)
	if !ok {
		return parsed{}, fmt.Errorf("its type %s is not supported", s.Type)
	}
	schema, err := s.Parse(format)
	return parsed{schema, s, sync.OnceValue(func() typedReader { return newTypedReader(schema) })}, err
}

// Part is the key or the value of a record.
type Part struct {
	Data   []byte
	Header []byte // the value of the record's header with the schema id, or nil
	Topic  string // for which the data was written; its subject tells the context of the id
	IsKey  bool
}

// Key returns the key of a record.
func Key(r *kgo.Record) Part {
	return Part{r.Key, lastHeader(r, schemaformat.KeyHeader), r.Topic, true}
}

// Value returns the value of a record.
func Value(r *kgo.Record) Part {
	return Part{r.Value, lastHeader(r, schemaformat.ValueHeader), r.Topic, false}
}

func lastHeader(r *kgo.Record, name string) []byte {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == name {
			return h.Value
		}
	}
	return nil
}

// HasSchema reports whether the part seems to name a schema. Other binary data may look the same.
func (p Part) HasSchema() bool {
	return p.Data != nil && (p.Header != nil || schemaclient.HasPrefix(p.Data))
}

func (c *Codec) read(ctx context.Context, p Part) (parsed, []byte, error) {
	reader := c.values
	if p.IsKey {
		reader = c.keys
	}
	return reader.ReadContext(ctx, p.Topic, p.Data, p.Header)
}

// ToJSON returns a part as JSON on one line.
func (c *Codec) ToJSON(ctx context.Context, p Part) ([]byte, error) {
	s, payload, err := c.read(ctx, p)
	if err != nil {
		return nil, err
	}
	return oneLine(s, payload)
}

func oneLine(s schemaformat.Schema, payload []byte) ([]byte, error) {
	text, err := s.ToJSON(nil, payload)
	if err == nil && !utf8.Valid(text) { // an export with it could not be imported
		return nil, errors.New("the record is not JSON: it is not UTF-8")
	}
	if err != nil || !bytes.ContainsAny(text, "\r\n") {
		return text, err
	}
	var line bytes.Buffer
	err = json.Compact(&line, text)
	return line.Bytes(), err
}

// Replace returns the data for a JSON value, in the schema that old has. The record's headers stay valid.
func (c *Codec) Replace(ctx context.Context, old Part, text []byte) ([]byte, error) {
	s, payload, err := c.read(ctx, old)
	if err == nil {
		err = s.stored.CheckWritable()
	}
	if err != nil {
		return nil, err
	}
	if file, ok := s.Schema.(*protobuf.Schema); ok {
		message, _, err := file.Message(payload)
		if err != nil {
			return nil, err
		}
		if s.Schema, err = file.Select(string(message.FullName())); err != nil {
			return nil, err
		}
	}
	next, err := s.FromJSON([]byte{}, text)
	if err != nil {
		return nil, err
	}
	prefix := len(old.Data) - len(payload)
	if prefix < 0 { // the message indexes are in the header
		return next[min(-prefix, len(next)):], nil
	}
	return slices.Concat(old.Data[:prefix], next), nil
}

// Encoder writes JSON values with one schema.
type Encoder struct {
	id     int
	schema schemaformat.Schema
}

// Encoder returns the encoder for the latest version of a topic's subject. subjectOrID, unless empty, names another subject,
// or an id in the context of the topic's. message selects a message of a Protobuf schema; the default is the first.
func (c *Codec) Encoder(ctx context.Context, subject, subjectOrID, message string) (*Encoder, error) {
	var stored *schemaclient.Schema
	id, err := strconv.Atoi(subjectOrID)
	if err == nil {
		stored, err = c.client.ByID(ctx, id, subject)
	} else {
		stored, err = c.client.Latest(ctx, cmp.Or(subjectOrID, subject))
	}
	if err == nil {
		err = stored.CheckWritable()
	}
	if err != nil {
		return nil, err
	}
	s, err := parse(stored)
	if err != nil {
		return nil, fmt.Errorf("schema %d: %w", stored.ID, err)
	}
	if message != "" {
		file, ok := s.Schema.(*protobuf.Schema)
		if !ok {
			return nil, fmt.Errorf("schema %d has the type %s; only a Protobuf schema has messages to choose from", stored.ID, stored.Type)
		}
		if s.Schema, err = file.Select(message); err != nil {
			return nil, err
		}
	}
	return &Encoder{stored.ID, s.Schema}, nil
}

// Encode returns the key or value for a JSON value, with its prefix.
func (e *Encoder) Encode(text []byte) ([]byte, error) {
	data, err := e.schema.FromJSON(schemaclient.AppendPrefix(nil, e.id), text)
	if err != nil {
		return nil, fmt.Errorf("want JSON that fits schema %d: %w", e.id, err)
	}
	return data, nil
}
