package untyped

import (
	"reflect"
	"slices"
)

// maxVariables limits the variables of one type that an arena reuses. Beyond that, it allocates a new one for each value.
const maxVariables = 1 << 16

// Arena has the variables for the values that one goroutine is working on. They are released in the order of a stack. The zero Arena is
// ready for use.
type Arena struct {
	pools []pool // by the index of their type
	taken []int  // that index for each variable in use, oldest first
}

// pool has the variables of one type. The first ones are in use.
type pool struct {
	variables []*variable
	inUse     int
	peak      int // the highest inUse since the last Clear
}

// New returns a variable, which the caller must [Set]. It is valid until it is released.
func (a *Arena) New(t *Type) Value {
	if t.index < len(a.pools) {
		if p := &a.pools[t.index]; p.inUse < p.peak {
			p.inUse++
			a.taken = append(a.taken, t.index)
			return Value{p.variables[p.inUse-1]}
		}
	}
	return a.grow(t)
}

// grow is New for a type whose peak has to rise.
func (a *Arena) grow(t *Type) Value {
	if t.index >= len(a.pools) {
		a.pools = append(a.pools, make([]pool, t.index+1-len(a.pools))...)
	}
	p := &a.pools[t.index]
	if p.peak == maxVariables {
		return t.New()
	}
	if p.peak++; p.peak > len(p.variables) {
		p.variables = append(p.variables, t.New().v)
	}
	return a.New(t)
}

// Copy returns a copy of v, whose type is not a [Composite].
func (a *Arena) Copy(v Value) Value {
	if v.v == nil {
		return v
	}
	return Assign(a.New(v.v.typ), v)
}

// Len returns the number of variables in use.
func (a *Arena) Len() int { return len(a.taken) }

// Release ends the use of all variables but the first n. A loop that makes values calls it after each round, with the Len from before.
func (a *Arena) Release(n int) {
	for _, index := range a.taken[n:] {
		a.pools[index].inUse--
	}
	a.taken = a.taken[:n]
}

// Clear sets the released variables to zero, so that they keep no memory alive. It drops those that a burst has left behind.
func (a *Arena) Clear() {
	const minKept = 256
	for i := range a.pools {
		p := &a.pools[i]
		for _, v := range p.variables[p.inUse:p.peak] {
			reflect.ValueOf(v.pointer).Elem().SetZero()
		}
		if kept := max(p.peak, minKept); len(p.variables) > 2*kept {
			p.variables = slices.Clone(p.variables[:kept])
		}
		p.peak = p.inUse
	}
}
