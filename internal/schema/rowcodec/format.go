package rowcodec

import "github.com/weirstream/weir/schema/data"

type (
	// Header returns the last value of a record's header, or nil. The function itself may be nil.
	Header = func(key string) []byte
	// ReadFunc decodes a record into the Target that it was made for.
	ReadFunc = func(topic string, record []byte, header Header, at Pointer) error
	// WriteFunc appends a record for Connect data of the schema that it was made for.
	WriteFunc = func(dst []byte, topic string, v any) ([]byte, error)
)

// Format is a format of the schema registry. Its functions are called once for each serde.
type Format struct {
	NewReader func(*Target) ReadFunc
	NewWriter func(*data.Schema) (WriteFunc, error)
}

// Settings holds the options of a serde.
type Settings struct {
	Formats     []Format
	Name        string
	Column      string
	Placeholder string
	Key         bool
	Ignored     []string // columns of a key that need no field

	keyed    []func(key bool) Option
	client   any // of the format's registry
	formatID any // see Identified
}

// Option changes the settings of a serde.
type Option func(*Settings)

// Keyed returns the option for a format of a registry. It is made once all others are applied, since any of them may say that the serde is for keys.
func Keyed(client any, key bool, option func(key bool) Option) Option {
	return func(s *Settings) { s.client, s.Key, s.keyed = client, s.Key || key, append(s.keyed, option) }
}

// RegistryClient returns the client that was passed to [Keyed], or nil.
func (c *Codec) RegistryClient() any { return c.settings.client }

// WithFormat returns the option for a format.
func WithFormat(f Format) Option { return func(s *Settings) { s.Formats = append(s.Formats, f) } }

// WithValues returns the option for a format that decodes to Connect data. read should return the same schema, by
// pointer, for records with the same id.
func WithValues(
	read func(topic string, record []byte, header Header) (data.Value, error), newWriter func(*data.Schema) (WriteFunc, error),
) Option {
	return WithFormat(Format{NewWriter: newWriter, NewReader: func(t *Target) ReadFunc {
		return func(topic string, record []byte, header Header, at Pointer) error {
			v, err := read(topic, record, header)
			if err != nil {
				return err
			}
			return t.Store(at, v)
		}
	}})
}
