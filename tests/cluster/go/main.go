// The third-party components of the tests in one binary: a Kubernetes control plane, etcd, a worker node without a
// container runtime, a load generator for etcd, and the CronJob schedule parser. The first argument names the
// component, and the rest are its flags. Every component exits when its stdin is closed, so none outlives a test that
// is killed.
package main

import (
	"fmt"
	"io"
	"os"

	"go.etcd.io/etcd/server/v3/etcdmain"
	"k8s.io/client-go/util/keyutil"
	"k8s.io/component-base/cli"
	apiserver "k8s.io/kubernetes/cmd/kube-apiserver/app"
	controllers "k8s.io/kubernetes/cmd/kube-controller-manager/app"
	scheduler "k8s.io/kubernetes/cmd/kube-scheduler/app"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: cluster COMPONENT FLAGS; see main.go for the components")
		os.Exit(2)
	}
	component, args := os.Args[1], os.Args[2:]
	os.Args = append([]string{component}, args...) // cobra and etcd read the process's own arguments
	switch component {
	case "etcd":
		go exitOnStdinClose()
		etcdmain.Main(os.Args)
	case "kube-apiserver":
		go exitOnStdinClose()
		os.Exit(cli.Run(apiserver.NewAPIServerCommand()))
	case "kube-controller-manager":
		go exitOnStdinClose()
		os.Exit(cli.Run(controllers.NewControllerManagerCommand()))
	case "kube-scheduler":
		go exitOnStdinClose()
		os.Exit(cli.Run(scheduler.NewSchedulerCommand()))
	case "node":
		exitOnError(component, runNode(args))
	case "puts":
		exitOnError(component, runPuts(args))
	case "cron":
		exitOnError(component, runCron())
	case "key":
		exitOnError(component, printKey())
	default:
		fmt.Fprintln(os.Stderr, "cluster: unknown component", component)
		os.Exit(2)
	}
}

func exitOnStdinClose() {
	io.Copy(io.Discard, os.Stdin)
	os.Exit(0)
}

func exitOnError(component string, err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, component+":", err)
		os.Exit(1)
	}
}

// printKey prints a new private key for signing service account tokens.
func printKey() error {
	key, err := keyutil.MakeEllipticPrivateKeyPEM()
	if err != nil {
		return err
	}
	_, err = os.Stdout.Write(key)
	return err
}
