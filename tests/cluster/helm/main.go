// Renders a chart with Helm's engine:
//
//	helm CHART RELEASE NAMESPACE [install|upgrade SERVER CA_FILE TOKEN] < VALUES.json
//
// prints {"CHART/templates/FILE": "its text", ...}. The engine, the merging of values and their schema validation are
// Helm's own, so the chart is tested with the code that installs it. With a server, `lookup` reads from it, as in `helm
// install` and `helm upgrade`; without one, this is `helm template`.
package main

import (
	"encoding/json"
	"fmt"
	"os"

	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/common/util"
	"helm.sh/helm/v4/pkg/chart/loader"
	"helm.sh/helm/v4/pkg/engine"
	"k8s.io/client-go/rest"
)

func main() {
	release := common.ReleaseOptions{Name: os.Args[2], Namespace: os.Args[3], IsInstall: true}
	var cluster *rest.Config
	if len(os.Args) > 4 {
		release.IsInstall, release.IsUpgrade = os.Args[4] == "install", os.Args[4] == "upgrade"
		cluster = &rest.Config{Host: os.Args[5], BearerToken: os.Args[7]}
		cluster.CAFile = os.Args[6]
	}
	rendered, err := render(os.Args[1], release, cluster)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if err := json.NewEncoder(os.Stdout).Encode(rendered); err != nil {
		panic(err)
	}
}

func render(path string, release common.ReleaseOptions, cluster *rest.Config) (map[string]string, error) {
	var overrides map[string]any
	if err := json.NewDecoder(os.Stdin).Decode(&overrides); err != nil {
		return nil, err
	}
	chart, err := loader.Load(path)
	if err != nil {
		return nil, err
	}
	values, err := util.ToRenderValues(chart, overrides, release, nil)
	if err != nil {
		return nil, err
	}
	if cluster != nil {
		return engine.RenderWithClient(chart, values, cluster)
	}
	return engine.Render(chart, values)
}
