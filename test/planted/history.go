package planted

// historyBugs each remove one guard against a second history.
func historyBugs() []Bug {
	const lineage, rejoin = "node/internal/lineage/", "node/internal/rejoin/"
	return []Bug{
		{"no-comparison", "two histories never differ", []edit{
			skip(lineage+"compare.go", "func judge(a, b side) (v verdict) {", "v"),
		}},
		{"no-fence", "a node keeps serving after its rollback was proved", []edit{
			skip(lineage+"compare.go", "func (v verdict) stops(s side) bool {", "false"),
		}},
		{"forgotten-rollback", "a node forgets its rollback when it restarts", []edit{
			{file: lineage + "record.go", old: `json:"rolled_back,omitempty"`, new: `json:"-"`},
		}},
		{"no-exclusion", "a node keeps serving after it has met a successor", []edit{
			skip(lineage+"clusters.go", "survivors []covey.NodeID) Kind {", "Successor"),
		}},
		{"silent-stranger", "another cluster at a member's address raises no alarm", []edit{
			skip(lineage+"clusters.go", "func (c *Checker) metStranger(addr string) {", ""),
		}},
		{"false-alarm", "a restart is taken for a rollback", []edit{
			skip(lineage+"record.go", "func (r *Record) Lacks(seen []Mark) bool {", "len(seen) > 0 && len(seen) < len(r.Starts)"),
		}},
		{"late-fork", "a rejoin takes new mail for shared mail", []edit{
			skip(rejoin+"fork.go", "func (b bounds) ageOf(index uint64) age {", "beforeFork"),
		}},
		{"early-fork", "a rejoin takes shared mail for new mail", []edit{
			skip(rejoin+"plan.go", "func (m *merge) fork(id covey.ShardID) bounds {", "bounds{}"),
		}},
		{"no-renewal", "a rejoin keeps a UIDVALIDITY that both sides have used", []edit{
			{file: rejoin + "server.go", old: "d.BeginRenewal(ctx)", new: "nil"},
		}},
	}
}

// skip returns an edit that makes the function with the given header return result immediately.
func skip(file, header, result string) edit {
	return edit{file: file, old: header, new: header + "\n\tif true {\n\t\treturn " + result + "\n\t}"}
}
