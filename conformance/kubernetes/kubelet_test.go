package kubernetes

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstream/weir/conformance/rig"
)

// kubelet runs the pods of a namespace as processes. It also stands in for the scheduler and for DNS.
type kubelet struct {
	*controlPlane
	t         *testing.T
	namespace string
	images    map[string]*image
	dir, logs string
	network   string // the first three bytes of the pods' addresses

	mu    sync.Mutex
	pods  map[string]*pod // by UID, until the process has ended
	seen  map[string]bool
	hosts string
}

// startKubelet creates a namespace that enforces the strictest Pod Security Standard, and runs its pods until the test ends.
func startKubelet(t *testing.T, plane *controlPlane, namespace string, images map[string]*image) *kubelet {
	t.Helper()
	k := &kubelet{
		controlPlane: plane, t: t, namespace: namespace, images: images, dir: t.TempDir(), logs: rig.LogDir(t),
		network: fmt.Sprintf("127.%d.%d", 1+rand.IntN(254), rand.IntN(256)), pods: map[string]*pod{}, seen: map[string]bool{},
	}
	check(os.WriteFile(k.dir+"/hosts", nil, 0o600))
	check(os.WriteFile(k.dir+"/nsswitch.conf", []byte("hosts: files\n"), 0o600))
	metadata := object{"name": namespace, "labels": object{"pod-security.kubernetes.io/enforce": "restricted"}}
	check(k.call(t.Context(), "POST", "/api/v1/namespaces", object{"metadata": metadata}, nil))
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() {
		for sleep(t.Context(), 500*time.Millisecond) {
			if err := k.sync(t.Context(), &running); err != nil && t.Context().Err() == nil {
				t.Log("kubelet:", err)
			}
		}
	})
	return k
}

func (k *kubelet) path(resource string) string {
	return "/api/v1/namespaces/" + k.namespace + "/" + resource
}

func (k *kubelet) secret(ctx context.Context, name string) (map[string][]byte, error) {
	var secret struct{ Data map[string][]byte }
	err := k.call(ctx, "GET", k.path("secrets/"+name), nil, &secret)
	return secret.Data, err
}

// sync starts new pods, and stops deleted ones.
func (k *kubelet) sync(ctx context.Context, running *sync.WaitGroup) error {
	var list struct{ Items []podSpec }
	if err := k.call(ctx, "GET", k.path("pods"), nil, &list); err != nil {
		return err
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, spec := range list.Items {
		name, uid := spec.Metadata.Name, spec.Metadata.UID
		if k.seen[uid] || spec.Metadata.DeletionTimestamp != "" {
			continue
		}
		// A pod on a node is deleted gracefully: it stays until its kubelet has stopped it.
		binding := object{"metadata": object{"name": name, "uid": uid}, "target": object{"name": "node"}}
		if err := k.call(ctx, "POST", k.path("pods/"+name+"/binding"), binding, nil); err != nil {
			return err
		}
		k.seen[uid] = true
		podCtx, cancel := context.WithCancel(ctx)
		p := &pod{podSpec: spec, kubelet: k, ip: fmt.Sprintf("%s.%d", k.network, len(k.seen)), delete: cancel}
		k.pods[uid] = p
		running.Go(func() {
			p.run(podCtx)
			k.mu.Lock()
			delete(k.pods, uid)
			k.mu.Unlock()
			k.call(ctx, "DELETE", k.path("pods/"+name), object{"gracePeriodSeconds": 0, "preconditions": object{"uid": uid}}, nil) // it may be gone
		})
	}
	for uid, p := range k.pods {
		if !slices.ContainsFunc(list.Items, func(s podSpec) bool { return s.Metadata.UID == uid && s.Metadata.DeletionTimestamp == "" }) {
			p.delete()
		}
	}
	return k.publishNames(ctx)
}

// publishNames writes the hosts file with what DNS would say of each Service, and of the pods of a headless one.
func (k *kubelet) publishNames(ctx context.Context) error {
	var services struct {
		Items []struct {
			Metadata struct{ Name string }
			Spec     struct {
				ClusterIP                string
				Selector                 map[string]string
				PublishNotReadyAddresses bool
			}
		}
	}
	if err := k.call(ctx, "GET", k.path("services"), nil, &services); err != nil {
		return err
	}
	var lines []string
	for _, s := range services.Items {
		for _, p := range k.pods {
			labels := maps.Clone(p.Metadata.Labels)
			maps.Copy(labels, s.Spec.Selector)
			if !maps.Equal(labels, p.Metadata.Labels) || !p.ready.Load() && !s.Spec.PublishNotReadyAddresses {
				continue
			}
			lines = append(lines, p.ip+" "+k.host(s.Metadata.Name)+"\n")
			if s.Spec.ClusterIP == "None" && p.Spec.Subdomain == s.Metadata.Name {
				lines = append(lines, p.ip+" "+p.Metadata.Name+"."+k.host(s.Metadata.Name)+"\n")
			}
		}
	}
	slices.Sort(lines)
	if hosts := strings.Join(lines, ""); hosts != k.hosts { // in place, since the file is mounted, and never empty in between
		file := must(os.OpenFile(k.dir+"/hosts", os.O_WRONLY, 0))
		defer file.Close()
		check(file.Truncate(int64(must(file.WriteString(hosts)))))
		k.hosts = hosts
	}
	return nil
}

func (k *kubelet) host(service string) string {
	return service + "." + k.namespace + ".svc.cluster.local"
}

// find returns the pods whose names have a prefix.
func (k *kubelet) find(prefix string) (pods []*pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		if strings.HasPrefix(p.Metadata.Name, prefix) {
			pods = append(pods, p)
		}
	}
	return pods
}

// await returns a pod whose name has a prefix, once it fulfills a condition.
func (k *kubelet) await(prefix, what string, cond func(*pod) bool) (found *pod) {
	k.t.Helper()
	eventually(k.t, prefix, func(context.Context) error {
		pods := k.find(prefix)
		i := slices.IndexFunc(pods, cond)
		if i < 0 {
			return fmt.Errorf("none of %d pods %s", len(pods), what)
		}
		found = pods[i]
		return nil
	})
	return found
}

func (k *kubelet) awaitReady(prefix string) *pod {
	k.t.Helper()
	return k.await(prefix, "is ready", func(p *pod) bool { return p.ready.Load() })
}
