package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/covey-mail/covey/node"
	"github.com/covey-mail/covey/node/admin"
)

type clusterRejoinCmd struct {
	dataFlags
	Join       []string `help:"Peer address of the node that took over (default: the addresses that this node knows)." placeholder:"HOST:PORT"`
	SecretFile string   `help:"File containing the cluster secret (default: the file that the node last used)." placeholder:"FILE"`
	Force      bool     `help:"Join even if the disk seems too small for a copy of the cluster's mail."`
}

// Run merges the old node's mail and prepares the node to join.
func (c *clusterRejoinCmd) Run(ctx context.Context, io stdio) error {
	dir, err := c.dir()
	if err != nil {
		return err
	}
	cfg, err := c.source().load()
	if err != nil {
		return err
	}
	defer keepOwner(io, dir)
	cfg.Node.Data, cfg.Cluster.SecretFile = dir, cmp.Or(c.SecretFile, cfg.Cluster.SecretFile, lastSecretFile(dir))
	cfg.Cluster.Join = append(c.Join, cfg.Cluster.Join...)
	r, err := node.Rejoin(ctx, cfg, node.RejoinOptions{IgnoreSpace: c.Force})
	if errors.Is(err, node.ErrLocked) {
		return fmt.Errorf("a node or another command is using %s: run this command on the node that has to rejoin, after stopping it", dir)
	}
	started := r.SameCluster || !r.Takeover.IsZero()
	if err != nil && !started {
		return err
	}
	text := io
	if c.JSON {
		text.out, err = io.err, cmp.Or(err, io.json(r))
	}
	if started {
		printRejoinReport(text, r)
	}
	if err != nil {
		return err
	}
	return printRejoinAdvice(text, r, c.source().startHint(dir))
}

// printRejoinAdvice says what follows a finished merge. It returns an error if mail may be missing.
func printRejoinAdvice(io stdio, r admin.RejoinReport, start string) error {
	hasMail := func(u admin.UnownedAccount) bool { return !u.Purged && u.Messages+u.Objects+len(u.Files) > 0 }
	needsReview := slices.ContainsFunc(r.SavedObjects, func(s admin.SavedObjects) bool { return s.Reason != admin.ObjectsDeleted })
	switch {
	case len(r.Problems) > 0, slices.ContainsFunc(r.Unowned, hasMail):
		fmt.Fprintf(io.out, "Keep the old data in %s: it may hold the only copy of some mail.\n", r.OldData)
	case needsReview:
		fmt.Fprintf(io.out, "Keep the old data in %s until you have reviewed the saved events and contacts.\n", r.OldData)
	case r.OldData != "":
		fmt.Fprintf(io.out, "The old data is in %s. Delete it when you no longer need it.\n", r.OldData)
	}
	switch {
	case r.AbsentStandby:
		fmt.Fprintf(io.out, "\nThe standby %s is down but still a member, so this node would not take its place. "+
			"If it is lost, or ran on this machine before the disk was rolled back, first run on the main node: covey node remove %[1]s\n", r.Absent)
	case r.Absent != "":
		fmt.Fprintf(io.out, "\nNode %s is down but still a member. "+
			"If it ran on this machine before the disk was rolled back, run once the new node is up: covey node replace %[1]s NEW\n", r.Absent)
	}
	fmt.Fprintln(io.out, "\nStart the node, which then joins as a new node and copies the cluster's mail:", start)
	if r.Replace != "" {
		fmt.Fprintf(io.out, "The old node is still a member. Once covey node list shows the new one, run: covey node replace %s NEW\n", r.Replace)
	}
	switch {
	case len(r.Uncertain) > 0:
		return errors.New("some mail may be missing from the cluster: review the files above, and add those that are wanted with a mail client")
	case len(r.Problems) > 0:
		return errors.New("some mail was not merged: fix the problems above, and run the command again while this node is stopped")
	case needsReview:
		return errors.New("some events or contacts were not merged: give the files above to their owners")
	}
	return nil
}

func printRejoinReport(io stdio, r admin.RejoinReport) {
	if r.SameCluster {
		fmt.Fprintln(io.out, "Mail that this node stored after its history parted from the cluster's:")
	} else {
		fmt.Fprintf(io.out, "Mail that the cluster did not have at the takeover (%s):\n", r.Takeover.Local().Format(time.DateTime))
	}
	fmt.Fprintf(io.out, "  %s merged, %d already there or deleted since\n", plural(r.Merged, "message"), r.Present)
	if r.Objects > 0 {
		fmt.Fprintf(io.out, "  %s added or updated\n", objectsText(r.Objects))
	}
	if n := r.Outbound - r.AlreadyHeld; n > 0 {
		fmt.Fprintf(io.out, "  %s queued on hold; on the main node, review covey queue list, then run: covey queue release --all\n", plural(n, "outbound message"))
	}
	if r.AlreadyHeld > 0 {
		fmt.Fprintf(io.out, "  %s kept on an earlier hold, which --all does not release; on the main node, review covey queue list, then run: covey queue release --account ADDRESS\n", plural(r.AlreadyHeld, "outbound message"))
		fmt.Fprintln(io.out, "    If covey sending held lists the account, first run: covey sending release ADDRESS")
	}
	for _, a := range r.Removed {
		fmt.Fprintf(io.out, "\nMail was merged into the removed account %s, and will expire with it. To keep it, run on the main node: covey undelete id:%d\n", oneLine(a.Address), a.ID)
	}
	if r.Renewed {
		fmt.Fprintln(io.out, "\nBoth sides may have used the same UIDs, so every folder has a new UIDVALIDITY. Mail clients download their mail again.")
	}
	if !r.Erased.IsZero() {
		fmt.Fprintf(io.out, "\nWarning: this node missed an erasure (%s). The old data may still hold the erased mail, and the merge may have brought back other versions of it, such as drafts. "+
			"Check the affected accounts, and repeat the erasure.\n", r.Erased.Local().Format(time.DateTime))
	}
	printUnmerged(io, r)
}

var unmergedReasons = map[admin.UnmergedReason]string{
	admin.ObjectsConflicting: "changed or deleted in the cluster too",
	admin.ObjectsUncertain:   "either new, or changed or purged in the cluster",
	admin.ObjectsDeleted:     "stored and deleted on this node",
}

func printUnmerged(io stdio, r admin.RejoinReport) {
	for _, u := range r.Unowned {
		reason := "was created only on this node"
		if u.Purged {
			reason = "no longer exists in the cluster"
		} else if u.Reused {
			reason = "has an ID that the cluster uses for a different account"
		}
		fmt.Fprintf(io.out, "\nNot merged: account %s %s.\n", oneLine(u.Address), reason)
		if u.Messages > 0 {
			fmt.Fprintf(io.out, "  It has %s. To get its mail: covey export --data %s id:%d DIR\n", plural(u.Messages, "new message"), shellQuote(r.OldData), u.ID)
		}
		if u.Objects > 0 {
			fmt.Fprintf(io.out, "  It has %s. To get them: covey export --data %s id:%d DIR\n", objectsText(int64(u.Objects)), shellQuote(r.OldData), u.ID)
		}
		for _, file := range u.Files {
			fmt.Fprintln(io.out, "  Queued message:", file)
		}
	}
	for _, d := range r.Deleted {
		fmt.Fprintf(io.out, "\nNot merged: %s that %s stored and deleted on this node, which covey undelete cannot bring back. Saved in %s\n", plural(d.Messages, "message"), oneLine(d.Address), d.Dir)
	}
	for _, s := range r.SavedObjects {
		fmt.Fprintf(io.out, "\nNot merged: %s of %s, %s. Saved in %s\n", objectsText(s.Objects), oneLine(s.Address), unmergedReasons[s.Reason], s.Dir)
	}
	for _, p := range r.Problems {
		fmt.Fprintln(io.out, "\nNot merged:", oneLine(p))
	}
	for _, u := range r.Uncertain {
		fmt.Fprintf(io.out, "  Uncertain: %s of %s, saved in %s\n", plural(u.Messages, "message"), cmp.Or(oneLine(u.Address), "the outbound queue"), u.Dir)
	}
	fmt.Fprintln(io.out, "\nOnly mail, calendars and contacts are merged. Repeat any changes to accounts, passwords, aliases, filters or settings that were made only on this node.")
	for _, c := range r.Changes {
		fmt.Fprintf(io.out, "  Changed for %s: %s\n", cmp.Or(oneLine(c.Address), "the cluster"), c.Subject)
	}
}
