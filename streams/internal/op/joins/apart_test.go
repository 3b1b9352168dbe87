package joins

import (
	"testing"

	"github.com/weirstream/weir/streams/internal/op"
	"github.com/weirstream/weir/streams/internal/untyped"
	"github.com/weirstream/weir/streams/serde"
)

// topicSerde writes the name of the topic.
type topicSerde struct{ serde.Serde[string] }

func (topicSerde) Append(dst []byte, topic, _ string) ([]byte, error) {
	return append(dst, topic...), nil
}

type registrySerde struct {
	topicSerde
	serde.HeaderDecoder[string]
}

func TestApart(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]serde.Serde[string]{"app-s-changelog": topicSerde{}, "app-s-pk-changelog": registrySerde{}} {
		if got, err := apart(untyped.SerdeOf(s), "pk").Append(nil, "app-s-changelog", op.Value{}); err != nil || string(got) != want {
			t.Errorf("got %s, %v, want %s", got, err, want)
		}
	}
}
