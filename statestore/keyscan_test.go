package statestore

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

// modelLog is a changelog, with the length that it had at the last apply.
type modelLog struct {
	records []modelRecord
	applied int
}

type modelRecord struct {
	key, value []byte
	at         int64
}

func (l *modelLog) Log(_ string, key, value []byte, at int64) error {
	l.records = append(l.records, modelRecord{slices.Clone(key), slices.Clone(value), at})
	return nil
}

type plainText struct{}

func (plainText) Append(dst []byte, v string) ([]byte, error) { return append(dst, v...), nil }
func (plainText) Decode(b []byte) (string, error)             { return string(b), nil }

func openModelStore(t *testing.T, spec Spec, log Changelog) *store {
	t.Helper()
	db, err := Memory().Open("")
	noError(t, err)
	s, err := Open(db, spec, log)
	noError(t, err)
	s.(*store).TrackLastKey()
	return s.(*store)
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func applyStore(t *testing.T, s *store) {
	t.Helper()
	var b Batch
	noError(t, s.Flush())
	s.Pending(&b)
	noError(t, s.db.Apply(&b, nil))
}

type timedKey struct {
	key        string
	start, end int64
}

// timedModel is a window or session store beside a map. A window starts at its end.
type timedModel struct {
	*rand.Rand

	t             *testing.T
	s             *store
	windows       Window[string, string]
	sessions      Session[string, string]
	rows, applied map[timedKey]string
	touched       map[timedKey]bool // since the last scan began
	times         int64
}

func (m *timedModel) write(key string) {
	k := timedKey{key: key, end: m.Int64N(m.times)}
	if k.start = k.end; m.sessions != nil {
		k.start -= m.Int64N(3)
	}
	m.touched[k] = true
	var err error
	switch value := fmt.Sprint(m.Int()); {
	case m.IntN(2) == 0 && m.sessions != nil:
		delete(m.rows, k)
		err = m.sessions.Remove(key, k.start, k.end)
	case m.sessions != nil:
		m.rows[k] = value
		_, err = m.sessions.Put(key, k.start, k.end, value)
	case m.IntN(2) == 0:
		delete(m.rows, k)
		err = m.windows.Delete(key, k.start, m.Int64N(m.times))
	default:
		m.rows[k] = value
		_, err = m.windows.Put(key, k.start, value, k.end)
	}
	noError(m.t, err)
}

// fetch compares a scan with the map, and sometimes writes during it.
func (m *timedModel) fetch(key string) {
	from, order := m.Int64N(m.times), []Order{Ascending, Descending}[m.IntN(2)]
	to, sign := from+m.Int64N(12), map[Order]int{Ascending: 1, Descending: -1}[order]
	compare := func(a, b timedKey) int {
		return sign * cmp.Or(cmp.Compare(a.end, b.end), cmp.Compare(a.start, b.start))
	}
	var rows iter.Seq2[Row[string, string], error]
	if m.sessions != nil {
		rows = m.sessions.FetchSessions(key, from, to, order)
	} else {
		rows = m.windows.Fetch(key, from, to, order)
	}
	var want, got []timedKey
	for k := range m.rows {
		if k.key == key && k.end >= from && k.start <= to {
			want = append(want, k)
		}
	}
	slices.SortFunc(want, compare)
	clear(m.touched)
	writes := m.IntN(5) == 0
	for r, err := range rows {
		k := timedKey{r.Key, r.Start, r.End}
		if m.sessions == nil {
			k.end = k.start
		}
		if value, ok := m.rows[k]; err != nil || !ok || value != r.Value || len(got) > 0 && compare(got[len(got)-1], k) >= 0 {
			m.t.Fatalf("got %+v after %v, want the value %q: %v", r, got, value, err)
		}
		if got = append(got, k); writes {
			m.write(key)
		}
	}
	if writes { // the rows that they touched may be missing or added
		want = slices.DeleteFunc(want, func(k timedKey) bool { return m.touched[k] })
		got = slices.DeleteFunc(got, func(k timedKey) bool { return m.touched[k] })
	}
	if !slices.Equal(got, want) {
		m.t.Fatalf("from %d to %d: got %v, want %v", from, to, got, want)
	}
}

// TestScansOfOneKeyAgreeWithAMap covers the index of rows, and the rows that it lets a store forget before a flush.
func TestScansOfOneKeyAgreeWithAMap(t *testing.T) {
	for seed := range uint64(60) {
		log := &modelLog{}
		m := &timedModel{Rand: rand.New(rand.NewPCG(seed, 0)), t: t, rows: map[timedKey]string{}, applied: map[timedKey]string{}}
		m.touched, m.times = map[timedKey]bool{}, []int64{4, 30, 700}[seed%3]
		spec := Spec{Name: "s", Kind: KindWindow, WindowSizeMs: 1, RetentionMs: Forever, SegmentMs: 1 + m.times*int64(seed%4)/2, Logged: true}
		if spec.Cached = seed%5 < 2; m.IntN(2) == 0 {
			spec.Kind, spec.WindowSizeMs = KindSession, 0
		}
		m.s = openModelStore(t, spec, log)
		m.windows, _ = AsWindow(m.s, plainText{}, plainText{})
		m.sessions, _ = AsSession(m.s, plainText{}, plainText{})
		for range 3000 {
			switch key, n := []string{"a", "a\x00"}[m.IntN(8)/7], m.IntN(200); {
			case n < 140:
				m.write(key)
			case n < 196:
				m.fetch(key)
			case n < 197:
				noError(t, m.s.Flush())
			case n < 199:
				applyStore(t, m.s)
				m.applied, log.applied = maps.Clone(m.rows), len(log.records)
			default:
				m.s.Discard()
				m.rows, log.records = maps.Clone(m.applied), log.records[:log.applied]
			}
		}
		applyStore(t, m.s)
		checkRestore(t, m.s, log)
	}
}

// checkRestore compares a store with one that is restored from its changelog.
func checkRestore(t *testing.T, s *store, log *modelLog) {
	t.Helper()
	restored := openModelStore(t, s.spec, &modelLog{})
	for _, r := range log.records {
		noError(t, restored.Restore(r.key, r.value, r.at))
	}
	applyStore(t, restored)
	dump := func(s *store) (rows []string) {
		for p, err := range s.db.Range([]byte{0}, []byte{0xff, 0xff}, Ascending) {
			noError(t, err)
			rows = append(rows, fmt.Sprintf("%x=%x", p.Key, p.Value))
		}
		return rows
	}
	if got, want := dump(restored), dump(s); !slices.Equal(got, want) {
		t.Fatalf("restored %v, want %v", got, want)
	}
}

func TestGrowingSessionLeavesFewTombstones(t *testing.T) {
	log := &modelLog{}
	s := openModelStore(t, Spec{Name: "s", Kind: KindSession, RetentionMs: Forever, Logged: true}, log)
	sessions, _ := AsSession(s, plainText{}, plainText{})
	for end := range int64(1000) {
		for r, err := range sessions.FetchSessions("k", 0, end, Ascending) {
			noError(t, cmp.Or(err, sessions.Remove("k", r.Start, r.End)))
		}
		_, err := sessions.Put("k", 0, end, "v")
		noError(t, err)
	}
	noError(t, sessions.Remove("k", 0, 999))
	if applyStore(t, s); len(log.records) > 4 {
		t.Errorf("%d records in the changelog", len(log.records))
	}
	checkRestore(t, s, log)
}

func TestDeletedWindowsStillAdvanceTheRestoredTime(t *testing.T) {
	log := &modelLog{}
	s := openModelStore(t, Spec{Name: "s", Kind: KindWindow, WindowSizeMs: 1, RetentionMs: Forever, Logged: true}, log)
	windows, _ := AsWindow(s, plainText{}, plainText{})
	for at, start := range []int64{0, 1, 2, 9000, 2000} {
		for _, err := range windows.Fetch("k", 0, Forever, Ascending) {
			noError(t, err)
		}
		_, err := windows.Put("k", start, "v", int64(at))
		noError(t, cmp.Or(err, windows.Delete("k", start, int64(at))))
	}
	applyStore(t, s)
	checkRestore(t, s, log)
}

func TestRowIndexIsBounded(t *testing.T) {
	s := openModelStore(t, Spec{Name: "s", Kind: KindWindow, WindowSizeMs: 1, RetentionMs: Forever}, nil)
	windows, _ := AsWindow(s, plainText{}, plainText{})
	const keys = 20_000
	for i := range 4 * keys {
		key, n := fmt.Sprint(i/3%keys), int64(0)
		for _, err := range windows.Fetch(key, 0, Forever, Ascending) {
			noError(t, err)
			n++
		}
		if _, err := windows.Put(key, n, "v", 0); err != nil || n != int64(i%3+3*(i/3/keys)) {
			t.Fatalf("step %d found %d rows: %v", i, n, err)
		}
	}
	if n := len(s.byKey.recent) + len(s.byKey.older); n == 0 || n*keyRowsOverhead > 2*maxIndexBytes {
		t.Errorf("the index has %d keys", n)
	}
}
