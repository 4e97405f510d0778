package repo

import (
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"meridian/cmd/meridian/internal/command"
)

// pluginSettings parses the arguments of "meridian k8s-plugin". It returns the KMS key, the socket's URL, the readiness
// URL and the path of the regions file.
func pluginSettings(t *testing.T, args []string) []string {
	t.Helper()
	c, rest, err := command.NewRoot().Find(args)
	if err != nil || c.Name() != "k8s-plugin" {
		t.Fatalf("%q does not run the plugin: %v", args, err)
	}
	if err := c.ParseFlags(rest); err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	value := func(flag string) string { return c.Flag(flag).Value.String() }
	return append(c.Flags().Args(),
		"unix://"+value("socket"), "http://"+value("ops-address")+"/readyz", value("regions"))
}

// The Kubernetes KMS plugin ships as a pod manifest and as a systemd unit. Both must run it with the same key, socket,
// health address and regions file, and the guide must mention these values.
func TestPluginManifestUnitAndGuideAgree(t *testing.T) {
	var pod struct {
		Spec struct{ Containers []struct{ Args []string } }
	}
	err := yaml.Unmarshal([]byte(readFile(t, "deploy/kubernetes/meridian-k8s-plugin.yaml")), &pod)
	if err != nil || len(pod.Spec.Containers) != 1 {
		t.Fatalf("the manifest is not a pod with one container: %v", err)
	}
	unit := strings.ReplaceAll(readFile(t, "deploy/systemd/meridian-k8s-plugin.service"), "\\\n", "")
	start := regexp.MustCompile(`(?m)^ExecStart=/usr/local/bin/meridian (.*)`).FindStringSubmatch(unit)
	if start == nil {
		t.Fatal("the unit does not start /usr/local/bin/meridian")
	}
	ofPod := pluginSettings(t, pod.Spec.Containers[0].Args)
	ofUnit := pluginSettings(t, strings.Fields(start[1]))
	if strings.Join(ofPod, " ") != strings.Join(ofUnit, " ") {
		t.Errorf("the pod has the settings %q, but the unit has %q", ofPod, ofUnit)
	}
	guide := readFile(t, "docs/guides/kubernetes-secrets.md")
	for _, setting := range ofPod {
		if !strings.Contains(guide, strings.Replace(setting, "/region.json", "/", 1)) {
			t.Errorf("the guide does not mention %s", setting)
		}
	}
}
