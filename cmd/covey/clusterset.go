package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alecthomas/kong"

	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/internal/admin/settings"
	"github.com/covey-mail/covey/node/admin"
)

type clusterSetCmd struct {
	dataFlags
	kong.Plugins // holds the result of settingFlags
}

// A clusterSwitchArg is the text of a cluster setting that is on or off. The flag alone means on.
type clusterSwitchArg string

// Decode implements kong.MapperValue.
func (a *clusterSwitchArg) Decode(ctx *kong.DecodeContext) error {
	if !ctx.Scan.Peek().IsValue() {
		*a = "on"
		return nil
	}
	return ctx.Scan.PopValueInto("value", (*string)(a))
}

// settingFlags returns a pointer to a struct that has a *string or *clusterSwitchArg flag for each cluster setting.
func settingFlags() kong.Plugins {
	var fields []reflect.StructField
	for _, s := range settings.Cluster() {
		tag := fmt.Sprintf("name:%q help:%q placeholder:%q", s.Flag(), s.Help, s.Type.Placeholder)
		kind := reflect.TypeFor[*string]()
		if s.Type.JSON == "boolean" {
			kind = reflect.TypeFor[*clusterSwitchArg]()
		}
		fields = append(fields, reflect.StructField{Name: strings.ToUpper(s.Name), Type: kind, Tag: reflect.StructTag(tag)})
	}
	return kong.Plugins{reflect.New(reflect.StructOf(fields)).Interface()}
}

func (c *clusterSetCmd) request() (_ admin.Settings, err error) {
	values := settings.Values{}
	for i, s := range settings.Cluster() {
		flag := reflect.ValueOf(c.Plugins[0]).Elem().Field(i)
		if flag.IsNil() {
			continue
		}
		text := flag.Elem().String()
		if s.Type.IsImage {
			if text, err = readLogo(text); err != nil {
				return admin.Settings{}, fmt.Errorf("--%s: %w", s.Flag(), err)
			}
		}
		if values[s.Field()], err = s.Type.Parse(text); errors.As(err, new(*strconv.NumError)) {
			return admin.Settings{}, usageError(fmt.Sprintf("--%s requires an integer, got %q", s.Flag(), text))
		} else if err != nil {
			return admin.Settings{}, usageError(fmt.Sprintf("--%s: %v", s.Flag(), err))
		}
	}
	return settings.Decode[admin.Settings](values)
}

// Run changes the settings and prints them.
func (c *clusterSetCmd) Run(ctx context.Context, io stdio) error {
	req, err := c.request()
	if err != nil {
		return err
	}
	result, err := call(ctx, c.dataFlags, ops.ClusterSet, req)
	if err != nil {
		return err
	}
	changed, current := settings.ValuesOf(req), settings.ValuesOf(result)
	for _, s := range settings.Cluster() {
		if changed[s.Field()] != nil && current[s.Field()] == nil { // an older node ignores fields that it does not know
			return fmt.Errorf("the running node is too old for --%s; restart it with this version of Covey", s.Flag())
		}
	}
	if err := c.advise(ctx, io, req, result); err != nil {
		return err
	}
	if c.JSON {
		return io.json(result)
	}
	return printSettings(io, changed, current)
}

// printSettings prints all settings if none was changed. Otherwise it prints the groups of columns
// that scripts expect: the first, and those with a change. Any other setting is a group of its own.
func printSettings(io stdio, changed, current settings.Values) error {
	groups := [][]string{
		{"replicas", "rebuild_after", "quota"}, {"keep_deleted"}, {"junk_filing", "junk_expiry", "authserv_id"},
		{"admin_two_factor"}, {"user_forwarding"}, {"client_hostname", "mta_sts"},
	}
	cells := make(map[string]string)
	for _, s := range settings.Cluster() {
		cells[s.Field()] = orDash(s.Type.Format(current[s.Field()]))
		if !slices.Contains(slices.Concat(groups...), s.Field()) {
			groups = append(groups, []string{s.Field()})
		}
	}
	var heading, row []string
	for i, group := range groups {
		listed := len(changed) == 0 && current[group[0]] != nil && (group[0] != "admin_two_factor" || cells[group[0]] == "on")
		if i == 0 || listed || slices.ContainsFunc(group, func(name string) bool { return changed[name] != nil }) {
			for _, name := range group {
				heading, row = append(heading, name), append(row, cells[name])
			}
		}
	}
	return io.table(strings.Join(heading, " "), [][]string{row})
}

// advise reports what is left to do after a change, and warns about likely mistakes.
func (c *clusterSetCmd) advise(ctx context.Context, io stdio, req, result admin.Settings) error {
	if req.Shards != nil && result.PendingShards > 0 {
		io.warn("the cluster continues to add %s in the background: see covey status", plural(result.PendingShards, "shard"))
	} else if req.Shards != nil && !c.JSON {
		fmt.Fprintln(io.err, "new accounts use all shards; to spread the existing accounts, run covey cluster rebalance")
	}
	warnQuota(io, (*quota)(req.Quota))
	if req.ClientHostname != nil || req.MTASTS != nil || req.MXHostnames != nil {
		io.warn("this changes the MTA-STS policy: publish the _mta-sts record that covey domain dns now prints")
	}
	if req.SPFInclude != nil && *result.SPFInclude != "" {
		io.warn("publish the record for %s that covey domain dns now prints, before any domain includes it", *result.SPFInclude)
	}
	if (req.QueueLifetime != nil || req.DelayWarning != nil) && *result.DelayWarning >= *result.QueueLifetime {
		io.warn("senders get no delay warning, because messages bounce first: lower --delay-warning")
	}
	if d := time.Duration(*result.RebuildAfter) * time.Second; req.RebuildAfter != nil && d < time.Minute {
		io.warn("replicas will be rebuilt whenever a node is down for %v, even during a restart: if you meant minutes, add a unit, as in %dm", d, *result.RebuildAfter)
	}
	if req.Replicas != nil {
		return c.warnReplicas(ctx, io, *result.Replicas)
	}
	return nil
}

// warnReplicas warns if the cluster has too few nodes for the requested number of replicas.
func (c *clusterSetCmd) warnReplicas(ctx context.Context, io stdio, wanted int) error {
	s, err := call(ctx, c.dataFlags, ops.NodeStatus, admin.Empty{})
	if err != nil {
		return err
	}
	active := 0
	for _, p := range s.Peers {
		if p.Role == "active" {
			active++
		}
	}
	if s.Redundancy != nil && s.Redundancy.Pair && wanted > 1 {
		io.warn("%d replicas requested but the cluster is a pair: each shard has 2 copies until you add nodes", wanted)
	} else if active == 2 && wanted > 1 {
		io.warn("%d replicas requested but the cluster has only 2 active nodes: run covey cluster pair to keep a copy of all mail on each node, or add nodes", wanted)
	} else if active < wanted {
		io.warn("%d replicas requested but the cluster has only %s: each shard has %s until you add nodes", wanted, plural(active, "active node"), plural(max((active+1)/2*2-1, 1), "replica"))
	}
	return nil
}
