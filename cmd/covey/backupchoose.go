package main

import (
	"context"
	"slices"

	"github.com/covey-mail/covey/backup"
	"github.com/covey-mail/covey/internal/admin/ops"
	"github.com/covey-mail/covey/node/admin"
)

// runningClusters returns the IDs of the running node's cluster and of the clusters that it was
// restored or recovered from, latest first. It returns nil if no node responds.
func runningClusters(ctx context.Context, f dataFlags) []string {
	ctx, cancel := context.WithTimeout(ctx, settingTimeout)
	defer cancel()
	ids, _ := call(ctx, f, ops.BackupClusters, admin.Empty{})
	return ids
}

// announceCluster prints the cluster of the chosen run if the repository has runs of others too.
// It also warns if the run is incomplete.
func announceCluster(ctx context.Context, io stdio, repo *backup.Repository, chosen backup.Info) error {
	if chosen.Unreadable > 0 {
		io.warn("run %s is incomplete, because the cluster could not read some of its mail; see covey backup list for earlier runs", chosen.ID)
	}
	runs, err := repo.Runs(ctx)
	if slices.ContainsFunc(runs, func(r backup.Info) bool { return r.Err == nil && r.Cluster != chosen.Cluster }) {
		io.warn("using run %s of cluster %s; the repository also has runs of other clusters, which you can select with --cluster ID",
			chosen.ID, chosen.Cluster.String()[:shortClusterID])
	}
	return err
}
