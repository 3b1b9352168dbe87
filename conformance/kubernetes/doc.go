// Package kubernetes tests the container image and the Helm chart, without a container engine.
//
// The image is built by carrying out deploy/Dockerfile on the host, and is packed and unpacked by umoci. Helm installs the chart on
// a real API server, whose controllers create, replace and evict the pods. The tests stand in for the kubelet: they run each
// container's command, with its environment and volumes, in the image's files under bubblewrap, and report the results of its
// probes. All pods share the host's network, so each has a loopback address, which replaces 0.0.0.0 in its settings.
//
// The tests run only with TEST_FULL=1. ".ci/install kubernetes" installs their tools.
package kubernetes
