package main

import (
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/streams/serde"
)

// Of every 50 events, the first is a person, the next three are auctions, and the others are bids.
const (
	round            = 50
	auctionsInRound  = 3
	firstID          = 1000
	hotEvery         = 100  // every hundredth person and auction is hot for a while
	activePersons    = 1000 // the others are chosen among the newest ones
	activeAuctions   = 101
	idsAhead         = 10   // and among those that do not exist yet
	auctionEvents    = 1666 // an auction lasts up to twice as long as these take
	numberedChannels = 10_000
)

// generator makes the events of Nexmark. The same seed gives the same events.
type generator struct {
	*rand.Rand

	start    int64   // the time of the first event
	rate     float64 // events per second
	channels []channel
}

type channel struct{ name, url string }

func newGenerator(seed uint64, start time.Time, rate float64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), start: start.UnixMilli(), rate: rate} //nolint:gosec // test data
	url := func() string {
		return "https://www.nexmark.com/" + g.word(5) + "/" + g.word(5) + "/" + g.word(5) + "/item.htm?query=1"
	}
	for _, name := range []string{"Google", "Facebook", "Baidu", "Apple"} {
		g.channels = append(g.channels, channel{name, url()})
	}
	for i := range numberedChannels {
		c := channel{"channel-" + strconv.Itoa(i), url()}
		if g.IntN(10) > 0 {
			c.url += "&channel_id=" + strconv.Itoa(int(g.Int32()))
		}
		g.channels = append(g.channels, c)
	}
	return g
}

// record returns the event with a number. Its topic lacks the prefix.
func (g *generator) record(n int64) (*kgo.Record, error) {
	r := &kgo.Record{Timestamp: time.UnixMilli(g.time(n))}
	var key int64
	var err error
	switch place := n % round; {
	case place == 0:
		p := g.person(n)
		r.Topic, key = "persons", p.ID
		r.Value, err = serde.JSON[person]().Append(make([]byte, 0, 400), "", p)
	case place <= auctionsInRound:
		a := g.auction(n)
		r.Topic, key = "auctions", a.ID
		r.Value, err = serde.JSON[auction]().Append(make([]byte, 0, 768), "", a)
	default:
		b := g.bid(n)
		r.Topic, key = "bids", b.Auction
		r.Value, err = serde.JSON[bid]().Append(make([]byte, 0, 320), "", b)
	}
	r.Key = binary.BigEndian.AppendUint64(nil, uint64(key))
	return r, err
}

func (g *generator) time(n int64) int64 { return g.start + int64(float64(n)*1000/g.rate) }

func (g *generator) person(n int64) person {
	p := person{
		ID: firstID + n/round, Time: g.time(n), Email: g.word(7) + "@" + g.word(5) + ".com",
		Name: g.pick("Peter", "Paul", "Luke", "John", "Saul", "Vicky", "Kate", "Julie", "Sarah", "Deiter", "Walter") + " " +
			g.pick("Shultz", "Abrams", "Spencer", "White", "Bartels", "Walton", "Smith", "Jones", "Noris"),
		CreditCard: fmt.Sprintf("%04d %04d %04d %04d", g.IntN(10_000), g.IntN(10_000), g.IntN(10_000), g.IntN(10_000)),
		City:       g.pick("Phoenix", "Los Angeles", "San Francisco", "Boise", "Portland", "Bend", "Redmond", "Seattle", "Kent", "Cheyenne"),
		State:      g.pick("AZ", "CA", "ID", "OR", "WA", "WY"),
	}
	p.Extra = g.padding(200 - 8 - len(p.Name+p.Email+p.CreditCard+p.City+p.State))
	return p
}

func (g *generator) auction(n int64) auction {
	a := auction{
		ID: firstID + n/round*auctionsInRound + n%round - 1, Item: g.word(20), Description: g.word(100), InitialBid: g.price(),
		Time: g.time(n), Seller: g.choose(n/round, activePersons, 0.75, 0), Category: 10 + g.Int64N(5),
	}
	a.Reserve = a.InitialBid + g.price()
	a.Expires = a.Time + 1 + g.Int64N(max(1, 2*(g.time(n+auctionEvents)-a.Time)))
	a.Extra = g.padding(500 - 48 - len(a.Item) - len(a.Description))
	return a
}

func (g *generator) bid(n int64) bid {
	const named = 4
	c := g.channels[g.IntN(named)]
	if g.IntN(2) == 0 {
		c = g.channels[named+g.IntN(numberedChannels)]
	}
	return bid{
		Auction: g.choose(n/round*auctionsInRound+auctionsInRound-1, activeAuctions, 0.5, 0),
		Bidder:  g.choose(n/round, activePersons, 0.75, 1),
		Price:   g.price(), Channel: c.name, URL: c.url, Time: g.time(n), Extra: g.padding(100 - 32),
	}
}

// choose returns an id, given the index of the newest. A share of the results is hot: the newest multiple of hotEvery, plus an offset.
func (g *generator) choose(newest, active int64, hotShare float64, offset int64) int64 {
	if g.Float64() < hotShare {
		return firstID + newest/hotEvery*hotEvery + offset
	}
	oldest := max(0, newest+1-active)
	return firstID + oldest + g.Int64N(newest+1-oldest+idsAhead)
}

func (g *generator) price() int64 { return int64(math.Round(100 * math.Pow(10, 6*g.Float64()))) }

func (g *generator) pick(words ...string) string { return words[g.IntN(len(words))] }

func (g *generator) word(longest int) string { return g.letters(3 + g.IntN(longest-2)) }

// padding returns about n letters.
func (g *generator) padding(n int) string { return g.letters(n - n/5 + g.IntN(2*(n/5)+1)) }

func (g *generator) letters(n int) string {
	const lettersInDraw = 12
	b, draw := make([]byte, n), uint64(0)
	for i := range b {
		if i%lettersInDraw == 0 {
			draw = g.Uint64()
		}
		b[i], draw = 'a'+byte(draw%26), draw/26
	}
	return string(b)
}
