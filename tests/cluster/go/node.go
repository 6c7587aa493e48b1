package main

// A worker node without a container runtime. It registers itself and takes every pod that is bound to it through its
// phases. Containers are child processes (container.go), and the node serves their output (output.go).
//
// -images maps an image (exact, or a prefix ending in '*') to the argv of its entrypoint. An image that is not in the
// map cannot be pulled (ImagePullBackOff). A container with its own `command` runs that unchanged. Only the first
// container of a pod is run, and no init containers. Every pod has its own loopback address, which its processes may
// bind.
//
// The node exits when its stdin is closed, and kills its containers. They also die if the node is killed. After a
// restart it treats them as a kubelet does after a reboot: they have failed, and are restarted if the restart policy
// says so.

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"time"

	coordination "k8s.io/api/coordination/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

type node struct {
	name     string
	client   kubernetes.Interface
	images   map[string][]string
	logs     string
	subnet   int             // second octet of its pod IPs
	port     int             // serves the containers' output
	lifetime context.Context // cancelled when the node stops

	mu         sync.Mutex
	pods       map[types.UID]*podWorker
	addresses  int             // pod IPs allocated so far
	writing    map[string]bool // output files of running containers
	containers sync.WaitGroup
}

// podWorker tracks a pod that this node has seen and that still exists.
type podWorker struct {
	stop     context.CancelFunc
	finished bool // its container has exited and will not be restarted
}

func runNode(args []string) error {
	flags := flag.NewFlagSet("node", flag.ExitOnError)
	kubeconfig := flags.String("kubeconfig", "", "how to reach the API server")
	name := flags.String("name", "node-0", "node name")
	images := flags.String("images", "", "JSON file: image -> argv of its entrypoint")
	logs := flags.String("logs", "", "directory for the containers' output")
	subnet := flags.Int("subnet", 1, "second octet of the pod IPs")
	flags.Parse(args)

	client, err := connectToAPI(*kubeconfig)
	if err != nil {
		return err
	}
	lifetime, cancel := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	n := &node{name: *name, client: client, images: map[string][]string{}, logs: *logs, subnet: *subnet, lifetime: lifetime,
		pods: map[types.UID]*podWorker{}, writing: map[string]bool{}}
	if err := n.readImages(*images); err != nil {
		return err
	}
	if err := n.serveOutput(); err != nil {
		return err
	}
	if err := n.register(); err != nil {
		return err
	}
	go n.heartbeat()
	n.watchPods()
	n.containers.Wait()
	return nil
}

func connectToAPI(kubeconfig string) (kubernetes.Interface, error) {
	config, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	if err != nil {
		return nil, err
	}
	config.QPS, config.Burst = 1000, 2000
	config.Dial = dialWithRetry
	return kubernetes.NewForConfig(config)
}

// dialWithRetry retries an unreachable server every 100 ms. client-go would back off for up to a minute.
func dialWithRetry(request context.Context, network, address string) (net.Conn, error) {
	for {
		connection, err := new(net.Dialer).DialContext(request, network, address)
		if err == nil || request.Err() != nil {
			return connection, err
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func (n *node) readImages(file string) error {
	if file == "" {
		return nil
	}
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, &n.images)
}

// register recreates the Node object, with enough capacity for any test.
func (n *node) register() error {
	nodes := n.client.CoreV1().Nodes()
	if err := nodes.Delete(n.lifetime, n.name, meta.DeleteOptions{}); err != nil && !errors.IsNotFound(err) {
		return err
	}
	labels := map[string]string{"kubernetes.io/hostname": n.name}
	if _, err := nodes.Create(n.lifetime, &core.Node{ObjectMeta: meta.ObjectMeta{Name: n.name, Labels: labels}}, meta.CreateOptions{}); err != nil {
		return err
	}
	capacity := core.ResourceList{
		core.ResourceCPU: resource.MustParse("1000"), core.ResourceMemory: resource.MustParse("4Ti"),
		core.ResourcePods: resource.MustParse("20000"), core.ResourceEphemeralStorage: resource.MustParse("4Ti")}
	status := core.NodeStatus{Capacity: capacity, Allocatable: capacity,
		Addresses: []core.NodeAddress{{Type: core.NodeInternalIP, Address: "127.0.0.1"}},
		Conditions: []core.NodeCondition{{Type: core.NodeReady, Status: core.ConditionTrue, Reason: "Ready",
			LastHeartbeatTime: meta.Now(), LastTransitionTime: meta.Now()}}}
	status.DaemonEndpoints.KubeletEndpoint.Port = int32(n.port)
	patch, err := json.Marshal(map[string]any{"status": status})
	if err != nil {
		return err
	}
	// A patch, not an update: the node controller may have touched the node meanwhile.
	_, err = nodes.Patch(n.lifetime, n.name, types.MergePatchType, patch, meta.PatchOptions{}, "status")
	return err
}

// heartbeat renews the node's lease. A failed renewal is retried at the next interval.
func (n *node) heartbeat() {
	leases := n.client.CoordinationV1().Leases("kube-node-lease")
	seconds := int32(40)
	for ; n.lifetime.Err() == nil; time.Sleep(10 * time.Second) {
		now := meta.NowMicro()
		lease, err := leases.Get(n.lifetime, n.name, meta.GetOptions{})
		if errors.IsNotFound(err) {
			leases.Create(n.lifetime, &coordination.Lease{ObjectMeta: meta.ObjectMeta{Name: n.name},
				Spec: coordination.LeaseSpec{HolderIdentity: &n.name, LeaseDurationSeconds: &seconds, RenewTime: &now}}, meta.CreateOptions{})
		} else if err == nil {
			lease.Spec.RenewTime = &now
			leases.Update(n.lifetime, lease, meta.UpdateOptions{})
		}
	}
}

func (n *node) watchPods() {
	bound := fields.OneTermEqualSelector("spec.nodeName", n.name)
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: cache.NewListWatchFromClient(n.client.CoreV1().RESTClient(), "pods", "", bound),
		ObjectType:    &core.Pod{},
		Handler: cache.ResourceEventHandlerFuncs{
			AddFunc:    func(o any) { n.onPodChanged(o.(*core.Pod)) },
			UpdateFunc: func(_, o any) { n.onPodChanged(o.(*core.Pod)) },
			DeleteFunc: n.onPodDeleted,
		}})
	informer.Run(n.lifetime.Done())
}

func (n *node) onPodChanged(pod *core.Pod) {
	n.mu.Lock()
	defer n.mu.Unlock()
	worker, known := n.pods[pod.UID]
	deleted := pod.DeletionTimestamp != nil
	switch {
	case deleted && known && !worker.finished:
		worker.stop()
	case deleted:
		go n.remove(pod)
	case !known && (pod.Status.Phase == core.PodPending || pod.Status.Phase == core.PodRunning):
		ctx, stop := context.WithCancel(n.lifetime)
		worker = &podWorker{stop: stop}
		n.pods[pod.UID] = worker
		podCopy := pod.DeepCopy()
		if podCopy.Status.PodIP == "" {
			podCopy.Status.PodIP = n.nextAddress()
		}
		n.containers.Go(func() { n.run(ctx, worker, podCopy) })
	}
}

// nextAddress allocates a pod IP. The second octet identifies the node.
func (n *node) nextAddress() string {
	subnet, count := n.subnet, n.addresses
	n.addresses++
	return fmt.Sprintf("127.%d.%d.%d", subnet, count/250%250, count%250+1)
}

func (n *node) onPodDeleted(object any) {
	if tombstone, ok := object.(cache.DeletedFinalStateUnknown); ok {
		object = tombstone.Obj
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	pod := object.(*core.Pod)
	if worker, known := n.pods[pod.UID]; known {
		worker.stop() // force-deleted
		delete(n.pods, pod.UID)
	}
}

// remove completes a graceful deletion, as a kubelet does once the containers have stopped.
func (n *node) remove(pod *core.Pod) {
	now := meta.NewDeleteOptions(0)
	now.Preconditions = meta.NewUIDPreconditions(string(pod.UID))
	err := n.client.CoreV1().Pods(pod.Namespace).Delete(context.Background(), pod.Name, *now)
	if err != nil && !errors.IsNotFound(err) && !errors.IsConflict(err) {
		fmt.Fprintln(os.Stderr, "removing", pod.Name, err)
	}
}

// run takes a pod through its phases until its container will not be restarted, the pod is deleted, or the node stops.
func (n *node) run(ctx context.Context, worker *podWorker, pod *core.Pod) {
	n.runContainer(ctx, pod)
	if n.lifetime.Err() != nil {
		return
	}
	n.mu.Lock()
	worker.finished = true
	deleted := ctx.Err() != nil
	n.mu.Unlock()
	if deleted {
		n.remove(pod)
	}
}

func (n *node) runContainer(ctx context.Context, pod *core.Pod) {
	container := pod.Spec.Containers[0]
	argv := n.argv(container)
	for wait := time.Second; argv == nil; wait = min(2*wait, 30*time.Second) {
		n.report(pod, core.PodPending, core.ContainerState{Waiting: &core.ContainerStateWaiting{
			Reason: "ImagePullBackOff", Message: "no such image: " + container.Image}}, core.ContainerState{}, 0)
		if !sleep(ctx, wait) {
			if n.lifetime.Err() == nil {
				// As a kubelet does, report a deleted pod's container as terminated, even if it never started.
				n.report(pod, core.PodFailed, core.ContainerState{Terminated: &core.ContainerStateTerminated{
					ExitCode: 137, Reason: "ContainerStatusUnknown"}}, core.ContainerState{}, 0)
			}
			return
		}
	}
	restarts, last, lost := int32(0), core.ContainerState{}, pod.Status.Phase == core.PodRunning
	if lost && len(pod.Status.ContainerStatuses) > 0 {
		restarts = pod.Status.ContainerStatuses[0].RestartCount
	}
	for ; ; restarts++ {
		started, code := meta.Now(), 137
		if !lost {
			n.report(pod, core.PodRunning, core.ContainerState{Running: &core.ContainerStateRunning{StartedAt: started}}, last, restarts)
			code = n.execute(ctx, pod, container, argv)
		}
		lost = false
		if n.lifetime.Err() != nil {
			return // like a power failure: no status is reported
		}
		if ctx.Err() != nil || !shouldRestart(pod.Spec.RestartPolicy, code) {
			n.report(pod, finalPhase(code), terminated(code, started), last, restarts)
			return
		}
		// During the backoff, the terminated container is still the latest: the count grows when the next one starts.
		last = terminated(code, started)
		n.report(pod, core.PodRunning, core.ContainerState{Waiting: &core.ContainerStateWaiting{Reason: "CrashLoopBackOff"}}, last, restarts)
		if !sleep(ctx, min(time.Second<<min(restarts, 4), 10*time.Second)) {
			return
		}
	}
}

// sleep waits for the duration. It returns false if the context is cancelled first.
func sleep(ctx context.Context, wait time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(wait):
		return true
	}
}

func shouldRestart(policy core.RestartPolicy, code int) bool {
	return policy == core.RestartPolicyAlways || policy == core.RestartPolicyOnFailure && code != 0
}

func finalPhase(code int) core.PodPhase {
	if code == 0 {
		return core.PodSucceeded
	}
	return core.PodFailed
}

func terminated(code int, started meta.Time) core.ContainerState {
	reason := "Completed"
	if code != 0 {
		reason = "Error"
	}
	return core.ContainerState{Terminated: &core.ContainerStateTerminated{
		ExitCode: int32(code), Reason: reason, StartedAt: started, FinishedAt: meta.Now()}}
}

// report patches the pod's status. `last` is the container's termination state before its latest restart.
func (n *node) report(pod *core.Pod, phase core.PodPhase, state, last core.ContainerState, restarts int32) {
	now := meta.Now()
	if pod.Status.StartTime == nil {
		pod.Status.StartTime = &now
	}
	isReady, ready := state.Running != nil, core.ConditionFalse
	if isReady {
		ready = core.ConditionTrue
	}
	condition := func(kind core.PodConditionType, status core.ConditionStatus) core.PodCondition {
		return core.PodCondition{Type: kind, Status: status, LastTransitionTime: now}
	}
	container := pod.Spec.Containers[0]
	// A strategic merge patch keeps the conditions that others have set, such as why the pod was evicted.
	patch, err := json.Marshal(map[string]any{"status": core.PodStatus{
		Phase: phase, StartTime: pod.Status.StartTime,
		PodIP: pod.Status.PodIP, PodIPs: []core.PodIP{{IP: pod.Status.PodIP}}, HostIP: "127.0.0.1",
		Conditions: []core.PodCondition{condition(core.PodReady, ready), condition(core.ContainersReady, ready),
			condition(core.PodInitialized, core.ConditionTrue), condition(core.PodScheduled, core.ConditionTrue)},
		ContainerStatuses: []core.ContainerStatus{{Name: container.Name, Image: container.Image, State: state,
			LastTerminationState: last, RestartCount: restarts, Ready: isReady}},
	}})
	for retry := err == nil; retry; {
		_, err = n.client.CoreV1().Pods(pod.Namespace).Patch(
			context.Background(), pod.Name, types.StrategicMergePatchType, patch, meta.PatchOptions{}, "status")
		// As a kubelet does, retry until an unreachable API server is back.
		retry = err != nil && errors.ReasonForError(err) == meta.StatusReasonUnknown && sleep(n.lifetime, 200*time.Millisecond)
	}
	if err != nil && !errors.IsNotFound(err) {
		fmt.Fprintln(os.Stderr, "status of", pod.Name, err)
	}
}
