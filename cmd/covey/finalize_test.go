package main

import "testing"

func TestMistypedFinalizeSettingStopsTheStart(t *testing.T) {
	for name, value := range map[string]string{"COVEY_CLUSTER_FINALISE": "manual", "COVEY_FINALIZE": "manual", "COVEY_CLUSTER_FINALIZE": "manul"} {
		t.Run(name, func(t *testing.T) {
			smallServer(t)
			setenv(t, name, value)
			data := t.TempDir()
			wantFindings(t, fails(t, "", "serve", "--data", data), "COVEY_CLUSTER_FINALIZE", "automatic")
			if hasNodeFiles(data) {
				t.Error("the node has started")
			}
		})
	}
}
