package directory

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/covey-mail/covey"
	"github.com/covey-mail/covey/internal/feature"
	"github.com/covey-mail/covey/internal/restorehold"
	"github.com/covey-mail/covey/internal/wire"
)

// Names of the configuration texts that record how the cluster has gone back in time. They describe
// this cluster only, and are not part of a backup.
const (
	eraText      = "recovery.era"      // the Era's ID in hexadecimal
	eraSinceText = "recovery.since"    // its start, in Unix milliseconds
	renewingText = "recovery.renewing" // a shardSet
	lostText     = "recovery.lost"     // a shardSet
	formerText   = "recovery.clusters" // earlier cluster IDs, each followed by a space
)

// An Era is a period in which the counters of the shards have not gone back. Identifiers derived
// from those counters must include its ID. A cluster begins in the zero Era.
type Era struct {
	ID    uint64
	Since time.Time
}

// BeginEra starts a new era. With Renew, every shard that is not lost must renew its UIDVALIDITY
// values before it serves mail again.
type BeginEra struct {
	Era   Era
	Renew bool
}

func (BeginEra) format() commandFormat { return commandFormat{version10, typeBeginEra} }

func (BeginEra) changes() dumpChange { return dumpChange{} }

func (c BeginEra) encode(b []byte) []byte { return wire.AppendBool(c.Era.append(b), c.Renew) }

func readBeginEra(r *wire.Reader) BeginEra { return BeginEra{Era: readEra(r), Renew: r.Bool()} }

func (c BeginEra) apply(s *State) (any, error) {
	renewing := shardSet(s.texts[renewingText])
	if c.Renew {
		var ids []covey.ShardID
		for id := covey.ShardID(1); uint32(id) <= s.meta.shards; id++ {
			if !shardSet(s.texts[lostText]).has(id) {
				ids = append(ids, id)
			}
		}
		renewing = newShardSet(ids)
	}
	// Readers see each text as soon as it is set, so the shards are closed before the era changes.
	return applyAll(
		s.textStep(renewingText, string(renewing)),
		s.textStep(eraText, strconv.FormatUint(c.Era.ID, 16)),
		s.textStep(eraSinceText, strconv.FormatInt(c.Era.Since.UnixMilli(), 10)),
	)
}

func (e Era) append(b []byte) []byte {
	return wire.AppendInt(wire.AppendUint(b, e.ID), e.Since.UnixMilli())
}

func readEra(r *wire.Reader) Era {
	const maxMillis = 253_402_300_800_000 // JSON cannot encode times from the year 10000 on
	id, millis := r.Uint(), r.Int()
	if millis < 0 || millis >= maxMillis {
		r.Fail("invalid time")
	}
	return Era{ID: id, Since: time.UnixMilli(millis).UTC()}
}

// RecoverCluster turns the survivors of a lost majority into a cluster with a new ID. It removes all
// other nodes, replaces the shard map, holds outbound mail, and begins an era in which every
// UIDVALIDITY is renewed. Repeating it has no effect.
type RecoverCluster struct {
	Cluster   covey.ClusterID
	Era       Era
	Survivors []covey.NodeID

	// Voters lists the surviving voters of each shard, indexed by shard ID. A shard without any is
	// lost: it is unavailable until ShardRecreated. A shard that is already lost stays lost. A shard
	// that is not open yet stays pending; see Growth.
	Voters [][]covey.NodeID
}

func (RecoverCluster) format() commandFormat { return commandFormat{version10, typeRecoverCluster} }

func (RecoverCluster) changes() dumpChange { return dumpChange{} }

func (c RecoverCluster) encode(b []byte) []byte {
	return wire.AppendList(wire.AppendUints(c.Era.append(append(b, c.Cluster[:]...)), c.Survivors), c.Voters, wire.AppendUints)
}

func readRecoverCluster(r *wire.Reader) RecoverCluster {
	var c RecoverCluster
	copy(c.Cluster[:], r.Raw(len(c.Cluster)))
	c.Era, c.Survivors = readEra(r), readNodeList(r, MaxNodes)
	c.Voters = readList(r, 1, MaxShards+1, func(r *wire.Reader) []covey.NodeID { return readNodeList(r, MaxVoters) })
	return c
}

func (c RecoverCluster) apply(s *State) (any, error) {
	if c.Cluster == s.meta.cluster {
		return nil, nil
	}
	shardMap, lost, err := s.recoveredMap(c)
	if err != nil {
		return err, nil
	}
	now := c.Era.Since.UTC().Truncate(time.Second)
	hold, err := json.Marshal(OutboundHold{Held: true, Reason: restorehold.FromRecovery, Since: now})
	if err != nil {
		return nil, err
	}
	return applyAll(
		s.textStep(holdText, string(hold)),
		s.textStep(formerText, s.texts[formerText]+s.meta.cluster.String()+" "),
		s.textStep(lostText, string(newShardSet(lost))),
		func() (any, error) { return BeginEra{Era: c.Era, Renew: true}.apply(s) },
		func() (any, error) {
			return ReserveAccountIDs{Highest: s.meta.nextAccount + recoveryIDGap - 1}.apply(s)
		},
		func() (any, error) { return SetShardMap{Expected: s.cluster.epoch, Changes: shardMap}.apply(s) },
		func() (any, error) { return s.recoverGrowth(c.Voters) },
		func() (any, error) { return s.recoverStandbys(c.Survivors, c.Voters[0][0]) },
		func() (any, error) { return nil, s.keepOnly(c.Survivors, now) },
		func() (any, error) {
			s.updateMeta(func(m *meta) {
				m.cluster = c.Cluster
				m.level = max(m.level, feature.Recovery.Level())
			})
			return nil, nil
		},
	)
}

// ShardRenewed records that a shard has renewed its UIDVALIDITY values. It has no effect if another
// era has begun since.
type ShardRenewed struct {
	Shard covey.ShardID
	Era   uint64
}

func (ShardRenewed) format() commandFormat { return commandFormat{version10, typeShardRenewed} }

func (ShardRenewed) changes() dumpChange { return dumpChange{} }

func (c ShardRenewed) encode(b []byte) []byte {
	return wire.AppendUint(wire.AppendUint(b, uint64(c.Shard)), c.Era)
}

func readShardRenewed(r *wire.Reader) ShardRenewed {
	return ShardRenewed{Shard: readShardID(r), Era: r.Uint()}
}

func (c ShardRenewed) apply(s *State) (any, error) {
	if s.texts[eraText] != strconv.FormatUint(c.Era, 16) {
		return nil, nil
	}
	return s.removeFromSet(renewingText, c.Shard)
}

// ShardRecreated records that a lost shard exists again.
type ShardRecreated struct{ Shard covey.ShardID }

func (ShardRecreated) format() commandFormat { return commandFormat{version10, typeShardRecreated} }

func (ShardRecreated) changes() dumpChange { return dumpChange{} }

func (c ShardRecreated) encode(b []byte) []byte { return wire.AppendUint(b, uint64(c.Shard)) }

func readShardRecreated(r *wire.Reader) ShardRecreated { return ShardRecreated{Shard: readShardID(r)} }

func (c ShardRecreated) apply(s *State) (any, error) {
	return s.removeFromSet(lostText, c.Shard)
}

// A shardSet is a set of shards in the form " 1 5 ", which can be searched without parsing.
type shardSet string

func newShardSet(ids []covey.ShardID) shardSet {
	if len(ids) == 0 {
		return ""
	}
	b := []byte{' '}
	for _, id := range ids {
		b = fmt.Appendf(b, "%d ", id)
	}
	return shardSet(b)
}

func (s shardSet) has(id covey.ShardID) bool {
	return s != "" && strings.Contains(string(s), fmt.Sprintf(" %d ", id))
}

func (s shardSet) list() (ids []covey.ShardID) {
	for field := range strings.FieldsSeq(string(s)) {
		if id, err := strconv.ParseUint(field, 10, 32); err == nil {
			ids = append(ids, covey.ShardID(id))
		}
	}
	return ids
}

// EraID returns the ID of the current era.
func (s *Service) EraID() uint64 {
	text := s.Text(eraText)
	if text == "" {
		return 0
	}
	id, _ := strconv.ParseUint(text, 16, 64) // only beginEra writes the text
	return id
}

// EraSince returns when the current era began, or the zero time in the first era.
func (s *Service) EraSince() time.Time {
	millis, err := strconv.ParseInt(s.Text(eraSinceText), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.UnixMilli(millis)
}

// Renewing reports whether a shard has yet to renew its UIDVALIDITY values.
func (s *Service) Renewing(id covey.ShardID) bool { return shardSet(s.Text(renewingText)).has(id) }

// RenewingShards returns the shards for which Renewing is true.
func (s *Service) RenewingShards() []covey.ShardID { return shardSet(s.Text(renewingText)).list() }

// Lost reports whether a shard had no surviving replica in a recovery, and has not been recreated.
func (s *Service) Lost(id covey.ShardID) bool { return shardSet(s.Text(lostText)).has(id) }

// LostShards returns the shards for which Lost is true.
func (s *Service) LostShards() []covey.ShardID { return shardSet(s.Text(lostText)).list() }

// Recovered reports whether the cluster was ever recovered from a lost majority.
func (s *Service) Recovered() bool { return s.Text(formerText) != "" }

// FormerCluster reports whether the cluster had the given ID before a recovery.
func (s *Service) FormerCluster(id covey.ClusterID) bool {
	return strings.Contains(s.Text(formerText), id.String())
}

// FormerClusters returns the IDs for which FormerCluster is true, oldest first.
func (s *Service) FormerClusters() []string { return strings.Fields(s.Text(formerText)) }

// newEra returns an era with a random ID. A counter would repeat if the same backup were restored
// twice.
func (s *Service) newEra() Era {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return Era{ID: binary.BigEndian.Uint64(b[:])>>16 | 1<<47, Since: s.now()}
}

// BeginEra starts a new era without renewing any UIDVALIDITY. It is for a cluster that is being
// filled from a backup.
func (s *Service) BeginEra(ctx context.Context) error {
	return s.submit(ctx, BeginEra{Era: s.newEra()})
}

// BeginRenewal starts a new era in which every shard renews its UIDVALIDITY values.
func (s *Service) BeginRenewal(ctx context.Context) error {
	return s.submit(ctx, BeginEra{Era: s.newEra(), Renew: true})
}

// ShardRenewed records that a shard has finished the renewal that began the given era.
func (s *Service) ShardRenewed(ctx context.Context, id covey.ShardID, era uint64) error {
	return s.submit(ctx, ShardRenewed{Shard: id, Era: era})
}

// ShardRecreated records that a lost shard exists again.
func (s *Service) ShardRecreated(ctx context.Context, id covey.ShardID) error {
	return s.submit(ctx, ShardRecreated{Shard: id})
}

// RecoverCluster proposes a RecoverCluster command. It works at any cluster level, so the caller
// must know that all survivors support LevelBackup.
func (s *Service) RecoverCluster(ctx context.Context, id covey.ClusterID, survivors []covey.NodeID, voters [][]covey.NodeID) error {
	return s.submit(ctx, RecoverCluster{Cluster: id, Era: s.newEra(), Survivors: survivors, Voters: voters})
}

// applyAll runs the steps of a command until one fails or is rejected.
func applyAll(steps ...func() (any, error)) (any, error) {
	for _, step := range steps {
		result, err := step()
		if _, rejected := result.(error); rejected || err != nil {
			return result, err
		}
	}
	return nil, nil
}

// textStep returns a step for applyAll that sets a text.
func (s *State) textStep(name, value string) func() (any, error) {
	return func() (any, error) { return SetText{Name: name, Value: value}.apply(s) }
}

func (s *State) removeFromSet(name string, id covey.ShardID) (any, error) {
	rest := slices.DeleteFunc(shardSet(s.texts[name]).list(), func(other covey.ShardID) bool { return other == id })
	return SetText{Name: name, Value: string(newShardSet(rest))}.apply(s)
}

// recoveryIDGap is the number of account IDs that a recovery skips. The lost nodes may have assigned
// them to accounts that now exist only in a backup.
const recoveryIDGap = MaxBatch

// recoveredMap returns the shard map after a recovery, and the lost shards. The map must name a
// member for every shard, so lost shards are assigned to the directory's voter.
func (s *State) recoveredMap(c RecoverCluster) (shardMap map[covey.ShardID][]covey.NodeID, lost []covey.ShardID, err error) {
	// Once shards can be added, the survivors may know of more or fewer than this copy of the directory.
	if len(c.Voters) != int(s.meta.shards)+1 && !feature.NewShards.On(s.meta.level) || len(c.Voters) == 0 || len(c.Voters[0]) == 0 {
		return nil, nil, covey.Errorf(covey.Invalid, "the recovery plan lists %d shards, but the cluster has %d and the directory", len(c.Voters), s.meta.shards)
	}
	shardMap = make(map[covey.ShardID][]covey.NodeID)
	for id := range covey.ShardID(s.meta.shards) + 1 {
		var voters []covey.NodeID
		if int(id) < len(c.Voters) {
			voters = c.Voters[id]
		}
		// A shard that was lost earlier has voters once its restore has begun, but is still incomplete.
		if len(voters) == 0 || shardSet(s.texts[lostText]).has(id) {
			lost = append(lost, id)
		}
		if len(voters) == 0 {
			voters = c.Voters[0]
		}
		if err := s.cluster.checkVoters(id, voters, s.meta.shards); err != nil {
			return nil, nil, err
		}
		shardMap[id] = voters
	}
	return shardMap, lost, nil
}

// keepOnly removes every node but the survivors. Their disk stamps are forgotten, because the
// operator has accepted their disks as they are.
func (s *State) keepOnly(survivors []covey.NodeID, now time.Time) error {
	for _, id := range slices.Sorted(maps.Keys(s.cluster.known)) {
		n := s.cluster.known[id]
		switch {
		case n.State == Removed:
			continue
		case slices.Contains(survivors, id):
			n.State = Active
			n.Level = max(n.Level, feature.Recovery.Level())
			n.Stamp = covey.DiskStamp{}
		default:
			n.State = Removed
		}
		n.Changed = now
		if err := s.putNode(n); err != nil {
			return err
		}
	}
	return nil
}
