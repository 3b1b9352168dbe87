package records

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/weirstream/weir/internal/redelivery/unavailable"
	"github.com/weirstream/weir/internal/schema/readable"
	"github.com/weirstream/weir/internal/schema/schemajson"
	"github.com/weirstream/weir/schema/data"
)

// decoder decodes the keys and values of one request. It is safe for concurrent use.
type decoder struct {
	codec *schemajson.Codec // nil without a registry
	// down is set once the registry was unavailable. Otherwise each record would wait for its timeout.
	down   atomic.Pointer[error]
	reader readable.Reader
}

func newDecoder(codec *schemajson.Codec) *decoder {
	d := &decoder{codec: codec}
	if codec != nil {
		d.reader.Decode = func(ctx context.Context, p schemajson.Part) (data.Value, error) {
			if down := d.down.Load(); down != nil {
				return data.Value{}, *down
			}
			v, err := codec.ToData(ctx, p)
			d.notice(err)
			return v, err
		}
	}
	return d
}

// decode returns nil and no error for data without a schema.
func (d *decoder) decode(ctx context.Context, p schemajson.Part) ([]byte, error) {
	if d.codec == nil || !p.HasSchema() {
		return nil, nil
	}
	if down := d.down.Load(); down != nil {
		return nil, *down
	}
	text, err := d.codec.ToJSON(ctx, p)
	if err != nil {
		d.notice(err)
		return nil, err
	}
	return text, nil
}

func (d *decoder) notice(err error) {
	if errors.Is(err, unavailable.Err) {
		d.down.Store(&err)
	}
}

// text returns the decoded data, or else its bytes.
func (d *decoder) text(ctx context.Context, p schemajson.Part) []byte {
	if text, _ := d.decode(ctx, p); text != nil {
		return text
	}
	return p.Data
}

// encode returns JSON in the latest schema of a subject, or nil if there is none that it fits.
func (d *decoder) encode(ctx context.Context, subject string, text []byte) []byte {
	if d.codec == nil || text == nil {
		return nil
	}
	e, err := d.codec.Encoder(ctx, subject, "", "")
	if err != nil {
		d.notice(err)
		return nil
	}
	data, _ := e.Encode(text)
	return data
}
