package kubernetes

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const chart = repository + "/deploy/helm/weir"

// release is the release weir of the chart, in the kubelet's namespace.
type release struct{ *kubelet }

// tryHelm runs a command of Helm.
func (r release) tryHelm(args ...string) error {
	cmd := exec.CommandContext(r.t.Context(), "helm", slices.Concat(args, []string{"--kubeconfig", r.kubeconfig, "--namespace", r.namespace})...)
	cmd.Env = []string{"HOME=" + r.dir}
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("helm %v: %w\n%s", args, err, out)
	}
	return nil
}

func (r release) helm(args ...string) {
	r.t.Helper()
	if err := r.tryHelm(args...); err != nil {
		r.t.Fatal(err)
	}
}

// install installs the chart and waits for its pods. The session timeout keeps a busy machine from fencing brokers.
func (r release) install(flags ...string) {
	r.t.Helper()
	r.helm(append([]string{
		"install", "weir", chart, "--wait", "--timeout", patience.String(), "--set", `image=weir,broker.config.broker\.session\.timeout\.ms=9000`,
	}, flags...)...)
}

// upgrade returns the arguments of an upgrade that changes some values.
func upgrade(values string, flags ...string) []string {
	return append([]string{"upgrade", "weir", chart, "--reuse-values", "--timeout", patience.String(), "--set", values}, flags...)
}

// shell returns the container of a pod that is ready, to run commands in.
func (r release) shell(pod string) container {
	r.t.Helper()
	return *r.awaitReady(pod).container.Load()
}

// weir runs a command in the first broker's pod.
func (r release) weir(input, command string) string {
	r.t.Helper()
	out, err := r.shell("weir-broker-0").exec(r.t.Context(), input, strings.Fields("weir "+command)...)
	if err != nil {
		r.t.Fatal(err)
	}
	return out
}

// expect repeats a command in the first broker's pod until it prints a text.
func (r release) expect(want, command string) {
	r.t.Helper()
	eventuallyPrints(r.t, r.shell("weir-broker-0"), want, strings.Fields("weir "+command)...)
}

// refused fails the test unless err has a text.
func (r release) refused(err error, want string) {
	r.t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		r.t.Fatalf("want a refusal with %q, got: %v", want, err)
	}
}

// hookSaid fails the test unless a pod of the upgrade hook has printed a text.
func (r release) hookSaid(want string) {
	r.t.Helper()
	var all []byte
	for _, entry := range must(os.ReadDir(r.logs)) {
		if strings.HasPrefix(entry.Name(), "weir-upgrade-") {
			all = append(all, must(os.ReadFile(r.logs+"/"+entry.Name()))...)
		}
	}
	if !strings.Contains(string(all), want) {
		r.t.Fatalf("the hook did not print %q:\n%s", want, all)
	}
}

// patchBrokers changes the brokers' StatefulSet, or a subresource of it, as kubectl does.
func (r release) patchBrokers(ctx context.Context, suffix string, spec object) error {
	return r.call(ctx, "PATCH", "/apis/apps/v1/namespaces/"+r.namespace+"/statefulsets/weir-broker"+suffix, object{"spec": spec}, nil)
}

// evict asks whether a drain could evict a pod now.
func (r release) evict(ctx context.Context, pod string) error {
	eviction := object{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": object{"name": pod}}
	return r.call(ctx, "POST", r.path("pods/"+pod+"/eviction?dryRun=All"), eviction, nil)
}
