package flow

// lasts finds the last record of each key that is not handled. Each record with a key is put in and
// taken out once, for which Go's map takes several times as long. Empty places end a search, so a
// removal closes the gap that it leaves.
type lasts struct {
	places []last // a power of two, half of them empty at least
	used   int
}

type last struct {
	key  uint64
	item *Item
}

// at returns the place of a key, or the empty one where it belongs.
func (l *lasts) at(key uint64) int {
	mask := len(l.places) - 1
	i := int(key) & mask
	for l.places[i].item != nil && l.places[i].key != key {
		i = (i + 1) & mask
	}
	return i
}

// put makes it the last one of its key, and returns the one before, nil for none.
func (l *lasts) put(it *Item) *Item {
	if 2*(l.used+1) > len(l.places) {
		l.grow()
	}
	p := &l.places[l.at(it.key)]
	before := p.item
	if before == nil {
		l.used++
	}
	*p = last{it.key, it}
	return before
}

func (l *lasts) grow() {
	old := l.places
	l.places = make([]last, max(64, 2*len(old)))
	for _, p := range old {
		if p.item != nil {
			l.places[l.at(p.key)] = p
		}
	}
}

// remove takes a key out whose last record is it.
func (l *lasts) remove(it *Item) {
	mask := len(l.places) - 1
	gap := l.at(it.key)
	if l.places[gap].item != it {
		return
	}
	l.used--
	for i := (gap + 1) & mask; l.places[i].item != nil; i = (i + 1) & mask {
		home := int(l.places[i].key) & mask
		if (i-home)&mask >= (i-gap)&mask { // a search for it would end at the gap
			l.places[gap] = l.places[i]
			gap = i
		}
	}
	l.places[gap] = last{}
}
