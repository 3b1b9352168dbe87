package deadletters

import (
	"os/exec"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/weirstream/weir/conformance/rig"
)

// failingMirror runs a mirror that cannot copy orders, which has records here, and whose other topic is deleted on the source.
// It returns the address of the runner's metrics.
func (fx *fixture) failingMirror() string {
	fx.t.Helper()
	source, addr := newFixture(fx.t), rig.FreeAddr(fx.t)
	source.createTopics(1, "orders", "payments")
	source.produce(&kgo.Record{Topic: "payments", Value: []byte("x")})
	if out, err := exec.Command(rig.Binary(), "mirror", "create", "main", "--source", source.addr, "-b", fx.addr).CombinedOutput(); err != nil {
		fx.t.Fatalf("%v: %s", err, out)
	}
	start(fx.t, "running mirrors", rig.Binary(), "mirror", "run", "--listen", addr, "-b", fx.addr)
	rig.Wait(fx.t, "the copy", func() bool {
		ends, _ := fx.adm.ListEndOffsets(fx.t.Context(), "payments") // it fails until the topic exists
		end, _ := ends.Lookup("payments", 0)
		return end.Offset == 1
	})
	if _, err := source.adm.DeleteTopic(fx.t.Context(), "payments"); err != nil {
		fx.t.Fatal(err)
	}
	return addr
}
