// Render prints the objects of Covey's Helm chart, including its hooks, as multi-document YAML.
// It lets tests use the chart without the helm binary. From the root of the repository:
//
//	go run -C deploy/helm ./render [--set key=value]...
//
// The flag has Helm's syntax, as in --set image=covey:2 --set domain=example.net --set replicas=5.
// The annotation helm.sh/hook says when Helm would run a Job.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"

	"helm.sh/helm/v4/pkg/strvals"

	"github.com/covey-mail/covey/deploy/helm/internal/manifest"
)

func main() {
	log.SetFlags(0)
	values := make(map[string]any)
	dir := flag.String("chart", "covey", "the chart's `directory`")
	flag.Func("set", "set a value, as `key=value`", func(s string) error { return strvals.ParseInto(s, values) })
	flag.Parse()
	if flag.NArg() > 0 {
		log.Fatalf("unexpected argument %q", flag.Arg(0))
	}
	out, err := manifest.Render(context.Background(), *dir, manifest.Options{Values: values})
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(out.YAML)
}
