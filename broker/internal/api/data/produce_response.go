package data

import (
	"encoding/binary"
	"errors"

	"github.com/weirstream/weir/broker/internal/api/route"
	"github.com/weirstream/weir/broker/internal/metadata"
	"github.com/weirstream/weir/broker/internal/partition"
	"github.com/weirstream/weir/broker/internal/wire"
)

// Respond appends the response and recycles the request state.
func (pr *produce) Respond(out *wire.Out) error {
	flexible := pr.flexible()
	var hints []leaderHint
	b := wire.AppendArrayLen(out.Buf, len(pr.topics), flexible)
	for i := range pr.topics {
		t := &pr.topics[i]
		b = appendTopic(b, &t.topicRef, pr.version, flexible)
		b = wire.AppendArrayLen(b, t.end-t.first, flexible)
		for j := t.first; j < t.end; j++ {
			var h leaderHint
			var hinted bool
			if pr.version >= 10 {
				h, hinted = hintFor(&t.topicRef, pr.parts[j].index, pr.parts[j].err)
			}
			b = pr.appendPart(b, &pr.parts[j])
			if hinted {
				hints = append(hints, h)
				b = wire.AppendTagged(append(b, 1), 0, h.append(nil))
			} else if flexible {
				b = append(b, 0)
			}
		}
		if flexible {
			b = append(b, 0)
		}
	}
	b = appendThrottle(b, pr.throttle)
	if flexible {
		b = appendNodeEndpoints(b, pr.image, pr.session.Listener, hints)
	}
	out.Buf = b
	pr.recycle()
	return nil
}

// Throttle implements route.Throttled.
func (pr *produce) Throttle(millis int32) { pr.throttle = max(pr.throttle, millis) }

// appendPart appends a partition's result without its tagged fields.
func (pr *produce) appendPart(b []byte, p *producePart) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(p.index))
	code := int16(0)
	if p.err != nil {
		code = route.LogCode(pr.deps.Logger, p.err)
		p.result.BaseOffset, p.result.LogAppendTime = -1, -1
		if refusal, ok := errors.AsType[*metadata.RefusalError](p.err); ok {
			p.result.Message = refusal.Detail
		}
	}
	b = binary.BigEndian.AppendUint16(b, uint16(code))
	b = binary.BigEndian.AppendUint64(b, uint64(p.result.BaseOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(p.result.LogAppendTime))
	if pr.version >= 5 {
		b = binary.BigEndian.AppendUint64(b, uint64(p.result.LogStart))
	}
	if pr.version >= 8 {
		b = appendRecordErrors(b, p.result.RecordErrors, pr.flexible())
		b = wire.AppendNullString(b, p.result.Message, pr.flexible())
	}
	return b
}

func appendRecordErrors(b []byte, errs []partition.RecordError, flexible bool) []byte {
	b = wire.AppendArrayLen(b, len(errs), flexible)
	for _, e := range errs {
		b = binary.BigEndian.AppendUint32(b, uint32(e.Index))
		b = wire.AppendNullString(b, e.Message, flexible)
		if flexible {
			b = append(b, 0)
		}
	}
	return b
}
