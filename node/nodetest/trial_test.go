package nodetest

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"

	"github.com/covey-mail/covey/internal/testenv/simtime"
)

var (
	damageSeed  = flag.Uint64("damage.seed", 1, "the first seed of TestDamageTrials")
	damageSeeds = flag.Uint64("damage.seeds", 0, "the number of seeds for each setup; 0: a few fixed ones with -long")
)

// A trialSetup says which nodes of which cluster are damaged.
type trialSetup struct {
	name       string
	nodes      int
	victims    [][]int // the seed selects one of these sets; node 0 leads
	soleVoter  bool    // the victim has the only vote, so it cannot drop its replica
	fixedSeeds []uint64
}

var trialSetups = []trialSetup{
	{name: "three", nodes: 3, victims: [][]int{{0}, {0}, {1}}, fixedSeeds: []uint64{1, 6, 8, 53, 55}},
	{name: "two-of-three", nodes: 3, victims: [][]int{{0, 1}, {1, 2}}, fixedSeeds: []uint64{7}},
	{name: "standby", nodes: 2, victims: [][]int{{1}}, fixedSeeds: []uint64{7}},
	{name: "main", nodes: 2, victims: [][]int{{0}}, soleVoter: true, fixedSeeds: []uint64{7}},
	{name: "single", nodes: 1, victims: [][]int{{0}}, soleVoter: true, fixedSeeds: []uint64{6, 7}},
}

func (s trialSetup) seeds() (list []uint64) {
	if *damageSeeds == 0 {
		return s.fixedSeeds
	}
	for i := range *damageSeeds {
		list = append(list, *damageSeed+i)
	}
	return list
}

// Damage to a file never causes a wrong answer. If the other replicas are sound, it causes no outage
// either, and is repaired without an operator.
//
// A seed determines the kind of file and of damage. The byte can vary, because the files have random IDs.
func TestDamageTrials(t *testing.T) {
	if *damageSeeds == 0 {
		takesLong(t)
	}
	createBackupDecoder(t)
	controls := make(map[int]*trialControl) // by number of nodes
	for _, setup := range trialSetups {
		t.Run(setup.name, func(t *testing.T) {
			if controls[setup.nodes] == nil {
				controls[setup.nodes] = newTrialControl(t, setup.nodes)
			}
			control := controls[setup.nodes]
			table := outcomeTable{rows: make(map[fileKind][]trialOutcome)}
			if *damageSeeds > 0 {
				t.Cleanup(func() { noError(t, table.print(setup.name)) })
			}
			for _, seed := range setup.seeds() {
				t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
					t.Parallel()
					simtime.Test(t, func(t *testing.T) {
						plan := newTrialPlan(setup, seed)
						table.add(plan.file, runTrial(t, control, plan))
					})
				})
			}
		})
	}
}

// A victimState is the state of a node while its file is damaged.
type victimState string

const (
	victimStopped victimState = "stopped"
	victimCrashed victimState = "crashed"
	victimRunning victimState = "running"
)

// A trialPlan is what a seed has selected. The zero value damages nothing.
type trialPlan struct {
	rand        *rand.Rand
	victims     []int
	soleVoter   bool
	state       victimState
	file        fileKind // of the first victim; a second one always has a damaged database
	damage      damageKind
	backupFirst bool // the backup meets the damage before any client does
}

func newTrialPlan(setup trialSetup, seed uint64) trialPlan {
	r := rand.New(rand.NewPCG(seed, 0))
	p := trialPlan{
		rand:        r,
		soleVoter:   setup.soleVoter,
		state:       randomOf(r, victimStopped, victimStopped, victimCrashed, victimRunning),
		file:        randomFileKind(r),
		damage:      randomOf(r, flippedBit, flippedBit, flippedBit, flippedBit, zeroedBlock, truncation, missingFile),
		backupFirst: randomOf(r, false, false, true),
		victims:     randomOf(r, setup.victims...),
	}
	if p.file == databaseWAL && p.state == victimStopped { // a clean stop leaves none
		p.state = victimCrashed
	}
	if len(p.victims) > 1 && p.file != directoryDatabase {
		p.file = shardDatabase
	}
	return p
}

// A trialOutcome is how a trial ended. A greater one is worse.
type trialOutcome int

const (
	outcomeHarmless trialOutcome = iota
	outcomeHealed
	outcomeOperator // the node reports damage that it cannot repair
	outcomeNoStart  // the damaged node has exited
	outcomeOutage   // a request keeps failing on every node
	outcomeSilent   // only covey check finds the damage, although a scrub period has passed
	outcomeWrong
	outcomeSpread // to a backup or another node
)

var outcomeNames = []string{"harmless", "healed", "needs an operator", "no start", "outage", "silent", "wrong answers", "spread"}

func (o trialOutcome) String() string { return outcomeNames[o] }

type outcomeTable struct {
	mu   sync.Mutex // guards rows
	rows map[fileKind][]trialOutcome
}

func (o *outcomeTable) add(kind fileKind, outcome trialOutcome) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.rows[kind] = append(o.rows[kind], outcome)
}

// print is called when all trials have ended.
func (o *outcomeTable) print(title string) error {
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "%s\ttrials\t%s\n", title, strings.Join(outcomeNames, "\t"))
	printRow := func(name fileKind, outcomes []trialOutcome) {
		counts := make([]int, len(outcomeNames))
		for _, outcome := range outcomes {
			counts[outcome]++
		}
		fmt.Fprintf(w, "%s\t%d", name, len(outcomes))
		for _, count := range counts {
			fmt.Fprintf(w, "\t%d", count)
		}
		fmt.Fprintln(w)
	}
	var all []trialOutcome
	for _, kind := range slices.Sorted(maps.Keys(o.rows)) {
		printRow(kind, o.rows[kind])
		all = append(all, o.rows[kind]...)
	}
	printRow("all", all)
	return w.Flush()
}
