package statestore

// A row that is written again before it is flushed is likely to be hot. If its codec can copy values, the row then keeps a private copy of
// the value, which is encoded only when its bytes are needed. Readers and writers get and give copies, so nobody can tell the difference.

// copier is what the method Copier of a [Codec] may return. The streams runtime has one for the JSON serde.
type copier[V any] interface {
	// Normalize returns what the codec would decode from the encoding of v, which is at most maxExpansion times size bytes long. ok is false
	// if it cannot tell.
	Normalize(v V) (_ V, size int, ok bool)
	// Clone copies a result of Normalize.
	Clone(v V) V
}

// assigner is a copier whose values refer to memory that is used again, so that a row needs a variable of its own.
type assigner[V any] interface {
	// Assign copies src to dst, which is an earlier result or the zero value, and returns dst.
	Assign(dst, src V) V
}

// copyingCodec is a [Codec] that may have a copier.
type copyingCodec interface {
	Copier() any
}

const maxExpansion = 6

// copierOf returns the copier of a store's codec, or nil if the rows of the store are always encoded.
func (s *store) copierOf(codec any) any {
	c, ok := codec.(copyingCodec)
	if !ok || s.watcher != nil || s.spec.TTLMs > 0 || s.spec.RetainDuplicates || s.spec.Kind == KindVersioned {
		return nil
	}
	return c.Copier()
}

// decodedRow is the decoded value of a dirty entry.
type decodedRow struct {
	value interface {
		append(dst []byte) ([]byte, error)
		recycle()
	} // a *decodedValue
	bytes   int  // an estimate of its memory
	encoded bool // the entry's current row has this value too
}

type decodedValue[V any] struct {
	row   decodedRow
	owner *decodedValues[V] // those of the handle that wrote it
	value V
}

// decodedValues is what the decoded values of one handle share.
type decodedValues[V any] struct {
	codec    Codec[V]
	assigner assigner[V] // may be nil
	free     []*decodedValue[V]
}

func (d *decodedValue[V]) append(dst []byte) ([]byte, error) {
	return d.owner.codec.Append(dst, d.value)
}

func (d *decodedValue[V]) set(value V) {
	if a := d.owner.assigner; a != nil {
		value = a.Assign(d.value, value)
	}
	d.value = value
}

func (d *decodedValue[V]) recycle() {
	d.set(*new(V))
	d.owner.free = append(d.owner.free, d)
}

// dropDecoded ends the decoded value of an entry, if it has one.
func (e *entry) dropDecoded() {
	if e.decoded != nil {
		e.decoded.value.recycle()
		e.decoded = nil
	}
}

// copyable returns the value of a row, which may be nil, if this handle could have written it. A flush listener has a handle of its own,
// with the serde of the writers.
func (h *handle[K, V]) copyable(row *decodedRow) (d *decodedValue[V]) {
	if row != nil && h.copier != nil {
		d, _ = row.value.(*decodedValue[V])
	}
	return d
}

// decodedOf returns the decoded value of an entry if this handle wrote it, or else nil.
func (h *handle[K, V]) decodedOf(e *entry) *decodedValue[V] {
	if e != nil && e.decoded != nil {
		if d, ok := e.decoded.value.(*decodedValue[V]); ok && d.owner == &h.decoded {
			return d
		}
	}
	return nil
}

// writeDecoded sets the row whose DB key is in h.row without encoding the value, and reports whether it could.
func (h *handle[K, V]) writeDecoded(value V, at int64) bool {
	e := h.store.pending.byKey.find(h.row)
	if e == nil || !e.dirty || !e.cur.live {
		return false
	}
	value, size, ok := h.copier.Normalize(value)
	if !ok {
		return false
	}
	d := h.decodedOf(e)
	if free := h.decoded.free; d == nil && len(free) > 0 {
		d, h.decoded.free = free[len(free)-1], free[:len(free)-1]
	} else if d == nil {
		d = &decodedValue[V]{owner: &h.decoded}
		d.row.value = d
	}
	if ok = h.store.setDecoded(e, &d.row, size, at); ok {
		d.set(value)
	}
	return ok
}

// setDecoded is set for a dirty entry and a value of about size bytes. It reports false if the observer needs the bytes.
func (s *store) setDecoded(e *entry, row *decodedRow, size int, at int64) bool {
	if s.observer != nil {
		origin, check := s.observer.Writing(len(e.key)+timestampLen+maxExpansion*size, at)
		if check {
			return false
		}
		e.origin = origin
	}
	o, before := &s.pending, e.size()
	row.bytes, row.encoded = 2*size, false // the flush will need room for the encoding too
	e.decoded, e.cur.time = row, at
	o.unlink(e)
	o.pushBack(e)
	o.writes++
	o.bytes += e.size() - before
	return true
}

// current returns the current version of an entry.
func (s *store) current(e *entry) (version, error) {
	if e.decoded == nil || e.decoded.encoded {
		return e.cur, nil
	}
	before := e.size()
	row, err := e.decoded.value.append(s.beginCell(e.cur.row[:0], e.cur.time))
	if err != nil {
		return version{}, s.failOp("encode value", err)
	}
	e.cur.row, e.decoded.encoded = row, true
	s.pending.bytes += e.size() - before
	return e.cur, nil
}
