package actions_test

import (
	"encoding/json"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"meridian/cluster/api/actions"
	"meridian/cluster/api/internal/wire"
	"meridian/cluster/protocol"
)

// testdata/wire-samples has requests that were recorded from real clients. All must pass the validation of parameters,
// except for the sample that omits a required parameter on purpose.
func TestRecordedRequestsPassParameterValidation(t *testing.T) {
	files, err := filepath.Glob("../../testdata/wire-samples/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("files %v: Glob returned %v; want at least one and no error", files, err)
	}
	checked := 0
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		var recording struct {
			Samples []struct {
				Name, Action string
				Params       map[string]string `json:"decoded_params"`
			}
		}
		if err := json.Unmarshal(text, &recording); err != nil {
			t.Fatal(err)
		}
		for _, sample := range recording.Samples {
			a := findKMSAction(sample.Action)
			if a == nil {
				continue
			}
			var sent wire.Params
			for _, name := range slices.Sorted(maps.Keys(sample.Params)) {
				sent = append(sent, wire.Param{Name: name, Value: sample.Params[name]})
			}
			checked++
			rejection := actions.CheckParams(a, sent)
			if sample.Name == "missing_parameter_empty_query" {
				if rejection == nil || rejection.Code != protocol.CodeMissingParameter {
					t.Errorf("%s, %s: CheckParams returned %v; want Code = MissingParameter",
						filepath.Base(file), sample.Name, rejection)
				}
			} else if rejection != nil {
				t.Errorf("%s, %s: CheckParams returned %v; want nil", filepath.Base(file), sample.Name, rejection)
			}
		}
	}
	if checked < 80 {
		t.Errorf("%d samples of served actions, want most of the recording", checked)
	}
}
